/** The jobs that were cancelled, removed or replaced after an attempt had begun: see `../../work/attempts/doubts.ts`. */
import type { Subject } from "@devts/node/internal";
import {
  type Doubt,
  Doubts,
  type DoubtsContext,
} from "../../work/attempts/doubts.ts";
import type { Receipts } from "../../work/attempts/receipts.ts";
import { originOf, pieceOfJob } from "../identity.ts";
import type { Held, Result } from "../messages.ts";
import { type JobRow, STOPPED } from "../rows.ts";

/** The error of the failed job that such a job can become. */
export const UNFINISHED =
  "It was cancelled, removed or replaced after its once() had committed, and its handler has not finished, so what that publishes after once() is missing. Retry it to finish the handler, or remove it";

/** A job as it was when it was stopped. */
export interface StoppedJob extends Doubt {
  readonly id: string;
  readonly job: JobRow;
}

/** Parts of the node that {@linkcode StoppedJobs} use. */
export interface StoppedContext {
  /** Is missing unless the storage has receipts. */
  readonly stopped?: {
    find: Receipts["find"];
    /** Calls the method of the queue that fails a job. `subject` is that of its receipt. */
    fail(id: string, origin: number, subject: Subject): Promise<unknown>;
  } | undefined;
}

/** The stopped jobs of a queue. */
export class StoppedJobs {
  readonly #doubts: Doubts<StoppedJob>;
  readonly #context: StoppedContext & { wallClock(): number };

  constructor(
    context:
      & StoppedContext
      & Omit<DoubtsContext<StoppedJob>, "prefix" | "find" | "found">,
  ) {
    const { stopped } = this.#context = context;
    this.#doubts = new Doubts({
      ...context,
      prefix: STOPPED,
      find: async (all) =>
        await stopped?.find(all.map(({ id, job }) => pieceOfJob(id, job))) ??
          all.map(() => false),
      found: (_, { id, job }) =>
        stopped?.fail(id, originOf(job), pieceOfJob(id, job)),
    });
  }

  /** `true` if the storage has receipts, so that `add` must be called. */
  get areKept(): boolean {
    return this.#context.stopped !== undefined;
  }

  /** Keeps an open job if its `once` may have committed. `assigned` is the worker that has its id. */
  add(id: string, job: JobRow, assigned = ""): void {
    // That worker still runs its predecessor.
    const worker = job.replaces ? "" : assigned;
    const wasLost = job.losses > 0;
    const hasBegun = worker !== "" || wasLost || job.wasStopped ||
      job.started !== undefined || job.error !== "";
    if (!this.areKept || !hasBegun) return;
    const since = this.#context.wallClock();
    const stopped = { id, job, worker, wasLost, since };
    this.#doubts.add(nameOf(id, originOf(job)), stopped);
  }

  /** Returns the job with an origin, and forgets it. */
  take(id: string, origin: number): StoppedJob | undefined {
    if (this.#doubts.size === 0) return undefined;
    const stopped = this.#doubts.get(nameOf(id, origin));
    this.#doubts.delete(nameOf(id, origin));
    return stopped;
  }

  /** Returns true if a result is that of one of them, and has committed its `once`. */
  awaits({ id, origin, added }: Result): boolean {
    return origin !== undefined && this.#doubts.size > 0 &&
      this.#doubts.get(nameOf(id, origin))?.job.added === added;
  }

  /** Returns the tags of their receipts. */
  tags(): ReadonlySet<number> {
    const all = this.#doubts.entries();
    return new Set(all.map(([, { id, job }]) => pieceOfJob(id, job).tag));
  }

  /** Notes which handlers a worker still runs. */
  renew(
    worker: string,
    held: readonly Held[],
    aborting: readonly string[],
  ): void {
    this.#doubts.hear(worker, ({ id, job }) =>
      aborting.includes(id) ||
      held.some((one) => one[0] === id && one[2] === job.added));
  }

  /** Notes that attempts of a worker have outcomes. */
  ended(
    worker: string,
    hasEnded: (id: string, added: number) => boolean,
  ): void {
    this.#doubts.hear(worker, ({ id, job }) => !hasEnded(id, job.added));
  }

  lose(worker: string): void {
    this.#doubts.hear(worker);
  }

  /** See {@linkcode Doubts.check}. */
  check(): number {
    return this.#doubts.check();
  }
}

function nameOf(id: string, origin: number): string {
  return `${origin}/${id}`;
}
