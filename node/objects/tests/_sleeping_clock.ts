import type { Clock } from "@devts/routing";

/** Interval of the timer that notices sleep, in ms. */
const BEAT = 50;

/** The monotonic clock of a machine that sleeps whenever the simulation stalls it: it stands still meanwhile. */
export class SleepingClock implements Clock {
  readonly #clock: Clock;
  #slept = 0;
  /** When its timer is due, which is only late on a stalled machine. */
  #due = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#beat();
  }

  now(): number {
    const now = this.#clock.now();
    const late = now - this.#due;
    if (late > 1) {
      this.#slept += late;
      this.#due = now;
    }
    return now - this.#slept;
  }

  after(delay: number, callback: () => void): () => void {
    const due = this.now() + delay;
    let cancel = (): void => {};
    const wait = (time: number): void => {
      cancel = this.#clock.after(time, () => {
        const left = due - this.now();
        if (left > 1) wait(left);
        else callback();
      });
    };
    wait(delay);
    return () => cancel();
  }

  soon(callback: () => void): void {
    this.#clock.soon(callback);
  }

  #beat(): void {
    this.#due = this.#clock.now() + BEAT;
    this.#clock.after(BEAT, () => {
      this.now();
      this.#beat();
    });
  }
}
