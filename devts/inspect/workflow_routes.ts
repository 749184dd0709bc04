/** The requests of the dashboard about runs. None returns the input of a run, or a result, but its progress. */
import { checkChoice } from "../work/attempts/checks.ts";
import { FILTERS } from "../workflows/rows.ts";
import type { ClusterWorkflows } from "../admin/workflows.ts";

/** Time for an answer, in ms. */
const TIMEOUT = 10_000;
/** Number of runs in a list, and of steps on a timeline. */
const MAX_RUNS = 20;
const MAX_STEPS = 200;

/** Resolves to the answer for a route, or to `null` if there is no such run. */
export async function answerOf(
  workflows: ClusterWorkflows,
  route: "runs" | "run" | "retry-run",
  query: URLSearchParams,
): Promise<object | null> {
  const [workflow = "", id = "", filter = ""] = ["workflow", "id", "state"]
    .map((name) => query.get(name) ?? "");
  if (route === "runs") {
    checkChoice("the state", filter, FILTERS);
    const request = { workflow, filter, count: MAX_RUNS };
    return await workflows.ask("list", request, TIMEOUT);
  }
  if (route === "retry-run") {
    return await workflows.ask("retry", { workflow, id }, TIMEOUT) ? {} : null;
  }
  const request = { workflow, id, count: MAX_STEPS, hasData: false };
  return await workflows.ask("show", request, TIMEOUT);
}
