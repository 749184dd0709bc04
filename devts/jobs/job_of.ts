/** A stored job, as applications see it. */
import { decode, type Payloads } from "../work/attempts/payloads.ts";
import { readResult } from "../work/attempts/results.ts";
import { errorFor, type RunError } from "../work/attempts/stored_errors.ts";
import { parentOf } from "../work/children.ts";
import { JobError } from "./errors.ts";
import type { FoundJob } from "./messages.ts";
import { handlingOf, isCancelled, type JobRow } from "./rows.ts";
import type { Job } from "./types.ts";

/** Returns a job in the form for applications. */
export function jobOf<T, R>(
  payloads: Payloads,
  { id, job, state, progress }: FoundJob,
): Job<T, R> {
  const { error, attempts, added, ended, data, replyTo } = job;
  const handling = handlingOf(job);
  return {
    id,
    state,
    cancelled: isCancelled(job),
    ...replyTo && { parent: parentOf(replyTo) },
    ...handling && { handling },
    key: job.key,
    ...job.group && { group: job.group },
    priority: job.priority,
    error,
    added,
    due: job.due,
    started: job.started ?? 0,
    node: job.node ?? "",
    ended,
    attempts: attempts + Number(state === "running"),
    data: decode(payloads, data),
    result: resultOf(payloads, job),
    progress: decode(payloads, progress),
  };
}

/** Returns the result of a job, or `null` unless it is done. The application names its type. */
export function resultOf<R>(payloads: Payloads, { result, notes }: JobRow): R {
  return (result && readResult(payloads, { bytes: result, notes })) as R;
}

/** Returns the error of a failed job. Its `cause` is a copy of what the handler has thrown. */
export function failureOf(
  payloads: Payloads,
  { id, job: { error, ended, thrown } }: FoundJob,
): JobError {
  const options = thrown?.[0] === ended
    ? { cause: errorFor(payloads, decode<RunError>(payloads, thrown[1])) }
    : {};
  return new JobError(id, `The job "${id}" has failed: ${error}`, options);
}
