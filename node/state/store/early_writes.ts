/**
 * Withholds what belongs to early writes. A write is early if it has arrived before earlier writes
 * of the same run, as transfers may bring them in any order. Watchers and readers therefore get the
 * writes of each run without gaps, and remember their position in it as a single number.
 */
import type { Entries } from "./entries.ts";
import type { Replica } from "./replicas.ts";

/** Withheld items of one replica, and its contiguous sequence number when they were added. */
interface Withheld<T> {
  readonly contiguousSeq: number;
  readonly items: T[];
}

/** Withholds items, such as keys or slots, until their writes are no longer early. */
export class EarlyWrites<T> {
  readonly #entries: Entries;
  readonly #withheld = new Map<Replica, Withheld<T>>();

  constructor(entries: Entries) {
    this.#entries = entries;
  }

  /**
   * Withholds an item if the write at a slot is early, or if earlier items of its replica wait for
   * `release`. Returns false if neither is the case.
   */
  hold(slot: number, item: T): boolean {
    const entries = this.#entries;
    const replica = entries.replicas.at(entries.originAt(slot));
    if (!replica) return false;
    const { contiguousSeq } = replica;
    const withheld = this.#withheld.get(replica);
    const isEarly = entries.seqAt(slot) > contiguousSeq;
    const isReleased = withheld && withheld.contiguousSeq !== contiguousSeq;
    if (!isEarly && !isReleased) return false;
    if (withheld) withheld.items.push(item);
    else this.#withheld.set(replica, { contiguousSeq, items: [item] });
    return true;
  }

  /** Removes and returns the items of replicas whose earlier writes have arrived since. */
  release(): T[] {
    const released: T[][] = [];
    for (const [replica, { contiguousSeq, items }] of this.#withheld) {
      if (replica.contiguousSeq === contiguousSeq) continue;
      this.#withheld.delete(replica);
      released.push(items);
    }
    // Unlike `flat`, this copies a million items in a few milliseconds.
    return new Array<T>().concat(...released);
  }
}
