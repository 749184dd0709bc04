/**
 * Async functions that continue after a crash, a deploy or a long sleep.
 *
 * @module
 */
export { workflow } from "./workflow.ts";
export {
  RunConflictError,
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
