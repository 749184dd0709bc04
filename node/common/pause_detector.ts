import type { Clock } from "@devts/routing";

/** Shortest pause that counts, in ms: other nodes may have dropped messages to this one. */
const MIN_PAUSE = 5_000;
/** Interval between the checks of a {@linkcode PauseWatch}, in ms. */
const CHECK_INTERVAL = 1_000;

/**
 * Notices that the process did not run: it was stopped, its machine slept, or a computation
 * blocked the event loop. Call `check` at intervals well below 5 s.
 */
export class PauseDetector {
  readonly #clock: Clock;
  readonly #wallClock: () => number;
  #now: number;
  #wall: number;

  constructor(clock: Clock, wallClock: () => number) {
    this.#clock = clock;
    this.#wallClock = wallClock;
    this.#now = clock.now();
    this.#wall = wallClock();
  }

  /** `true` if `check` finds a pause by the wall clock. Costs less than `check`. */
  get isDue(): boolean {
    return this.#wallClock() - this.#wall >= MIN_PAUSE;
  }

  /** Returns the length of the pause since the last check, in ms; 0 if there was none. */
  check(): number {
    const passed = this.passed();
    return passed >= MIN_PAUSE ? passed : 0;
  }

  /** Returns the time since the last check, in ms, by the clock that went further. */
  passed(): number {
    const [now, wall] = [this.#clock.now(), this.#wallClock()];
    // On most systems the monotonic clock stands still while the machine sleeps. The time of day can be set.
    const passed = Math.max(now - this.#now, wall - this.#wall);
    this.#now = now;
    this.#wall = wall;
    return passed;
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
    this.#cancel = this.#clock.after(CHECK_INTERVAL, () => {
      this.#next();
      this.check();
    });
  }
}
