/** What the backlogs of one feature share: the gate of their node, their overload, and the errors of refused work. */
import type { Clock } from "@devts/routing";
import type { Gate } from "./gate.ts";

/** Time for which refusals share an error, in ms. To create one takes about as long as to do the work. */
const SHARED = 100;

/** How a feature reports refused work. */
export interface Refusals {
  errorOf(why: string): Error;
  count(items: number): void;
}

/** The admission of the work of one feature. */
export class Admission {
  readonly gate: Gate;
  readonly clock: Pick<Clock, "now">;
  /** End of the overload, unless a backlog finds that it lasts, in ms. */
  overloadedUntil = -Infinity;
  readonly #refusals: Refusals;
  #last: { error: Error; why: string; at: number } | null = null;

  constructor(gate: Gate, clock: Pick<Clock, "now">, refusals: Refusals) {
    this.gate = gate;
    this.clock = clock;
    this.#refusals = refusals;
  }

  /** Counts refused items, and returns their error. */
  refuse(why: string, items = 1): Error {
    this.#refusals.count(items);
    const at = this.clock.now();
    const last = this.#last;
    if (last?.why === why && at - last.at < SHARED) return last.error;
    return (this.#last = { error: this.#refusals.errorOf(why), why, at }).error;
  }
}
