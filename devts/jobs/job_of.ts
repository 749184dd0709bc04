/** A stored job, as applications see it. */
import { decode, type Payloads } from "../work/attempts/payloads.ts";
import type { FoundJob } from "./messages.ts";
import { CANCELLED } from "./rows.ts";
import type { Job } from "./types.ts";

/** Returns a job in the form for applications. */
export function jobOf<T, R>(
  payloads: Payloads,
  { id, job, state, progress }: FoundJob,
): Job<T, R> {
  const { error, attempts, added, ended, data, result } = job;
  return {
    id,
    state,
    cancelled: state === "failed" && error === CANCELLED,
    key: job.key,
    priority: job.priority,
    error,
    added,
    due: job.due,
    started: job.started ?? 0,
    node: job.node ?? "",
    ended,
    attempts: attempts + Number(state === "running"),
    data: decode(payloads, data),
    result: decode(payloads, result),
    progress: decode(payloads, progress),
  };
}
