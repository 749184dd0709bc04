/** The steps of a run that wait: for a time, for a message, or for their next attempt. A `call` waits for its timeout. */
import TinyQueue from "tinyqueue";
import { type Call, isChild, isDo } from "./calls.ts";
import type { Offer, Readers } from "./readers.ts";
import type { Wait } from "./wait_queue.ts";

/** The end of a wait. */
export interface Wakeup {
  readonly call: Call;
  /** The message that has ended it. */
  readonly message?: Offer;
}

export class Waits {
  readonly #readers: Readers;
  /** All waits and some that are over, by their time. `n` orders those with the same time. */
  readonly #heap = new TinyQueue<Wait & { due: number; n: number }>(
    [],
    (a, b) => a.due === b.due ? a.n - b.n : a.due - b.due,
  );
  #count = 0;

  constructor(readers: Readers) {
    this.#readers = readers;
  }

  /** The earliest time at which a wait ends, in ms since 1970. */
  get next(): number {
    while (this.#heap.peek()?.isOver) this.#heap.pop();
    return this.#heap.peek()?.due ?? Infinity;
  }

  /** Adds a wait. */
  add(call: Call, due: number): void {
    const wait = { call, due, n: this.#count++, isOver: false };
    this.#heap.push(wait);
    if (call.request.kind === "waitFor") this.#readers.add(wait);
  }

  /** Lets no present wait take a message any more, as the function would never see it. */
  refuseMessages(): void {
    this.#readers.clear();
  }

  /** Removes all waits. */
  clear(): void {
    while (this.#heap.length > 0) this.#heap.pop();
    this.#readers.clear();
  }

  /**
   * Removes the next waits that are over, and returns them in the order of their ends. So after downtime, a race has
   * the winner that it would have had. The function sees all ends before the next message is handed out, and so can
   * ask again. The caller deletes that message before the next call.
   */
  take(now: number): Wakeup[] {
    const wakeups: Wakeup[] = [];
    const message = this.#readers.next();
    // The clock of an earlier owner may have been ahead.
    const arrival = message ? Math.min(message.at, now) : Infinity;
    while (this.next <= now && this.next < arrival) {
      const wait = this.#heap.pop();
      if (!wait) break;
      wait.isOver = true;
      wakeups.push({ call: wait.call });
    }
    if (message && wakeups.every(({ call }) => isDo(call) || isChild(call))) {
      this.#readers.take(message);
      wakeups.push({ call: message.reader.call, message });
    }
    return wakeups;
  }
}
