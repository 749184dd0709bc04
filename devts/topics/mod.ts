/**
 * Events that are kept: an ordered log that any node publishes to, and that consumers and readers follow.
 *
 * Define them with `define.topic` and `define.consumer`. {@linkcode Topic} and {@linkcode Consumer} have the methods
 * of their handles.
 *
 * @module
 */
export { topic } from "./topic.ts";
export { TopicError, type TopicFailure } from "./errors.ts";
export { PermanentError, RetryLater } from "../work/attempts/errors.ts";
export type {
  BatchOnce,
  Effects,
  Once,
  OnceOptions,
} from "../work/attempts/effect_types.ts";
export type * from "./types.ts";
