/**
 * The workers that had messages when their consumer was moved. They learn of that only at their next report, and
 * their handlers take time to stop. Until then, a message with the same key could overtake them.
 */
import { LeaseTimer } from "../../work/workers/lease_timer.ts";
import type { Report } from "../messages.ts";
import type { StoredLease } from "./group_rows.ts";

/** The workers that a moved consumer waits for, each for one lease, unless it is rebuilt. */
export class Predecessors {
  readonly #all = new Map<string, readonly [StoredLease, LeaseTimer]>();
  readonly #onChange: () => void;

  /** `onChange` is called when `stored` has changed. */
  constructor(
    stored: readonly StoredLease[],
    now: number,
    onChange: () => void,
  ) {
    this.#onChange = onChange;
    for (const lease of stored) {
      const [name, , time, , , silence = 0] = lease;
      const timer = new LeaseTimer(time, now, silence, onChange);
      timer.endBy(now + time);
      this.#all.set(name, [lease, timer]);
    }
  }

  get stored(): StoredLease[] {
    return [...this.#all.values()].map((
      [[name, turn, time, fence, session], { silence }],
    ) => [name, turn, time, fence, session, silence]);
  }

  /** `true` while any of them is awaited. No message is handed out then. */
  get areAwaited(): boolean {
    return this.#all.size > 0;
  }

  /** Monotonic time at which {@linkcode Predecessors.expire} is due, in ms. */
  get nextCheck(): number {
    let next = Infinity;
    for (const [, timer] of this.#all.values()) {
      next = Math.min(next, timer.nextCheck);
    }
    return next;
  }

  /** Forgets a worker whose handlers have stopped. With `renewAt`, a monotonic time, any other one gets a new lease. */
  hear({ worker, turn, held, isAborting }: Report, renewAt?: number): void {
    const [[, lastTurn = Infinity] = [], timer] = this.#all.get(worker) ?? [];
    // An earlier report is from before it got its messages.
    if (turn <= lastTurn) return;
    if (held.length === 0 && !isAborting) this.#forget(worker);
    else if (renewAt !== undefined) timer?.renew(renewAt);
  }

  /** Forgets the workers whose leases have ended. */
  expire(now: number): void {
    for (const [name, [, timer]] of this.#all) {
      if (!timer.check(now)) this.#forget(name);
    }
  }

  #forget(worker: string): void {
    this.#all.delete(worker);
    this.#onChange();
  }
}
