/** What the dashboard shows of a queue. It has no data or results of jobs. */
import type { AnyQueue } from "./registry.ts";

/** Maximum number of failed jobs in a summary. */
export const MAX_FAILED = 10;
/** Maximum length of their errors, in characters. */
export const MAX_ERROR = 1_000;
/** Maximum number of handled jobs that are read to find them. */
const MAX_SKIPPED = 100;

/** The state of a queue. */
export interface QueueSummary {
  /**
   * Number of jobs that are `waiting`, `running`, `done` and `failed`, without cancelled and handled ones. `ended` is the
   * number that have finished since the queue was loaded.
   */
  readonly counts: { readonly [state: string]: number };
  readonly stats: {
    readonly delayed: number;
    readonly paused: boolean;
    /** Time for which the oldest ready job has been ready, in ms. */
    readonly oldestWait: number;
  };
  /** The newest failed jobs. */
  readonly failed: readonly {
    readonly id: string;
    readonly error: string;
  }[];
}

/** Asks the owner of a queue for its state. */
export async function summarize(queue: AnyQueue): Promise<QueueSummary> {
  const [states, ended, stats] = await Promise.all([
    queue.counts(),
    queue.ended(),
    queue.stats(),
  ]);
  const failed: QueueSummary["failed"][number][] = [];
  const { handled = 0 } = stats;
  const count = Math.max(0, (states["failed"] ?? 0) - handled);
  if (count > 0) {
    const limit = MAX_FAILED + Math.min(handled, MAX_SKIPPED);
    const jobs = queue.list("failed", { newestFirst: true, limit });
    for await (const { id, error, handling } of jobs) {
      if (handling === "handled") continue;
      failed.push({
        id,
        error: error.slice(0, MAX_ERROR),
      });
      if (failed.length === MAX_FAILED) break;
    }
  }
  return { counts: { ...states, failed: count, ended }, stats, failed };
}
