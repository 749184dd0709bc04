/** Rows and messages of a queue. Data, results and progress are encoded. */

/** State of a job. */
export type JobState = "waiting" | "running" | "done" | "failed";

/** A job as it is stored. While it runs, the row of its worker names it, and this one stays the same. */
export interface JobRow {
  readonly state: Exclude<JobState, "running">;
  /** Position among the jobs in the same state. */
  readonly number: number;
  readonly priority: number;
  /** Jobs with the same key share a limit. */
  readonly key: string;
  /** Earliest time of the next run, in ms since 1970; 0 for at once. */
  readonly due: number;
  /** Number of runs that have ended. */
  readonly attempts: number;
  /** Number of workers that were lost while they had the job. */
  readonly losses: number;
  /** Data of the job; `null` once it is done. */
  readonly data: Uint8Array | null;
  /** Result of the handler; `null` before. */
  readonly result: Uint8Array | null;
  /** Message of the last error. */
  readonly error: string;
  /** Time at which it was added, in ms since 1970. */
  readonly added: number;
  /** Time of the end, in ms since 1970; 0 before. */
  readonly ended: number;
}

/** A job for a worker. */
export interface Task {
  readonly id: string;
  readonly key: string;
  readonly attempt: number;
  readonly data: Uint8Array;
  /** Time at which the job was added: an earlier one with the same id has another. */
  readonly added: number;
  /** `true` if a worker was lost while it had the job. It may have done it. */
  readonly isRepeated: boolean;
}

/**
 * A job that a worker has, with the time at which it was added, or 0 if its run has ended with an error.
 * Earlier versions only know the first two fields.
 */
export type Held = readonly [
  id: string,
  progress: Uint8Array | null,
  added?: number,
];

/** The result of a job, with the time at which the job was added. */
export interface Result {
  readonly id: string;
  readonly added: number;
  readonly result: Uint8Array;
}

/** An error of a run. */
export interface Failure {
  readonly id: string;
  /** Time at which the job was added. */
  readonly added: number;
  /** Number of the run. */
  readonly attempt: number;
  readonly error: string;
  /** `true` if the handler has returned, and only its result cannot be stored. */
  readonly hasReturned: boolean;
}

/** The end of a run: the result of the handler, or an error. */
export type End = Result | Failure;

/**
 * Event of a queue. `wake`: the worker `id` may take jobs. If it is empty, the queue was loaded, and knows
 * neither who has room nor who waits. `ended`: the job `id` has ended. `cancel`: its run must stop.
 */
export interface QueueEvent {
  readonly kind: "wake" | "ended" | "cancel";
  readonly id: string;
}

/** A job as other nodes see it. */
export interface FoundJob {
  readonly id: string;
  readonly job: JobRow;
  readonly state: JobState;
  readonly progress: Uint8Array | null;
}

/** The rules of a queue, the same on all nodes. `JobsOptions` describes all but the last one. */
export interface QueueRules {
  readonly concurrency: number;
  readonly perKey: number;
  readonly attempts: number;
  readonly backoff: number;
  readonly lease: number;
  readonly keep: number;
  readonly keepFailed: number;
  readonly maxJobs: number;
  /** Maximum length of data and results in bytes, for each of these: open, done and failed jobs. */
  readonly maxBytes: number;
}
