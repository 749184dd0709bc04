/**
 * Async functions that continue after a crash, a deploy or a long sleep.
 *
 * Define one with `define.workflow`. Its `DefinedStep` and its handle, `DefinedWorkflow`, are in the entry `define`.
 * They build on {@linkcode Step} and {@linkcode Workflow}.
 *
 * @module
 */
export { workflow } from "./workflow.ts";
export {
  ChildRestartError,
  RunConflictError,
  RunLabelError,
  WorkflowError,
  type WorkflowFailure,
} from "./errors.ts";
export { PermanentError, RetryLater } from "../work/attempts/errors.ts";
export type {
  Effects,
  Once,
  OnceOptions,
} from "../work/attempts/effect_types.ts";
export type * from "./types.ts";
