/**
 * Turns "Retry all" of Bull Board into one operation of the queue.
 *
 * The board has no method for it. It reads the first page of failed jobs, calls `retry` of all at once, and
 * repeats that until it has counted as many ids as there were failed jobs. That would run them newest first. So
 * the first page calls `retryAll`, and the next one has a stand-in for each further job, which the board counts.
 */
import type * as Board from "@bull-board/api/dist/types.js";
import type { Jobs } from "../jobs/types.ts";

/** Maximum number of stand-ins. The board keeps each in memory, and reports the further jobs as skipped. */
const MAX_COUNTED = 500_000;

/** The pages of failed jobs of one queue. */
export class RetryAll {
  readonly #queue: Pick<Jobs<unknown, unknown>, "retryAll">;
  /** The page for a board that is in the middle of "Retry all". It asks before the event loop turns. */
  #next: Board.QueueJob[] | null = null;

  constructor(queue: Pick<Jobs<unknown, unknown>, "retryAll">) {
    this.#queue = queue;
  }

  /** Returns the first page of failed jobs, which `read` reads. */
  async firstPage(
    read: () => Promise<Board.QueueJob[]>,
  ): Promise<Board.QueueJob[]> {
    const next = this.#next;
    this.#next = null;
    if (next) return next;
    const page = await read();
    let asked = 0;
    let all: Promise<void> | undefined;
    return page.map((job) => ({
      ...job,
      retry: async () => {
        asked++;
        await Promise.resolve();
        if (asked < page.length) return await job.retry();
        await (all ??= this.#retryAll(job, page.length));
      },
    }));
  }

  async #retryAll(job: Board.QueueJob, counted: number): Promise<void> {
    const length = Math.max(
      0,
      Math.min(await this.#queue.retryAll(), MAX_COUNTED) - counted,
    );
    const json = job.toJSON();
    let last = 0;
    const standIn: Board.QueueJob = {
      ...job,
      // No job has such an id, and the board counts one for each stand-in that it retries.
      toJSON: () => ({ ...json, id: `\uD800${last++}` }),
      // Jobs that have failed again are not retried once more.
      retry: () => Promise.resolve(void (this.#next ??= [])),
    };
    this.#next = Array.from({ length }, () => standIn);
    setTimeout(() => this.#next = null);
  }
}
