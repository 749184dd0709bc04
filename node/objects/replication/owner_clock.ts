/**
 * The clock by which an owner counts its leases. While a machine sleeps, its monotonic clock mostly
 * stands still, and other nodes take over its keys. So this one follows the time of day, which goes on.
 */
import type { Clock } from "@devts/routing";

/** Counts time, also while the machine sleeps. Call `check` at short intervals. */
export class OwnerClock implements Clock {
  readonly #clock: Clock;
  readonly #wallClock: () => number;
  /** Difference to the time of day, in ms. */
  #offset = 0;
  /** The highest time so far. */
  #last = 0;
  /** The times of this clock and of the monotonic one at the last check. */
  #checked = { time: 0, clock: 0 };

  constructor({ clock, wallClock }: {
    readonly clock: Clock;
    readonly wallClock: () => number;
  }) {
    this.#clock = clock;
    this.#wallClock = wallClock;
    this.check();
  }

  /** Returns the time in ms. Reads a single clock, as each call needs the time. */
  now(): number {
    const now = this.#wallClock() + this.#offset;
    return this.#last = now > this.#last ? now : this.#last;
  }

  /** Compares the clocks, as the time of day may have been set back. */
  check(): void {
    const clock = this.#clock.now();
    const passed = clock - this.#checked.clock;
    const time = Math.max(this.now(), this.#checked.time + passed);
    this.#offset = time - this.#wallClock();
    this.#checked = { time, clock };
  }

  after(delay: number, callback: () => void): () => void {
    return this.#clock.after(delay, callback);
  }

  soon(callback: () => void): void {
    this.#clock.soon(callback);
  }
}
