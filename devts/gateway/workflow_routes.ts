/** The routes that start a run of a workflow, send to it, and read its result. */
import { propertiesOf } from "@devts/node/internal";
import { OUTCOME } from "../workflows/admin/registry.ts";
import { demand } from "./access.ts";
import type { ListedWorkflow } from "./definition.ts";
import { BusyError, Refusal } from "./errors.ts";
import type { Answer } from "./http.ts";
import { listed, type UserRequest, waitOf } from "./request.ts";

const NO_RUN = "You have no run with this id";

/** Answers `POST /workflows/NAME`. */
export async function startRun(
  request: UserRequest,
  route: ListedWorkflow,
): Promise<Answer> {
  listed(route.start);
  request.expect("POST");
  const submitted = await request.submission(route.data, ["id"]);
  const { data, options, id = request.ownId() } = submitted;
  await demand("start this run", route.start, request.caller.user, data);
  const start = (): Promise<string> =>
    route.workflow.start(data, { id }).catch((error: unknown) => {
      const { name } = propertiesOf(error);
      if (name === "RunLabelError") {
        // The cause may be a bug, and can reveal internals of the application.
        request.shared.problems.report(error);
        throw new Refusal(400, "The data has no valid labels");
      }
      if (name !== "RunConflictError") throw error;
      // The id then derives from the body, so only the schema has made the input of this retry differ.
      if (options.id === undefined) return id;
      throw new Refusal(409, "You have a run with this id and other data");
    });
  return request.json({ id: await request.passOn(start) });
}

/** Answers `GET /workflows/NAME/ID`. */
export async function getRun(
  request: UserRequest,
  { workflow, start, get }: ListedWorkflow,
  id: string,
  query: string,
): Promise<Answer> {
  listed(start ?? get);
  request.expect("GET");
  const wait = waitOf(query);
  const mayRead = await request.mayReach(id, get);
  if (mayRead && wait > 0) {
    await request.wait(wait, (signal) => workflow.result(id, { signal }));
  }
  const run = mayRead ? await workflow[OUTCOME](id) : null;
  if (!run) throw new Refusal(404, NO_RUN);
  // Its steps and its error are the application's own.
  return request.json({
    id,
    state: run.state,
    result: request.orNull(run.result),
    ...run.progress !== undefined && { progress: run.progress },
  });
}

/** Answers `POST /workflows/NAME/ID/MESSAGE`. */
export async function sendToRun(
  request: UserRequest,
  { workflow, get, messages }: ListedWorkflow,
  id: string,
  name: string,
): Promise<Answer> {
  const message = listed(messages.get(name));
  request.expect("POST");
  if (!await request.mayReach(id, get)) throw new Refusal(404, NO_RUN);
  const { data, id: own } = await request.submission(
    message.data,
    ["id"],
    undefined,
    [name],
  );
  await demand(
    "send this message",
    message.send,
    request.caller.user,
    data,
    id,
  );
  // A workflow keeps messages for runs that have not started, so a client could fill the storage.
  if (!await workflow[OUTCOME](id)) throw new Refusal(404, NO_RUN);
  const send = (): Promise<boolean> =>
    workflow.send(id, name, data, own === undefined ? {} : { id: own }).catch(
      (error) => {
        const { reason } = propertiesOf(error);
        if (reason === "missing") throw new Refusal(404, NO_RUN);
        throw reason === "full" ? new BusyError(error) : error;
      },
    );
  return request.json({ sent: await request.passOn(send) });
}
