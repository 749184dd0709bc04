/**
 * Each feature has periodic work, and a server may have dozens of features. With a timer each, an idle process would
 * wake hundreds of times a second, and write each of their messages to its socket separately.
 */
import type { Clock } from "@devts/routing";
import { outsideRequest } from "./async_context.ts";

type Timers = Pick<Clock, "after">;

/** The callbacks that wait for one timer. */
interface Round {
  readonly waiting: Set<{ readonly callback: () => void }>;
  readonly cancel: () => void;
}

const all = new WeakMap<Timers, Timers>();

/**
 * Returns timers for periodic work. All callbacks with the same interval share one timer of the clock. So a
 * callback may run early when it joins the others, but never late.
 */
export function sharedTimers(clock: Timers): Timers {
  let timers = all.get(clock);
  if (!timers) all.set(clock, timers = new SharedTimers(clock));
  return timers;
}

class SharedTimers implements Timers {
  readonly #clock: Timers;
  /** By interval. */
  readonly #rounds = new Map<number, Round>();

  constructor(clock: Timers) {
    this.#clock = clock;
  }

  after(interval: number, callback: () => void): () => void {
    const round = this.#rounds.get(interval) ?? this.#begin(interval);
    const entry = { callback };
    round.waiting.add(entry);
    return () => {
      round.waiting.delete(entry);
      if (round.waiting.size > 0 || this.#rounds.get(interval) !== round) {
        return;
      }
      this.#rounds.delete(interval);
      round.cancel();
    };
  }

  #begin(interval: number): Round {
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
    // The timer must not pass the request of one feature on to the others.
    const cancel = outsideRequest(() =>
      this.#clock.after(interval, () => {
        this.#rounds.delete(interval);
        fire();
      })
    );
    const round = { waiting, cancel };
    this.#rounds.set(interval, round);
    return round;
  }
}
