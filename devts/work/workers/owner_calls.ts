/** The time limits that the workers of jobs and of topics share. */
import type { Scope } from "@devts/node";
import type { Clock } from "@devts/routing";

/** Time limit of a call of the owner, and after slow ones, in ms. Afterwards, the worker calls again. */
const MAX_CALL = 5_000;
const MAX_SLOW_CALL = 30_000;
/** Time for handlers to return after their signal when the node closes, and when a drain has timed out, in ms. */
const GRACE = 1_000;
const GRACE_AFTER_DRAIN = 100;

/** Returns how long a worker that closes with its node waits for its aborted handlers, in ms. */
export function graceOf({ draining }: Pick<Scope, "draining">): number {
  return draining.aborted ? GRACE_AFTER_DRAIN : GRACE;
}

/**
 * Calls the owner, and waits twice as long as the last call has taken. With a fixed time limit, the worker of an
 * overloaded owner would miss each answer, give its work back, and so add to the load without ever starting any.
 */
export class OwnerCalls<O> {
  /** The owner with the usual time limit. */
  readonly usual: O;
  readonly #clock: Pick<Clock, "now">;
  readonly #lease: number;
  readonly #within: (timeout: number) => O;
  readonly #timeout: number;
  /** Time that the last call has taken, with or without an answer, in ms. */
  #last = 0;

  /** `within` returns the owner with a time limit in ms. */
  constructor(
    clock: Pick<Clock, "now">,
    lease: number,
    within: (timeout: number) => O,
  ) {
    this.#clock = clock;
    this.#lease = lease;
    this.#within = within;
    this.#timeout = Math.max(1, Math.min(MAX_CALL, lease / 3));
    this.usual = within(this.#timeout);
  }

  async call<T>(method: (owner: O) => Promise<T>): Promise<T> {
    const timeout = Math.min(2 * this.#last, this.#lease, MAX_SLOW_CALL);
    const start = this.#clock.now();
    try {
      return await method(
        timeout > this.#timeout ? this.#within(timeout) : this.usual,
      );
    } finally {
      this.#last = this.#clock.now() - start;
    }
  }
}
