/** The requests of the dashboard that retry failed work or read runs. None returns the input or the result of a run. */
import { checkChoice } from "../work/attempts/checks.ts";
import { FILTERS } from "../workflows/rows.ts";
import type { Inspector } from "./cluster.ts";

/** Time for an answer about runs, in ms. */
const TIMEOUT = 10_000;
/** Number of runs in a list, and of steps on a timeline. */
const MAX_RUNS = 20;
const MAX_STEPS = 200;
const RETRIED = "Retried.\n";

/** The work of a request, and the words of its errors. */
export interface Action {
  /** The words after "Cannot" if `run` rejects. */
  readonly attempted: string;
  /** The response if `run` resolves to `null`. */
  readonly missing: string;
  /** Resolves to the response: a string, or an object that is sent as JSON. */
  run(): Promise<string | object | null>;
}

/** Returns the retry that a URL asks for, or `null`. `items` is the noun in a refusal, such as "jobs". */
export function retryOf(
  { queues, topics, workflows }: Inspector,
  { pathname, searchParams }: URL,
): Action & { readonly items: string } | null {
  const get = (name: string): string => searchParams.get(name) ?? "";
  const [, queue, job] = /\/retry\/([^/]+)\/([^/]+)$/.exec(pathname) ?? [];
  if (queue !== undefined && job !== undefined) {
    return {
      items: "jobs",
      attempted: "retry the job",
      missing: "There is no such failed job.\n",
      async run() {
        const [name, id] = [decodeURIComponent(queue), decodeURIComponent(job)];
        return await queues.retry(name, id) ? RETRIED : null;
      },
    };
  }
  if (pathname.endsWith("/retry-messages")) {
    return {
      items: "messages",
      attempted: "retry the dead letters",
      missing: "There are no such dead letters.\n",
      run: async () =>
        await topics.retry(get("topic"), get("consumer")) > 0 ? RETRIED : null,
    };
  }
  if (!pathname.endsWith("/retry-run")) return null;
  const request = { workflow: get("workflow"), id: get("id") };
  return {
    items: "runs",
    attempted: "retry the run",
    missing: "There is no such failed or blocked run.\n",
    run: async () => await workflows.ask("retry", request, TIMEOUT) ? {} : null,
  };
}

/** Returns the action that lists runs, or shows one. */
export function readingOf(
  { workflows }: Inspector,
  route: "runs" | "run",
  query: URLSearchParams,
): Action {
  const [workflow = "", id = "", filter = ""] = ["workflow", "id", "state"]
    .map((name) => query.get(name) ?? "");
  return {
    attempted: "read the runs",
    missing: "There is no such run.\n",
    run() {
      if (route === "run") {
        const request = { workflow, id, count: MAX_STEPS, hasData: false };
        return workflows.ask("show", request, TIMEOUT);
      }
      checkChoice("the state", filter, FILTERS);
      const request = { workflow, filter, count: MAX_RUNS };
      return workflows.ask("list", request, TIMEOUT);
    },
  };
}
