import type { Clock } from "@devts/routing";
import { LeaseClock } from "./lease_clock.ts";
import { sharedTimers } from "./shared_timers.ts";

/** Shortest pause that counts, in ms: other nodes may have dropped messages to this one. */
const MIN_PAUSE = 5_000;
/** Interval between the checks of a {@linkcode PauseWatch}, in ms. */
const CHECK_INTERVAL = 1_000;
/** Delay of a timer from which the process counts as paused, in ms. */
const MAX_TIMER_DELAY = 400;

/**
 * Returns true if a wait of `planned` ms has taken so much longer that this process was paused. A
 * timeout then says nothing about the other node: its answer may wait to be read.
 */
export function wasPaused(elapsed: number, planned: number): boolean {
  return elapsed - planned >= MAX_TIMER_DELAY;
}

/**
 * Notices that the process did not run: it was stopped, its machine slept, or a computation
 * blocked the event loop. Call `check` at intervals well below 5 s.
 */
export class PauseDetector {
  readonly #time: LeaseClock;
  readonly #wallClock: () => number;
  /** The times of the last check. */
  #checked = 0;
  #wall: number;

  constructor(clock: Clock, wallClock: () => number) {
    this.#time = new LeaseClock({ clock, wallClock });
    this.#wallClock = wallClock;
    this.#wall = wallClock();
  }

  /** `true` if `check` finds a pause by the wall clock. Costs less than `check`. */
  get isDue(): boolean {
    return this.#wallClock() - this.#wall >= MIN_PAUSE;
  }

  /** Returns the length of the pause since the last check, in ms; 0 if there was none. */
  check(): number {
    const before = this.#checked;
    this.#checked = this.#time.now();
    this.#wall = this.#wallClock();
    const passed = this.#checked - before;
    return passed >= MIN_PAUSE ? passed : 0;
  }
}

/** Calls back after each pause: at most 1 s later, or when `check` is called. */
export class PauseWatch {
  readonly #clock: Clock;
  readonly #detector: PauseDetector;
  readonly #paused: (duration: number) => void;
  #cancel: () => void = () => {};

  constructor(
    clock: Clock,
    wallClock: () => number,
    paused: (duration: number) => void,
  ) {
    this.#clock = clock;
    this.#detector = new PauseDetector(clock, wallClock);
    this.#paused = paused;
    this.#next();
  }

  check(): void {
    const duration = this.#detector.check();
    if (duration > 0) this.#paused(duration);
  }

  close(): void {
    this.#cancel();
  }

  #next(): void {
    this.#cancel = sharedTimers(this.#clock).after(CHECK_INTERVAL, () => {
      this.#next();
      this.check();
    });
  }
}
