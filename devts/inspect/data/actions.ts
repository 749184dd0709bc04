/** Performs and logs the actions that `../../admin/actions.ts` describes. */
import {
  loggerOf,
  printable,
  propertiesOf,
  quoted,
  reasonOf,
} from "@devts/node/internal";
import {
  type ActionName,
  ACTIONS,
  parametersOf,
  RESTART,
} from "../../admin/actions.ts";
import { retryJobs } from "../../admin/queues.ts";
import { numberOf, Refusal, type Source, TIMEOUT } from "./source.ts";
import { openConsumer } from "./topics.ts";
import { jsonDataOf } from "../../admin/typed_data.ts";

/** Time limit of an action that changes all jobs of a state, in ms. */
const BULK_TIMEOUT = 3_600_000;

/** Resolves to a sentence about the result, or to false if the action has found nothing to change. */
type Perform = (source: Source, ...args: string[]) => Promise<string | false>;

/** Returns the function of each action. `lacksConsent` is true if the operator has not allowed a child run to restart. */
const performers = (lacksConsent: boolean): Record<ActionName, Perform> => ({
  "jobs retry": async ({ inspector }, queue, id) =>
    await inspector.queues.retry(queue, id) &&
    "The job was retried.",
  async "jobs retry-all"({ inspector }, queue) {
    const ask = await inspector.queues.open(queue, BULK_TIMEOUT);
    const { retried, skipped } = await retryJobs(ask, BULK_TIMEOUT);
    return `Retried jobs: ${retried}.${skipped}`;
  },
  async "jobs remove"({ inspector }, queue, id) {
    const ask = await inspector.queues.open(queue, TIMEOUT);
    return await ask("remove", { id }) && "The job was removed.";
  },
  "jobs pause": (source, queue) => setPaused(source, queue, true),
  "jobs resume": (source, queue) => setPaused(source, queue, false),
  "topics retry": changeLetters("retry", "Retried"),
  "topics discard": changeLetters("discard", "Discarded"),
  async "workflows retry"({ inspector }, workflow, id) {
    const request = { workflow, id, restart: !lacksConsent };
    const retried = await inspector.workflows.ask("retry", request, TIMEOUT);
    return retried !== null &&
      `The run was retried${retried.note && `: ${retried.note}`}.`;
  },
  "workflows cancel": async ({ inspector }, workflow, id) =>
    await inspector.workflows.ask("cancel", { workflow, id }, TIMEOUT) &&
    "The run was cancelled.",
  "workflows remove": async ({ inspector }, workflow, id) =>
    await inspector.workflows.ask("remove", { workflow, id }, TIMEOUT) &&
    "The run was removed.",
  async "workflows send"(
    { inspector: { workflows } },
    workflow,
    id,
    name,
    json,
  ) {
    const data = json === "" ? undefined : jsonDataOf(json);
    // A message to a missing run would wait for one that never starts.
    const run = await workflows.ask("show", {
      workflow,
      id,
      count: 0,
      hasData: false,
    }, TIMEOUT);
    const message = { workflow, id, name, data, options: {} };
    return run !== null && await workflows.ask("send", message, TIMEOUT) &&
      "The message was sent.";
  },
  "stuck retry": unstick(false, "Items that are sent again"),
  "stuck discard": unstick(true, "Discarded items"),
});

/** Performs the action in the body of a request, `{ action, args, isForced }`. Resolves to a sentence about its result. */
export async function act(
  source: Source,
  body: string,
  who: string,
): Promise<string> {
  const { action, args: given, isForced } = propertiesOf(
    requestOf(body),
  );
  if (!isAction(action) || !Array.isArray(given)) {
    throw new TypeError("there is no such action");
  }
  const parameters = parametersOf(action);
  if (given.length > parameters.length) {
    throw new TypeError(`"${action}" takes only ${ACTIONS[action].args}`);
  }
  const args = parameters.map(({ name, isOptional }, at) => {
    const value: unknown = given[at] ?? "";
    if (typeof value === "string" && (value !== "" || isOptional)) return value;
    throw new TypeError(`the ${name} is missing`);
  });
  const lacksConsent = action === "workflows retry" && isForced !== true;
  if (lacksConsent) {
    const [workflow = "", id = ""] = args;
    await checkRetry(source, workflow, id);
  }
  const names = args.filter((_, at) => parameters[at]?.name !== "data");
  const result = await logged(
    source,
    who,
    action,
    names,
    () => performers(lacksConsent)[action](source, ...args),
  );
  if (result) return result;
  throw new Refusal(
    409,
    "Nothing was changed: the item is gone, or its state does not allow this.",
  );
}

/** Refuses a retry that would restart a child run. At this status, the dashboard asks again. */
export async function checkRetry(
  { inspector }: Source,
  workflow: string,
  id: string,
): Promise<void> {
  const restart = await inspector.workflows.findRestart(workflow, id, TIMEOUT);
  if (!restart) return;
  throw new Refusal(
    428,
    `Nothing was changed: ${restart.cause} ${RESTART}. Go on only if that work is undone or may repeat.`,
  );
}

/** Logs who asks for an action, and its outcome. The first line comes before the action, so that a crash cannot hide it. */
export async function logged<T>(
  { node }: Source,
  who: string,
  action: ActionName,
  args: readonly string[],
  perform: () => Promise<T>,
): Promise<T> {
  const command = [
    action,
    ...args.filter(Boolean).map((one) => JSON.stringify(one)),
  ].join(" ");
  const log = (line: string): void =>
    void loggerOf(node).info(printable(`dashboard: ${line}`));
  log(`${who} runs ${command}`);
  try {
    const result = await perform();
    if (!result) log(`${command} has changed nothing`);
    return result;
  } catch (error) {
    log(`${command} has failed: ${quoted(reasonOf(error))}`);
    throw error;
  }
}

function isAction(name: unknown): name is ActionName {
  return typeof name === "string" && Object.hasOwn(ACTIONS, name);
}

function requestOf(body: string): unknown {
  try {
    return JSON.parse(body);
  } catch {
    throw new TypeError("the request is no valid JSON");
  }
}

async function setPaused(
  { inspector }: Source,
  queue: string,
  isPaused: boolean,
): Promise<string> {
  const ask = await inspector.queues.open(queue, TIMEOUT);
  await ask("pause", { isPaused });
  return isPaused
    ? "The queue is paused: running jobs finish, and no others start."
    : "The queue continues.";
}

function changeLetters(method: "retry" | "discard", done: string): Perform {
  return async (source, topic, consumer, position) => {
    const only: [position?: number] = position === "" || position === "all"
      ? []
      : [numberOf(position)];
    const ask = await openConsumer(source, topic, consumer);
    const count = await ask(method, { consumer, only });
    return count > 0 && `${done} dead letters: ${count}.`;
  };
}

function unstick(isDiscarded: boolean, done: string): Perform {
  return async (source, id) => {
    const ids = await (await source.admin()).unstick({
      id: id || null,
      isDiscarded,
    });
    return ids.length > 0 && `${done}: ${ids.length}.`;
  };
}
