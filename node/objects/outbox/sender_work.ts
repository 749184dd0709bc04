/** The timers and the unfinished work of the senders to one feature. */
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { settledWithin } from "../../drainer.ts";
import type { SenderScope } from "./sender.ts";

/** Returns the longest time for which a drain waits for confirmations, in ms. They must not make it time out. */
export function flushTime(scope: Scope<never>): number {
  return Math.min(1_000, internalsOf(scope).drainTimeout / 10);
}

export class SenderWork implements SenderScope {
  readonly clock: SenderScope["clock"];
  readonly signal: AbortSignal;
  readonly #scope: Scope<never>;
  /** The work of each timer, by the function that cancels it. */
  readonly #timers = new Map<() => void, () => void>();
  readonly #running = new Set<Promise<void>>();
  #isFlushing = false;

  constructor(scope: Scope<never>) {
    this.#scope = scope;
    this.clock = scope.clock;
    this.signal = scope.signal;
    scope.signal.addEventListener("abort", () => {
      for (const cancel of this.#timers.keys()) cancel();
    });
  }

  later(delay: number, work: () => void): void {
    if (this.#isFlushing) return work();
    const cancel = this.clock.after(delay, () => {
      this.#timers.delete(cancel);
      work();
    });
    this.#timers.set(cancel, work);
  }

  finish(work: Promise<void>): void {
    this.#running.add(work);
    work.then(() => this.#running.delete(work));
  }

  /** Lets a drain or a close send the waiting confirmations. */
  flushAtShutdown(): void {
    const scope = this.#scope;
    scope.draining.addEventListener("abort", () => {
      if (this.#isFlushing || !this.#flush()) return;
      scope.hold(settledWithin(this.clock, this.#finished(), flushTime(scope)));
    });
    scope.defer(() => void this.#flush(), { isFirst: true });
  }

  /** Ends all timers early. Returns true if work is under way. */
  #flush(): boolean {
    this.#isFlushing = true;
    for (const [cancel, work] of this.#timers) {
      cancel();
      work();
    }
    this.#timers.clear();
    return this.#running.size > 0;
  }

  async #finished(): Promise<void> {
    // The loop also visits the work that is added meanwhile.
    for (const work of this.#running) await work;
  }
}
