/**
 * The lease of a worker, as the owner of its queue or topic measures it. The owner stores for how long a worker has
 * been silent, and its successor continues from there. Otherwise, frequent deploys would keep the work of a dead
 * worker from running. Time without an owner does not count, as the worker cannot renew its lease then.
 */

/** Interval at which the silence grows, in ms. A change of owner extends a lease by less than this. */
const STEP = 3_000;
/** Time for which an expired lease still holds, in ms. The owner may have been paused, with the renewal unread. */
const GRACE = 2_000;

/** Times one lease. All times are monotonic, in ms. */
export class LeaseTimer {
  /** Its full duration. */
  readonly time: number;
  readonly #onSilence: () => void;
  #silence: number;
  #countedAt: number;
  #end: number;
  #isFinal = false;

  /**
   * @param silence The stored `silence`, or 0 for a new lease.
   * @param onSilence Is called when `silence` has changed, and must be stored.
   */
  constructor(
    time: number,
    now: number,
    silence: number,
    onSilence: () => void,
  ) {
    this.time = time;
    this.#onSilence = onSilence;
    this.#silence = silence;
    this.#countedAt = now;
    this.#end = now + time - silence;
  }

  /** Time for which owners have waited for a renewal, rounded down. */
  get silence(): number {
    return this.#silence;
  }

  /** Time at which {@linkcode LeaseTimer.check} is due. */
  get nextCheck(): number {
    return Math.min(this.#end, this.#countedAt + STEP);
  }

  renew(now: number): void {
    this.#countedAt = now;
    this.#end = now + this.time;
    this.#isFinal = false;
    if (this.#silence > 0) this.#setSilence(0);
  }

  /** Ends the lease by a time, without a grace period, unless it is renewed. */
  endBy(time: number): void {
    this.#end = Math.min(this.#end, time);
    this.#isFinal = true;
  }

  /** Counts the silence. Returns false once the lease and its grace period are over. */
  check(now: number): boolean {
    if (now >= this.#countedAt + STEP) {
      // Only one step, as the rest may be a pause of the owner.
      this.#countedAt = now;
      this.#setSilence(this.#silence + STEP);
    }
    if (now < this.#end) return true;
    if (this.#isFinal) return false;
    this.#end = now + GRACE;
    this.#isFinal = true;
    return true;
  }

  #setSilence(silence: number): void {
    this.#silence = silence;
    this.#onSilence();
  }
}
