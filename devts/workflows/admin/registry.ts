/** Recognises workflows, without loading their code. */
import type { Workflow } from "../types.ts";

/** The property of each workflow. It is global, as bundlers may load two copies of devts. */
export const WORKFLOW: unique symbol = Symbol.for("devts.workflow");

/** Returns true for the result of `node.use(name, workflow(…))`. */
export function isWorkflow(
  value: unknown,
): value is Workflow<unknown, unknown> {
  return typeof value === "object" && value !== null && WORKFLOW in value;
}
