/** How often an inbox without notifications polls: the more packets, the more often. */

/** Shortest and longest interval, in ms. */
const MIN_INTERVAL = 2;
const MAX_INTERVAL = 100;
/** The interval, as a part of the recent time between two packets. */
const SHARE = 0.5;
/** Weight of the newest of those times in their average. */
const WEIGHT = 0.25;

/** The interval of polling. */
export class PollPace {
  #gap = 0;
  #last = 0;

  /** Notes a packet in either direction. */
  note(now: number): void {
    const gap = Math.min(now - this.#last, 2 * MAX_INTERVAL / SHARE);
    this.#gap += WEIGHT * (gap - this.#gap);
    this.#last = now;
  }

  /** Notes that a handshake is about to begin. */
  hurry(now: number): void {
    this.#gap = 0;
    this.#last = now;
  }

  /** Returns the time until the next poll, in ms. */
  interval(now: number): number {
    const gap = Math.max(this.#gap, now - this.#last);
    return Math.min(Math.max(SHARE * gap, MIN_INTERVAL), MAX_INTERVAL);
  }
}
