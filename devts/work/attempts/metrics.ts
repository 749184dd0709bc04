/** Counts the attempts that the workers of this node have made, for the metrics. */

/** How an attempt has ended: `retried` and `failed` after an error, `postponed` by `RetryLater`. */
export type AttemptEnd =
  | "done"
  | "retried"
  | "failed"
  | "postponed"
  | "aborted";

/** Upper bounds of the buckets of durations, in ms. */
export const DURATION_BOUNDS: readonly number[] = [
  5,
  25,
  100,
  500,
  2_500,
  10_000,
  60_000,
  300_000,
  3_600_000,
  Infinity,
];

/** The attempts of one queue, consumer or workflow since this node has started. */
export class AttemptMetrics {
  /** Number of attempts by their end. */
  readonly ends: Record<AttemptEnd, number> = {
    done: 0,
    retried: 0,
    failed: 0,
    postponed: 0,
    aborted: 0,
  };
  /** Number of attempts in each bucket of {@linkcode DURATION_BOUNDS}. It is not cumulative. */
  readonly durations: number[] = DURATION_BOUNDS.map(() => 0);
  /** Sum of all durations, in ms. */
  totalDuration = 0;

  /** Counts an attempt that took `duration` ms. */
  add(end: AttemptEnd, duration: number): void {
    const bucket = DURATION_BOUNDS.findIndex((bound) => duration <= bound);
    this.ends[end]++;
    this.durations[bucket] = (this.durations[bucket] ?? 0) + 1;
    this.totalDuration += duration;
  }
}
