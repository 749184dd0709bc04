/** The calls that wait for the commit of the object that makes them. Later calls of their keys wait behind them. */

/** A call that may wait. */
export interface HeldCall {
  readonly key: string;
  /** `true` until it may be sent. */
  isHeld: boolean;
}

/** Keeps the calls of each key in order. */
export class HeldCalls<Call extends HeldCall> {
  readonly #queues = new Map<string, Set<Call>>();
  /** The calls whose commit is still open. */
  readonly #blocked = new Set<Call>();
  readonly #send: (call: Call) => void;

  constructor(send: (call: Call) => void) {
    this.#send = send;
  }

  /** Returns true if calls of a key wait. */
  has(key: string): boolean {
    return this.#queues.size > 0 && this.#queues.has(key);
  }

  /** Adds a call, which `isBlocked` until `release`. */
  add(call: Call, isBlocked: boolean): void {
    call.isHeld = true;
    if (isBlocked) this.#blocked.add(call);
    this.#queues.getOrInsertComputed(call.key, () => new Set()).add(call);
  }

  /** Notes that the commit of a call has come, or that the call has ended. */
  release(call: Call): void {
    if (!this.#blocked.delete(call)) return;
    const queue = this.#queues.get(call.key) ?? new Set();
    for (const next of queue) {
      if (this.#blocked.has(next)) break;
      queue.delete(next);
      if (queue.size === 0) this.#queues.delete(call.key);
      next.isHeld = false;
      this.#send(next);
    }
  }
}
