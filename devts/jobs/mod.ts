/**
 * A durable queue of jobs, with retries, priorities and schedules.
 *
 * @module
 */
export * from "./jobs.ts";
export { JobError, PermanentError, RetryLater } from "./errors.ts";
export type * from "./types.ts";
