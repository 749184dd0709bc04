/**
 * Each feature has periodic work, and a server may have dozens of features. With a timer each, an idle process would
 * wake hundreds of times a second, and write each of their messages to its socket separately.
 */
import type { Clock } from "@devts/routing";
import type { PeriodicTimers } from "@devts/routing/internal";
import { outsideRequest } from "./async_context.ts";

type Source = Pick<Clock, "after" | "now">;

/** The callbacks that wait for one timer. */
interface Round {
  readonly waiting: Set<{ readonly callback: () => void }>;
  readonly cancel: () => void;
}

const all = new WeakMap<Source, PeriodicTimers>();

/**
 * Returns timers for periodic work. A callback runs at the next multiple of its interval, so it may run early, but
 * never late. All intervals of whole seconds thus share one timer of the clock, which fires once a second.
 */
export function sharedTimers(clock: Source): PeriodicTimers {
  let timers = all.get(clock);
  if (!timers) all.set(clock, timers = new SharedTimers(clock));
  return timers;
}

class SharedTimers implements PeriodicTimers {
  readonly #clock: Source;
  /** By their time. */
  readonly #rounds = new Map<number, Round>();
  /** The time of the last round. A timer may fire a little early. */
  #fired = -Infinity;
  #origin: number | undefined;

  constructor(clock: Source) {
    this.#clock = clock;
  }

  alignTo(time: number): boolean {
    if (this.#origin !== undefined) return false;
    this.#origin = Math.ceil(time);
    return true;
  }

  next(interval: number): number {
    const now = Math.max(this.#fired, this.#clock.now());
    const step = Math.max(1, Math.floor(interval));
    const origin = this.#origin ?? 0;
    return origin + (Math.floor((now - origin) / step) + 1) * step;
  }

  after(interval: number, callback: () => void): () => void {
    const due = this.next(interval);
    const round = this.#rounds.get(due) ?? this.#begin(due, interval);
    const entry = { callback };
    round.waiting.add(entry);
    return () => {
      round.waiting.delete(entry);
      if (round.waiting.size > 0 || this.#rounds.get(due) !== round) return;
      this.#rounds.delete(due);
      round.cancel();
    };
  }

  #begin(due: number, interval: number): Round {
    const waiting: Round["waiting"] = new Set();
    const fire = (): void => {
      try {
        for (const entry of waiting) {
          waiting.delete(entry);
          entry.callback();
        }
      } finally {
        // A callback that throws must not end the work of other features.
        if (waiting.size > 0) this.#clock.after(0, fire);
      }
    };
    // Fake timers may run ahead of `now`.
    const delay = Math.min(interval, Math.max(0, due - this.#clock.now()));
    // The timer must not pass the request of one feature on to the others.
    const cancel = outsideRequest(() =>
      this.#clock.after(delay, () => {
        this.#rounds.delete(due);
        this.#fired = Math.max(this.#fired, due);
        fire();
      })
    );
    const round = { waiting, cancel };
    this.#rounds.set(due, round);
    return round;
  }
}
