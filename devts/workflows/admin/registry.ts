/** Recognises workflows, without loading their code. */
import type { RunSearch, RunState, Workflow } from "../types.ts";

/** The property of each workflow. It is global, as bundlers may load two copies of devts. */
export const WORKFLOW: unique symbol = Symbol.for("devts.workflow");

/** The method that reads a run without its history. */
export const OUTCOME: unique symbol = Symbol.for("devts.workflow.outcome");

/** The state of a run, its last progress, and its result if it is done. */
export interface RunOutcome {
  readonly state: RunState;
  readonly result: unknown;
  readonly progress: unknown;
}

/** A workflow, with what only devts uses of it. */
export interface KnownWorkflow extends Workflow<unknown, unknown>, RunSearch {
  readonly hasLabels: boolean;
  /** Resolves to `null` if there is no run. */
  [OUTCOME](id: string): Promise<RunOutcome | null>;
}

/** Returns true for the result of `node.use(name, workflow(…))`. */
export function isWorkflow(
  value: unknown,
): value is KnownWorkflow {
  return typeof value === "object" && value !== null && WORKFLOW in value;
}
