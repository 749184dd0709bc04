import type { Clock } from "@devts/routing";
import { sharedTimers } from "./shared_timers.ts";

/** Interval between the checks, in ms. */
const INTERVAL = 1_000;
/** Shortest delay that counts, in ms. */
const MIN_DELAY = 1_000;
/** Time for which a delay is remembered, in ms: its effects on connections show later. */
const MEMORY = 10_000;
/** Delay after which other nodes may count this one as failed, in ms. */
const LONG_DELAY = 3_000;

/** Notices that the event loop was blocked: a timer, which runs until `close`, fires late. */
export class LoopMonitor {
  /** Called at each check, so that an idle node needs no second timer. */
  onCheck: (interval: number) => void = () => {};
  readonly #clock: Clock;
  #dueAt = Infinity;
  #delay = 0;
  #endedAt = -Infinity;
  #cancel: (() => void) | null = null;
  readonly #warn: (line: string) => void;

  constructor(clock: Clock, warn: (line: string) => void) {
    this.#clock = clock;
    this.#warn = warn;
  }

  /** Starts to measure, unless it has started or closed before. */
  start(): void {
    if (this.#cancel === null) this.#schedule();
  }

  /** Returns a text about the latest delay, or `null` if it ended before a time of the clock. */
  explain(since: number = this.#clock.now() - MEMORY): string | null {
    this.#measure();
    return this.#endedAt <= since ? null : this.#text();
  }

  #text(): string {
    const seconds = Math.floor(this.#delay / 100) / 10;
    return `the event loop of this node was blocked for ${seconds} s, ` +
      "for example by a long computation in a handler or a custom storage";
  }

  /** Ends the timer. A dial that `close` of the node has interrupted may still call `start`. */
  close(): void {
    this.#cancel?.();
    this.#cancel = () => {};
    this.#dueAt = Infinity;
  }

  #schedule(): void {
    const timers = sharedTimers(this.#clock);
    this.#dueAt = timers.next(INTERVAL);
    this.#cancel = timers.after(INTERVAL, () => {
      const isLong = this.#measure() >= LONG_DELAY;
      this.#schedule();
      this.onCheck(INTERVAL);
      if (!isLong) return;
      this.#warn(`${this.#text()}: other nodes may have counted it as failed`);
    });
  }

  /** Returns the delay of the timer, in ms, and stores it if it counts. */
  #measure(): number {
    const now = this.#clock.now();
    const delay = now - this.#dueAt;
    if (delay >= MIN_DELAY) {
      this.#delay = delay;
      this.#endedAt = now;
    }
    return delay;
  }
}
