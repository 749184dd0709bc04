/** The time limits of the running attempts of a queue. Few expire, and a timer for each would cost more than a short job. */
import type { Scope } from "@devts/node";

/** Keeps one timer, for the earliest limit. It has an entry for each running attempt. */
export class TimeLimits {
  readonly #clock: Scope["clock"];
  readonly #signal: AbortSignal;
  readonly #limits = new Set<{ due: number; expire(): void }>();
  #timer: { due: number; cancel(): void } | null = null;

  constructor({ clock, signal }: Pick<Scope, "clock" | "signal">) {
    this.#clock = clock;
    this.#signal = signal;
    signal.addEventListener("abort", () => this.#stopIfUnused());
  }

  /** Calls back after `delay` ms. Returns a function that cancels that. */
  after(delay: number, expire: () => void): () => void {
    const limit = { due: this.#clock.now() + delay, expire };
    this.#limits.add(limit);
    this.#wakeBy(limit.due, delay);
    return () => {
      this.#limits.delete(limit);
      this.#stopIfUnused();
    };
  }

  #wakeBy(due: number, delay: number): void {
    if (this.#timer && this.#timer.due <= due) return;
    this.#timer?.cancel();
    // A timer can fire slightly early.
    const wake = (): void => this.#wake(Math.max(due, this.#clock.now()));
    this.#timer = { due, cancel: this.#clock.after(delay, wake) };
  }

  #wake(now: number): void {
    this.#timer = null;
    for (const limit of [...this.#limits]) {
      if (limit.due > now) this.#wakeBy(limit.due, limit.due - now);
      else if (this.#limits.delete(limit)) limit.expire();
    }
  }

  /** Until the queue closes, the timer stays for the next attempts. */
  #stopIfUnused(): void {
    if (this.#limits.size > 0 || !this.#signal.aborted) return;
    this.#timer?.cancel();
    this.#timer = null;
  }
}
