/**
 * The routes that read or change features. Those that begin with `ui.` serve only the dashboard of the same release, and
 * all need a credential. The others are documented.
 */
import type { ActionName } from "../admin/actions.ts";
import { refuseFilters } from "../work/bulk.ts";
import { readBody } from "./body.ts";
import { act, checkRetry, logged } from "./data/actions.ts";
import { job, jobs } from "./data/jobs.ts";
import { object, objects, rows, stuck } from "./data/objects.ts";
import { publicRun, publicRuns, run, runs } from "./data/runs.ts";
import { matches } from "./data/search.ts";
import { type Query, Refusal, type Source, TIMEOUT } from "./data/source.ts";
import { letters, messages } from "./data/topics.ts";

const READERS = {
  "ui.job": job,
  "ui.jobs": jobs,
  "ui.letters": letters,
  "ui.matches": matches,
  "ui.messages": messages,
  "ui.object": object,
  "ui.objects": objects,
  "ui.run": run,
  "ui.runs": runs,
  "ui.stuck": stuck,
};

type Readers = typeof READERS & {
  run: typeof publicRun;
  runs: typeof publicRuns;
};

/** The JSON with which each route answers. */
export type Answers = {
  readonly [R in keyof Readers]: Awaited<ReturnType<Readers[R]>>;
};

/** The work of a request, and the words of its errors. */
export interface Work {
  /** The words after "Cannot" if `run` rejects. */
  readonly attempted: string;
  /** Resolves to the response: a string, or an object that is sent as JSON. */
  run(): Promise<string | object>;
}

/** A change, with the value that its request must have in the header `x-devts`. Forms of other sites cannot send that. */
export interface Change extends Work {
  /** The words after "To" in a refusal. */
  readonly guarded: string;
  readonly header: "retry" | "action";
}

/** Returns the work of a GET request, or `null` if there is no such route. */
export function readingOf(
  source: Source,
  route: string,
  parameters: URLSearchParams,
): Work | null {
  const get = (name: string): string => parameters.get(name) ?? "";
  const query: Query = {
    name: get("name"),
    id: get("id"),
    state: get("state"),
    filter: get("filter"),
    after: get("after"),
  };
  if (route === "rows") {
    return {
      attempted: "read the rows",
      run: () => rows(source, { ...query, id: get("key") }),
    };
  }
  if (route === "run" || route === "runs") {
    const read = route === "run" ? publicRun : publicRuns;
    return {
      attempted: "read the runs",
      run: () => read(source, { ...query, name: get("workflow") }),
    };
  }
  const [, read] = Object.entries(READERS).find(([name]) => name === route) ??
    [];
  if (!read) return null;
  return {
    attempted: "read the data",
    run: () => read(source, query),
  };
}

/** Returns the work of a POST request, or `null` if there is no such route. `who` names its sender in the log. */
export function changeOf(
  source: Source,
  request: Request,
  who: string,
): Change | null {
  const { pathname, searchParams } = new URL(request.url);
  const { queues, topics, workflows } = source.inspector;
  const get = (name: string): string => searchParams.get(name) ?? "";
  const retry = async (
    action: ActionName,
    args: string[],
    missing: string,
    perform: () => Promise<unknown>,
  ): Promise<string> => {
    if (await logged(source, who, action, args, perform)) return "Retried.\n";
    throw new Refusal(404, missing);
  };
  const [, queue, job] = /\/retry\/([^/]+)\/([^/]+)$/.exec(pathname) ?? [];
  if (queue !== undefined && job !== undefined) {
    return {
      header: "retry",
      guarded: "retry jobs",
      attempted: "retry the job",
      run() {
        const [name, id] = [decodeURIComponent(queue), decodeURIComponent(job)];
        return retry(
          "jobs retry",
          [name, id],
          "There is no such failed job.",
          () => queues.retry(name, id),
        );
      },
    };
  }
  if (pathname.endsWith("/retry-messages")) {
    const [topic, consumer] = [get("topic"), get("consumer")];
    return {
      header: "retry",
      guarded: "retry messages",
      attempted: "retry the dead letters",
      run() {
        // An application may choose the cluster by a tenant.
        refuseFilters(
          "",
          [...searchParams.keys()].filter((name) => name !== "tenant"),
        );
        return retry(
          "topics retry",
          [topic, consumer],
          "There are no such dead letters.",
          () => topics.retry(topic, consumer),
        );
      },
    };
  }
  if (pathname.endsWith("/retry-run")) {
    const [workflow, id] = [get("workflow"), get("id")];
    return {
      header: "retry",
      guarded: "retry runs",
      attempted: "retry the run",
      async run() {
        const lacksConsent = get("check") === "true";
        if (lacksConsent) await checkRetry(source, workflow, id);
        await retry(
          "workflows retry",
          [workflow, id],
          "There is no such failed or blocked run.",
          () =>
            workflows.ask(
              "retry",
              { workflow, id, restart: !lacksConsent },
              TIMEOUT,
            ),
        );
        return {};
      },
    };
  }
  if (!pathname.endsWith("/ui.action")) return null;
  return {
    header: "action",
    guarded: "use actions",
    attempted: "perform the action",
    run: async () => await act(source, await readBody(request.body ?? []), who),
  };
}
