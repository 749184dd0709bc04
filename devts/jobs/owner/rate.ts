/**
 * The rate limit of a queue or of a key, as a sliding window. Starts are counted in groups, so that the row stays
 * small. A group counts until its last start has left the window, so the limit errs on the strict side.
 * Workers get jobs only after the commit that assigns them, so a start counts from that commit on.
 */
import type { RateRow } from "../rows.ts";
import type { RateRule } from "../options.ts";

/** Number of groups in a window. */
const GROUPS = 20;
/** Duration from which a commit is slow, in ms. */
const SLOW = 100;

/** Attempts that have started together. */
interface Group {
  first: number;
  last: number;
  count: number;
  /** Number of its assignments that are not committed yet. */
  uncommitted: number;
}

/** Options of a {@linkcode RateWindow}. */
export interface RateContext {
  readonly rate: RateRule;
  readonly wallClock: () => number;
  /** `true` if the window may be read from its row at any time. The row then allows for the time of a commit. */
  readonly isEvictable: boolean;
  /** Resolves once the current step is committed, or to false if it never is. */
  committed(): Promise<boolean>;
  save(row: RateRow): void;
}

/** The attempts that have started recently. Times are in ms since 1970. */
export class RateWindow {
  readonly #context: RateContext;
  #groups: Group[];

  constructor(row: RateRow, context: RateContext) {
    this.#context = context;
    this.#groups = row.map((
      [first, last, count],
    ) => ({ first, last, count, uncommitted: 0 }));
  }

  /** Time at which the oldest group leaves the window, at the earliest. */
  get nextRoom(): number {
    return (this.#groups[0]?.last ?? Infinity) + this.#context.rate.window;
  }

  /** The same for the newest group. `Infinity` if `room` has found none. */
  get expiry(): number {
    return (this.#groups.at(-1)?.last ?? Infinity) + this.#context.rate.window;
  }

  /** Returns the number of attempts that may start. */
  room(now: number): number {
    const { limit, window } = this.#context.rate;
    let isAhead = false;
    for (const group of this.#groups) {
      isAhead ||= group.last > now + SLOW;
      // If the clock was set back, the queue waits for one window at most.
      group.first = Math.min(group.first, now);
      group.last = group.uncommitted > 0 ? now : Math.min(group.last, now);
    }
    this.#groups = this.#groups.filter(({ last }) => last + window > now);
    // Otherwise that window would begin again with each read of the row.
    if (isAhead) this.#save();
    return this.#groups.reduce((room, { count }) => room - count, limit);
  }

  /** Counts attempts that start once the current step is committed. */
  add(count: number, now: number): void {
    const span = this.#context.rate.window / GROUPS;
    const newest = this.#groups.at(-1);
    const group = newest && now - newest.first < span
      ? newest
      : { first: now, last: now, count: 0, uncommitted: 0 };
    if (group !== newest) this.#groups.push(group);
    group.last = now;
    group.count += count;
    group.uncommitted++;
    this.#save();
    this.#context.committed().then((isCommitted) => {
      group.uncommitted--;
      group.last = this.#context.wallClock();
      // The next owner must know of a slow commit. A quick one is not worth another.
      if (isCommitted && group.last - now > SLOW) this.#save();
    });
  }

  #save(): void {
    const margin = this.#context.isEvictable ? SLOW : 0;
    this.#context.save(this.#groups.map((
      { first, last, count, uncommitted },
    ) => [first, uncommitted > 0 ? last + margin : last, count]));
  }
}
