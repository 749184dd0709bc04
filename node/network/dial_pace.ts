import { backoff } from "@devts/routing/internal";
import type { Clock } from "@devts/routing";
import { pause } from "@devts/routing/clock";
import { Fifo } from "../common/fifo.ts";
import type { LimitHits, NodeLimits } from "../limits.ts";

/** Number of members that are dialled at the same time before any has answered. */
const FIRST_WINDOW = 2;
/** Part of the time for a handshake within which it should end. */
const QUICK_PART = 0.2;
/** Duration of a turn of the event loop from which this process is busy, in ms. */
const BUSY = 50;
/** Number of such turns for which the next dial then waits. */
const BUSY_TURNS = 4;
/** Bounds of the pause after a handshake that took too long, in ms. It doubles each time. */
const MIN_PAUSE = 500;
const MAX_PAUSE = 30_000;
/** Factor by which a handshake may take longer if the ones before took too long. */
const MAX_PATIENCE = 8;

/** Options of {@linkcode DialPace}. */
export interface DialPaceOptions {
  readonly clock: Clock;
  readonly random: () => number;
  readonly limits: Required<NodeLimits>;
  readonly limitHits: LimitHits;
}

/**
 * Adapts the number of simultaneous dials to the load of the nodes, as TCP does with packets.
 * If many nodes start at once, dials that time out would otherwise cause ever more of them.
 *
 * | handshake       | simultaneous dials | pause before the next | time for the next handshake |
 * | --------------- | ------------------ | --------------------- | --------------------------- |
 * | ends quickly    | one more           | none                  | as configured               |
 * | ends slowly     | one less           | none                  | as configured               |
 * | takes too long  | half as many       | twice as long         | twice as long               |
 */
export class DialPace {
  readonly #options: DialPaceOptions;
  /** Dials that wait for their turn, the oldest first. */
  readonly #waiting = new Fifo<() => void>();
  /** Ends the pauses of dials that are about to start. */
  readonly #end = new AbortController();
  #running = 0;
  #window: number;
  /** Number of handshakes in a row that took too long. */
  #timeouts = 0;
  #pausedUntil = -Infinity;
  #cancel: () => void = () => {};

  constructor(options: DialPaceOptions) {
    this.#options = options;
    this.#window = Math.min(FIRST_WINDOW, options.limits.dials);
  }

  /** Time that a handshake may take, in ms. */
  get patience(): number {
    const { handshakeTime } = this.#options.limits;
    return handshakeTime * backoff(this.#timeouts, 1, MAX_PATIENCE);
  }

  /**
   * Waits until fewer dials run, and this process is less busy. Call
   * {@linkcode DialPace.leave} afterwards.
   */
  async enter(): Promise<void> {
    const { limits, limitHits } = this.#options;
    if (this.#running >= limits.dials) limitHits.dials++;
    const turn = Promise.withResolvers<void>();
    this.#waiting.push(turn.resolve);
    this.#next();
    await turn.promise;
    const duration = await this.#pass(0);
    if (duration < BUSY) return;
    this.#window = Math.max(1, this.#window - 1);
    // A single dial, as for each node that joins later, is no burst.
    if (this.#waiting.size === 0) return;
    await this.#pass(BUSY_TURNS * Math.min(duration, MAX_PAUSE));
  }

  /** Ends a turn. */
  leave(): void {
    this.#running--;
    this.#next();
  }

  /** Records the duration of a handshake, in ms. */
  took(time: number): void {
    const { limits } = this.#options;
    this.#timeouts = 0;
    const isQuick = time <= QUICK_PART * limits.handshakeTime;
    this.#window = isQuick
      ? Math.min(limits.dials, this.#window + 1)
      : Math.max(1, this.#window - 1);
  }

  /** Records a handshake that took too long. */
  timedOut(): void {
    const { clock, random } = this.#options;
    this.#window = Math.max(1, Math.floor(this.#window / 2));
    const pause = backoff(this.#timeouts++, MIN_PAUSE, MAX_PAUSE);
    this.#pausedUntil = clock.now() + pause * (0.5 + random());
  }

  /** Lets all waiting dials go on, as they end by themselves when the node closes. */
  close(): void {
    this.#window = Infinity;
    this.#pausedUntil = -Infinity;
    this.#next();
    this.#end.abort();
  }

  /** Waits for a time in ms. Returns how long that took. */
  async #pass(time: number): Promise<number> {
    const { clock } = this.#options;
    const start = clock.now();
    await pause(clock, time, this.#end.signal);
    return clock.now() - start;
  }

  #next(): void {
    const { clock } = this.#options;
    this.#cancel();
    while (this.#running < this.#window) {
      const pause = this.#pausedUntil - clock.now();
      if (pause > 0 && this.#waiting.size > 0) {
        this.#cancel = clock.after(pause, () => this.#next());
        return;
      }
      const start = this.#waiting.shift();
      if (start === undefined) return;
      this.#running++;
      start();
    }
  }
}
