/**
 * Limits a rate: allows a burst of actions at once, and a fixed number per second in the long run.
 *
 * Use it in your own router or plugin. It counts in one process; `@devts/devts/rate-limit` counts across a cluster.
 *
 * @example Two at once, then one per second
 * ```ts
 * import { TokenBucket } from "@devts/routing/clock";
 * import { assertEquals } from "@std/assert";
 *
 * const bucket = new TokenBucket(2, 1);
 * const allowed = [0, 0, 0, 1000].map((now) => bucket.take(now));
 * assertEquals(allowed, [true, true, false, true]);
 * ```
 */
export class TokenBucket {
  readonly #burst: number;
  readonly #perSecond: number;
  #tokens: number;
  #at = -Infinity;

  /** Creates a full bucket. */
  constructor(burst: number, perSecond: number) {
    this.#burst = burst;
    this.#perSecond = perSecond;
    this.#tokens = burst;
  }

  /** Returns true if one more action is allowed at the time `now`, in ms. */
  take(now: number): boolean {
    const earned = (now - this.#at) / 1000 * this.#perSecond;
    this.#tokens = Math.min(this.#burst, this.#tokens + earned);
    this.#at = now;
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }

  /** Takes back an action that should not count. */
  refund(): void {
    this.#tokens = Math.min(this.#burst, this.#tokens + 1);
  }
}
