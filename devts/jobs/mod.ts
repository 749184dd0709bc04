/**
 * A durable queue of jobs, with retries, priorities and schedules.
 *
 * Define one with `define.jobs`. {@linkcode Jobs} has the methods of its handle.
 *
 * @module
 */
export { jobs } from "./jobs.ts";
export { PermanentError, RetryLater } from "../work/attempts/errors.ts";
export { JobError } from "./errors.ts";
export type { Stored } from "../work/attempts/stored_type.ts";
export type {
  Effects,
  Once,
  OnceOptions,
} from "../work/attempts/effect_types.ts";
export type * from "./types.ts";
