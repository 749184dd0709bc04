/**
 * The clock by which a node counts its leases. It must never run slow, and neither system clock
 * guarantees that: the monotonic clock stands still while the machine sleeps, and the time of day can be
 * set back. So each reading compares both, and follows the one that has advanced further.
 */
import type { Clock } from "@devts/routing";
import { isUnderTestClock } from "./timed_work.ts";

/** Difference between the two clocks that is ignored, in ms. The time of day has whole ms only. */
const TOLERANCE = 2;

/** The system clocks. */
export interface SystemClocks {
  readonly clock: Clock;
  readonly wallClock: () => number;
}

/**
 * Counts the time since its creation, also while the machine sleeps. Read it at short intervals: a step
 * back of the time of day hides a sleep between the same two readings.
 */
export class LeaseClock implements Clock {
  readonly #clock: Clock;
  readonly #wallClock: () => number;
  /** What each system clock showed at time 0 of this one. */
  #monotonicStart: number;
  #wallStart: number;

  constructor({ clock, wallClock }: SystemClocks) {
    this.#clock = clock;
    this.#wallClock = wallClock;
    this.#monotonicStart = clock.now();
    this.#wallStart = wallClock();
  }

  /** Returns the elapsed time in ms. */
  now(): number {
    const monotonic = this.#clock.now() - this.#monotonicStart;
    const wall = this.#wallClock() - this.#wallStart;
    // The jumps of a test clock are no sleep.
    if (wall > monotonic + TOLERANCE && !isUnderTestClock()) {
      this.#monotonicStart -= wall - monotonic;
      return wall;
    }
    if (Math.abs(monotonic - wall) > TOLERANCE) {
      this.#wallStart -= monotonic - wall;
    }
    return monotonic;
  }

  after(delay: number, callback: () => void): () => void {
    return this.#clock.after(delay, callback);
  }

  soon(callback: () => void): void {
    this.#clock.soon(callback);
  }
}
