/**
 * Hybrid logical clocks, whose timestamps order causes before effects, and stay close to the
 * time of day.
 *
 * @module
 */

/**
 * Number of timestamps within a millisecond. The next one increases the time. Timestamps with
 * higher counters are those of renewals, and of nodes of earlier versions.
 */
export const COUNTERS = 8_192;

/** Maximum time by which an accepted timestamp is ahead of the clock of this node, in ms. */
export const MAX_DRIFT = 60_000;

/** Time by which a timestamp is ahead of this node when it is counted as such, in ms. */
export const WARN_DRIFT = 1_000;

/** A timestamp of a hybrid logical clock. Those of two nodes may be equal. */
export interface Stamp {
  /** The time of day or later, in ms since 1970; 48 bits. */
  readonly time: number;
  /** Orders the timestamps within a millisecond; 16 bits. */
  readonly counter: number;
}

/**
 * A hybrid logical clock (Kulkarni and others, "Logical Physical Clocks", 2014).
 *
 * - Each timestamp is greater than the one before it, and never before the time of day.
 * - Each timestamp is greater than all that {@linkcode HybridClock.witness} received before.
 *
 * `witness` accepts any timestamp. Its callers must reject those that are more than
 * {@linkcode MAX_DRIFT} ahead. Otherwise one wrong clock moves all others into the future.
 */
export class HybridClock {
  readonly #wallClock: () => number;
  /** Time of day at the last call of `skip`, in ms. */
  #skippedAt = 0;
  #time = 0;
  #counter = 0;

  constructor(wallClock: () => number) {
    this.#wallClock = wallClock;
  }

  /** The time of the last timestamp, returned or received. */
  get time(): number {
    return this.#time;
  }

  /** The counter of the last timestamp, returned or received. */
  get counter(): number {
    return this.#counter;
  }

  /** Returns the next timestamp. */
  now(): Stamp {
    this.tick();
    return { time: this.#time, counter: this.#counter };
  }

  /** Moves to the next timestamp, in `time` and `counter`. Unlike `now`, allocates no object. */
  tick(): void {
    const physical = Math.floor(this.#wallClock());
    if (physical > this.#time) {
      this.#time = physical;
      this.#counter = 0;
      return;
    }
    this.#counter++;
    if (this.#counter < COUNTERS) return;
    this.#time++;
    this.#counter = 0;
  }

  /**
   * As `tick`, but moves to an even counter. The odd one after it is free for a deletion that
   * only this timestamp precedes.
   */
  tickEven(): void {
    this.tick();
    if (this.#counter % 2 === 1) this.tick();
  }

  /**
   * Moves to the next millisecond. At most once for each that passes, so that the timestamps stay
   * close to the time of day.
   */
  skip(): void {
    const physical = Math.floor(this.#wallClock());
    if (physical <= this.#skippedAt) return;
    this.#skippedAt = physical;
    this.#time++;
    this.#counter = 0;
  }

  /** Receives a timestamp: all later ones will be after it. */
  witness(time: number, counter: number): void {
    if (time < this.#time) return;
    if (time > this.#time) {
      this.#time = time;
      this.#counter = counter;
    } else if (counter > this.#counter) this.#counter = counter;
  }
}

/**
 * Returns a negative number if `a` is before `b`, a positive one if it is after, or 0.
 *
 * @example
 * ```ts ignore
 * import { createNode } from "@devts/devts";
 * import { compareStamps, hybridClock } from "@devts/devts/state";
 *
 * await using node = createNode({ cluster: "shop" });
 * const clock = node.use("clock", hybridClock());
 * console.log(compareStamps(clock.now(), clock.now()) < 0); // prints true
 * ```
 */
export function compareStamps(a: Stamp, b: Stamp): number {
  return a.time - b.time || a.counter - b.counter;
}
