/** The errors that a queue throws. */
import { brand } from "@devts/node/internal";

/** Says why a queue takes no further job. */
export const QUEUE_FULL =
  "the queue is full: its open and failed jobs have reached maxJobs, or 256 MiB; retry or remove failed jobs, add workers, or raise maxJobs";

/** Says why a committed job cannot be changed yet. */
export const WAITS_FOR_ROOM = `it waits in the outbox, as ${QUEUE_FULL}`;

/** The options of the error of a refusal for lack of room. */
export const FULL: { readonly reason: "full" } = { reason: "full" };

/** Thrown if a job or a schedule cannot be added or changed, or if a job has failed. */
export class JobError extends Error {
  static {
    brand(this, "JobError");
  }

  /** Id of the job, or name of the schedule or the queue. */
  readonly id: string;
  /** `full` if the queue or this node has no room, so that a later call may succeed. The call has had no effect. */
  declare readonly reason?: "full";

  /** Creates the error. */
  constructor(
    id: string,
    message: string,
    options?: ErrorOptions & { readonly reason?: "full" },
  ) {
    super(message, options);
    this.name = "JobError";
    this.id = id;
    if (options?.reason) this.reason = options.reason;
  }
}
