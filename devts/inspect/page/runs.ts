import type { RunList } from "../../workflows/admin/commands.ts";
import type { RunView } from "../../workflows/admin/run_view.ts";
import type { RunParent, RunSummary } from "../../workflows/types.ts";
import type { PageElement } from "./dom.ts";
import type { PageElements, PageNode } from "./elements.ts";
import type { Ask, PageFeatures } from "./features.ts";
import { duration } from "./time_scale.ts";
import { timelineOf } from "./timeline.ts";

/** The list of some runs, and the timeline of one. */
export interface PageRuns {
  /** Lists runs, and opens the newest one. */
  list(workflow: string, state: string): void;
  open(workflow: string, id: string): void;
  /** Reads the open run again if it goes on. */
  refresh(canRetry: boolean): void;
}

export function pageRuns(
  elements: PageElements,
  features: PageFeatures,
  ask: Ask,
): PageRuns {
  const { find, make, table, counted, named } = elements;
  /** Numbers of the last requests. The answers to earlier ones are ignored. */
  const last = { runs: 0, run: 0 };
  /** The run that is shown, if it should be read again. */
  let live: readonly [workflow: string, id: string] | null = null;
  let canRetry = false;

  /** Resolves to `null` if the request has failed, or another one has replaced it. */
  async function read<T>(
    route: "runs" | "run",
    query: Record<string, string>,
  ): Promise<T | null> {
    const own = ++last[route];
    try {
      const text = await ask(`${route}?${new URLSearchParams(query)}`);
      // The server is of the same version as this page.
      return own === last[route] ? JSON.parse(text) as T : null;
    } catch (error) {
      const text = error instanceof Error ? error.message : String(error);
      if (own === last[route]) {
        find(route).replaceChildren(make("p", "bad", ...named(text)));
        if (route === "run") find("timeline").replaceChildren();
      }
      return null;
    }
  }

  function rowOf(workflow: string, run: RunSummary): PageNode[] {
    const button = make("button", "key", run.id);
    button.onclick = () => open(workflow, run.id);
    const started = make("span", "", new Date(run.started).toLocaleString());
    return [
      button,
      started,
      make("span", "brief", ...named(run.error?.message ?? "")),
    ];
  }

  async function list(workflow: string, state: string): Promise<void> {
    find("runs").replaceChildren(make("p", "empty", "Loading…"));
    const found = await read<RunList>("runs", { workflow, state });
    if (!found) return;
    const runs = found.runs.sort((a, b) => b.started - a.started);
    const heads = [`${state} run of ${workflow}`, "started", ""];
    const rows = runs.map((run) => rowOf(workflow, run));
    table("runs", heads, rows, `No run of ${workflow} is ${state}.`);
    if (found.hasMore) {
      const text =
        `"devts workflows list ${workflow} ${state} --count N" has more.`;
      find("runs").append(make("p", "empty", text));
    }
    if (runs[0]) await open(workflow, runs[0].id);
  }

  function retryButton(workflow: string, id: string): PageElement {
    return features.retryButton(
      "Retry",
      () => `retry-run?${new URLSearchParams({ workflow, id })}`,
      () => open(workflow, id),
    );
  }

  function parentLine({ workflow, id, step }: RunParent): PageElement {
    const button = make("button", "key", `${workflow} / ${id}`);
    button.onclick = () => open(workflow, id);
    return make("p", "", `Awaited by the step "${step}" of `, button);
  }

  async function open(workflow: string, id: string): Promise<void> {
    live = null;
    const run = await read<RunView>("run", { workflow, id });
    if (!run) return;
    const { state, started, ended, error, omitted, progress } = run;
    // Each request reads the whole history.
    if (ended === null && omitted === 0) live = [workflow, id];
    const time = `${ended === null ? "for" : "after"} ${
      duration((ended ?? run.now) - started)
    }`;
    const isStuck = state === "failed" || state === "blocked";
    const title = make(
      "h3",
      "",
      make("span", "name", `${workflow} / ${id}`),
      make("span", `state is-${state}`, state),
      make(
        "small",
        "",
        `started ${new Date(started).toLocaleString()}, ${
          ended === null ? "open" : "ended"
        } ${time}`,
      ),
      ...isStuck && canRetry ? [retryButton(workflow, id)] : [],
    );
    const more = `${
      counted(omitted, "more step")
    }: "devts workflows show" has them.`;
    find("run").replaceChildren(
      title,
      ...run.parent ? [parentLine(run.parent)] : [],
      ...progress ? [make("p", "", `Progress: ${progress}`)] : [],
      ...error ? [make("p", "bad", ...named(error.message))] : [],
      ...omitted > 0 ? [make("p", "empty", more)] : [],
    );
    find("timeline").replaceChildren(...timelineOf(elements, run, open));
  }

  return {
    list,
    open,
    refresh(mayRetry) {
      canRetry = mayRetry;
      if (live) open(...live);
    },
  };
}
