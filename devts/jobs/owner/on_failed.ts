/** Implements `onFailed`. Only the owner sees each way in which a job can fail, so it publishes the job for that queue. */
import type { Scope } from "@devts/node";
import { quoted, reasonOf } from "@devts/node/internal";
import { type Item, itemIn, Origins } from "@devts/node/objects/internal";
import { decode, type Payloads } from "../../work/attempts/payloads.ts";
import { originOf } from "../identity.ts";
import type { FailureQueue } from "../options.ts";
import { type JobRow, tenantOf } from "../rows.ts";

/** Upper bound for what the other fields of a `FailedJob` add to the data of a failed job, in bytes. */
export const FAILED_OVERHEAD = 8_192;

/** Says why a queue whose outbox is full stops. */
export const CONGESTED =
  "no further job starts until the queue of onFailed has taken some of the failed ones: give it workers, or raise its maxJobs";

/** The option of a job that its queue must take even if its schema refuses the data. */
export const MUST_ARRIVE: unique symbol = Symbol("mustArrive");

/** Returns the items that a job publishes when it fails. */
export type OnFailed = (id: string, job: JobRow) => Item[];

export function onFailedOf(
  scope: Scope,
  payloads: Payloads,
  target: FailureQueue,
): OnFailed {
  return (id, job) => {
    const tenant = target.isFair ? tenantOf(job) : job.group;
    // Unlike a group, a key may contain U+0000.
    const group = tenant?.replaceAll("\0", "\ufffd") || undefined;
    const key = target.needsKey ? group : undefined;
    // A retry by hand changes the number, and a restore does not. So only the first leads to a job with another identity.
    // A step that adds its job again may get the same number, but has another token.
    const cause = JSON.stringify([
      scope.name,
      id,
      originOf(job),
      job.number,
      job.replyTo,
    ]);
    try {
      const failed = {
        queue: scope.name,
        id,
        key: job.key,
        ...job.group && { group: job.group },
        data: decode(payloads, job.data),
        error: job.error,
      };
      const args = [target, failed, { group, key, [MUST_ARRIVE]: true }];
      return [itemIn(scope, "onFailed", args, new Origins(cause))];
    } catch (error) {
      scope.logger.error(
        `the job ${quoted(id)} has failed, and onFailed gets no job for it: ${
          reasonOf(error)
        }`,
      );
      return [];
    }
  };
}
