/**
 * The last call of each publisher, by which a topic answers a retry without appending again. A publisher has one
 * call under way, and numbers them. Most calls append one batch, whose row in the tail also names the call. So they
 * write one row, where the stored result of an ordinary method would add two changes.
 */
import type { Appended, CallName, PartName } from "../messages.ts";
import type { TailBatch } from "./log.ts";
import { type HeadStore, PUBLISHER } from "./rows.ts";

/** Publishers are forgotten beyond the first number if they were silent for a day, and beyond the second anyway. */
const KEPT = 1_000;
const MAX_PUBLISHERS = 10_000;
const DAY = 86_400_000;

interface LastCall {
  readonly call: number;
  readonly time: number;
  readonly results: readonly Appended[];
}

/** The last calls of the publishers of a topic. */
export class LastCalls {
  readonly #store: HeadStore;
  readonly #all: Map<string, LastCall>;
  /** The publishers whose last call only the tail names, each with the position of that batch. */
  readonly #inTail = new Map<string, number>();

  constructor(store: HeadStore, tail: readonly TailBatch[]) {
    this.#store = store;
    this.#all = new Map(
      store.entries<LastCall>(PUBLISHER).map((
        [row, last],
      ) => [row.slice(PUBLISHER.length), last]),
    );
    for (const [batch, name] of tail) {
      if (name && !this.resultsOf(name)) {
        this.appended(name, batch.first, batch.time);
      }
    }
  }

  /** Returns the results of a call that was made before. Nobody waits for those of one that a later call has followed. */
  resultsOf([publisher, call]: CallName): readonly Appended[] | undefined {
    const last = this.#all.get(publisher);
    return last && last.call >= call ? last.results : undefined;
  }

  /** Returns true if the last call of a publisher has appended a part. */
  hasAppended([publisher, call, index]: PartName): boolean {
    const last = this.#all.get(publisher);
    const result = last?.call === call ? last.results[index] : undefined;
    return result !== undefined && typeof result !== "string";
  }

  /** Notes a call that the row of the batch at a position names. */
  appended([publisher, call]: CallName, first: number, time: number): void {
    this.#all.set(publisher, { call, time, results: [first] });
    this.#inTail.set(publisher, first);
  }

  /** Stores the results of any other call. */
  store(
    [publisher, call]: CallName,
    results: readonly Appended[],
    time: number,
  ): void {
    const last = { call, time, results };
    this.#all.set(publisher, last);
    this.#inTail.delete(publisher);
    this.#store.set(PUBLISHER + publisher, last);
    if (this.#all.size > KEPT) this.#forgetOldest(time);
  }

  /** Stores the calls of the batches before a position, as these leave the tail. */
  seal(end: number): void {
    for (const [publisher, first] of this.#inTail) {
      const last = first < end && this.#all.get(publisher);
      if (last) this.store([publisher, last.call], last.results, last.time);
    }
  }

  #forgetOldest(now: number): void {
    const [publisher, { time }] = this.#all.entries()
      .reduce((a, b) => b[1].time < a[1].time ? b : a);
    if (this.#all.size <= MAX_PUBLISHERS && time > now - DAY) return;
    this.#all.delete(publisher);
    this.#inTail.delete(publisher);
    this.#store.delete(PUBLISHER + publisher);
  }
}
