/** The jobs that steps of workflows await: see `work/children.ts`. */
import type { Codec } from "@devts/protocol";
import { decodeExact } from "@devts/node/internal";
import {
  argumentsOf,
  type Delivery,
  type DurableCall,
} from "@devts/node/objects/internal";
import type { RunError } from "../../work/attempts/stored_errors.ts";
import type { ChildAnswer, ChildRequest } from "../../work/children.ts";
import type { NewJob } from "../messages.ts";
import { isCancelled, type JobRow } from "../rows.ts";

/** Returns the jobs that a delivery of requests touches. */
export function childrenIn(
  codec: Codec,
  { entries }: Delivery<DurableCall>,
): Pick<NewJob, "id" | "key">[] {
  return entries.map(([, call]) => {
    // Only steps have the address of a queue.
    const [request] = argumentsOf(codec, call) as [ChildRequest<NewJob>];
    return request.op === "start" ? request.start : { id: request.id, key: "" };
  });
}

/** Returns the answer of a job that has finished. */
export function answerOf(codec: Codec, job: JobRow): ChildAnswer {
  const { result: bytes, notes, error: message, thrown, ended } = job;
  if (bytes) return { kind: "done", value: { bytes, notes } };
  if (isCancelled(job)) return { kind: "cancelled" };
  // A worker has encoded it.
  const error = thrown?.[0] === ended
    ? decodeExact(codec, thrown[1]) as RunError
    : { name: "JobError", message };
  return { kind: "failed", error };
}
