import type { Clock } from "@devts/routing";

/** Limits the number of log lines in an interval, as peers can cause faults at any rate. */
export class LogLimiter {
  readonly #clock: Clock;
  readonly #limit: number;
  readonly #interval: number;
  #since = -Infinity;
  #passed = 0;
  #omitted = 0;

  /** @param interval Duration of the interval in ms. */
  constructor(clock: Clock, limit = 10, interval = 1_000) {
    this.#clock = clock;
    this.#limit = limit;
    this.#interval = interval;
  }

  /** Returns the number of lines omitted before this one, or `null` if the limit is reached. */
  pass(): number | null {
    const now = this.#clock.now();
    if (now - this.#since >= this.#interval) {
      this.#since = now;
      this.#passed = 0;
    }
    if (this.#passed >= this.#limit) {
      this.#omitted++;
      return null;
    }
    this.#passed++;
    const omitted = this.#omitted;
    this.#omitted = 0;
    return omitted;
  }
}
