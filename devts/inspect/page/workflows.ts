import { noteOf } from "../../admin/columns.ts";
import type { ClusterView } from "../cluster.ts";
import type { PageElements, PageNode } from "./elements.ts";
import { outboxProblems, type PageFeatures } from "./features.ts";
import type { Problem } from "./problems.ts";
import type { PageRuns } from "./runs.ts";
import type { WorkflowView } from "../../admin/workflows.ts";

/** Returns the function that shows workflows, and returns the problems with them. */
export function pageWorkflows(
  { find, make, counted, rounded, table, time }: PageElements,
  features: PageFeatures,
  runs: PageRuns,
): (cluster: ClusterView) => Problem[] {
  const STUCK = ["blocked", "failed", "overdue"] as const;
  /** The table and the names that are shown. While they stay the same, so do their buttons and the choice. */
  const shown = { table: "", names: "" };
  let hasListed = false;

  function link(name: string, state: string, text: string): PageNode {
    const button = make("button", "key", text);
    button.onclick = () => {
      hasListed = true;
      runs.list(name, state);
    };
    return button;
  }

  function rowOf({ name, hasServer, health }: WorkflowView): PageNode[] {
    const counts = STUCK.map((state) => {
      const count = health?.[state] ?? 0;
      const text = health ? rounded(count) : "–";
      return count > 0 ? link(name, state, text) : make("span", "", text);
    });
    const others = ["running", "done", "cancelled"]
      .map((state) => link(name, state, state));
    return [
      features.title(name, noteOf(hasServer, health)),
      ...counts,
      make("span", "owners", ...others),
    ];
  }

  function problemsOf({ name, hasServer, health }: WorkflowView): Problem[] {
    if (!health) return [features.noAnswer("workflow", name)];
    const advice = {
      blocked:
        ": its code no longer matches the stored steps. Roll the deploy back, or fix it",
      failed: "",
      overdue: `, for up to ${time(health.delay)}: ${
        hasServer
          ? "start servers that execute runs, or add some"
          : "no server has it"
      }`,
    };
    return STUCK.filter((state) => health[state] > 0).map((state) => ({
      isSevere: state !== "failed",
      parts: [
        "The workflow ",
        make("b", "name", name),
        ` has ${counted(health[state], `${state} run`)}${advice[state]}`,
      ],
      ...state === "overdue" && { symptom: "delay" },
    }));
  }

  find("run-form").onsubmit = (event) => {
    event.preventDefault();
    hasListed = true;
    runs.open(find("run-workflow").value ?? "", find("run-id").value ?? "");
  };

  return ({ workflows = [], canRetry = false }) => {
    find("workflows-section").hidden = workflows.length === 0;
    runs.refresh(canRetry);
    const figures = JSON.stringify(
      workflows.map((
        one,
      ) => [
        one.name,
        one.hasServer,
        STUCK.map((state) => one.health?.[state]),
      ]),
    );
    if (figures !== shown.table) {
      table(
        "workflows",
        ["workflow", ...STUCK, "other runs"],
        workflows.map(rowOf),
        "",
      );
    }
    const names = workflows.map(({ name }) => name);
    if (names.join() !== shown.names) {
      find("run-workflow").replaceChildren(
        ...names.map((name) =>
          Object.assign(make("option", "", name), { value: name })
        ),
      );
    }
    Object.assign(shown, { table: figures, names: names.join() });
    // The first runs that need a person are shown unasked.
    for (const { name, hasServer, health } of workflows) {
      const state = STUCK.find((state) => hasServer && health?.[state]);
      if (state && !hasListed) runs.list(name, state);
      hasListed ||= state !== undefined;
    }
    const inOutbox = workflows.flatMap(({ outbox }) => outboxProblems(outbox));
    return [...inOutbox, ...workflows.flatMap(problemsOf)];
  };
}
