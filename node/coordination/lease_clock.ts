import type { Clock } from "@devts/routing";
import { PauseDetector } from "../common/pause_detector.ts";

/** Counts time, also while the machine sleeps. Read it at short intervals. */
export class LeaseClock {
  readonly #pauses: PauseDetector;
  #elapsed = 0;

  constructor(clock: Clock, wallClock: () => number) {
    this.#pauses = new PauseDetector(clock, wallClock);
  }

  /** Returns the time since the clock was made, in ms. */
  read(): number {
    return this.#elapsed += this.#pauses.passed();
  }
}
