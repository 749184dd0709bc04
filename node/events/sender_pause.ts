/**
 * Pauses the senders of a node. Without that, a program that awaits one event after the other would
 * keep the event loop from turning, and the node from reading.
 */
import type { Clock } from "@devts/routing";
import { afterInput } from "../common/turns.ts";

// Number of bytes that may leave in one turn of the event loop. An event costs `EVENT_COST` bytes on
// top of its size.
const TURN = 1_048_576;
export const EVENT_COST = 512;
/** Time for which senders are only paused until the next turn of the event loop, in ms. */
export const LONGEST_BUSY = 100;
// The least number of such pauses. Then senders wait until the node has looked for input.
const MAX_PAUSES = 2;

/** Decides when senders wait, and for how long. */
export class SenderPause {
  /** Cost of the events that have left in this turn, in bytes. */
  cost = 0;
  /** Time of the last turn of the event loop, in ms. */
  turnedAt = -Infinity;
  readonly #clock: Clock;
  #pause: PromiseWithResolvers<void> | null = null;
  /** Stops waiting for input. */
  #cancel: (() => void) | null = null;
  /** Number of pauses since the node has looked for input, and the time of that. */
  #pauses = 0;
  #lookedAt: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#lookedAt = clock.now();
  }

  /** Resolves at the end of the pause, or is `null` if senders need not wait. */
  get promise(): Promise<void> | null {
    if (this.cost < TURN) return null;
    this.#pause ??= Promise.withResolvers<void>();
    return this.#pause.promise;
  }

  /** Lets the next sender wait, however little has left. */
  demand(): void {
    this.cost = Math.max(this.cost, TURN);
  }

  /** Called at each turn of the event loop: ends the pause, or lets the node look for input first. */
  turn(): void {
    if (this.#pause === null) {
      this.cost = 0;
      return;
    }
    if (this.#cancel !== null) return;
    const isShort = ++this.#pauses <= MAX_PAUSES ||
      this.turnedAt - this.#lookedAt < LONGEST_BUSY;
    if (isShort) return this.end();
    this.#cancel = afterInput(this.#clock, () => {
      this.#pauses = 0;
      this.#lookedAt = this.#clock.now();
      this.end();
    });
  }

  /** Lets all senders go on. */
  end(): void {
    this.#cancel?.();
    this.#cancel = null;
    this.cost = 0;
    this.#pause?.resolve();
    this.#pause = null;
  }
}
