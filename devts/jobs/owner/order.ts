/**
 * Items that are taken from the front: ready jobs by priority, delayed ones by time, and so on. In a long queue,
 * memory holds only some items of an order. The others are cold, and its horizon tells where they may begin.
 */
import TinyQueue from "tinyqueue";
import type { Entry } from "./entry.ts";

/** A position in an order. A lower rank comes first, and within a rank a lower number. */
export type Position = readonly [rank: number, number: number];

/** Defines an order. */
export interface Sorting<T> {
  rankOf(item: T): number;
  /** Compares by rank and number. It is spelled out, as the heaps call it most. */
  compare(a: T, b: T): number;
  /** Returns false once an item has left the order. It never comes back. */
  has(item: T): boolean;
}

/** The order in which ready jobs start: by priority, then by age. */
export const BY_TURN: Sorting<Entry> = {
  rankOf: ({ priority }) => 0 - priority,
  compare: (a, b) => b.priority - a.priority || a.number - b.number,
  has: ({ status }) => status === "ready",
};

/** The order in which delayed jobs become ready. */
export const BY_DUE: Sorting<Entry> = {
  rankOf: ({ due }) => due,
  compare: (a, b) => a.due - b.due || a.number - b.number,
  has: ({ status }) => status === "delayed",
};

/** Maximum number of items that have left an order and stay in its heap, beyond the number of the others. */
const SPARE = 64;

/** The border between the front of an order, which is in memory, and the part that may be cold. */
export class Horizon {
  /** Number of items that are not in memory. */
  cold = 0;
  /** All items up to this position are in memory. `null` if that is known of none. */
  through: Position | null = null;
  /** Number of items that the last read has asked for. */
  lastRead = 0;

  /** Returns true if no cold item comes before a position. */
  covers(rank: number, number: number): boolean {
    const { through } = this;
    return this.cold === 0 ||
      through !== null && (rank - through[0] || number - through[1]) <= 0;
  }

  /** Notes that the item at a position leaves memory. */
  evict(rank: number, number: number): void {
    if (this.covers(rank, number)) {
      this.through = [rank, number - 1];
      this.lastRead = 0;
    }
    this.cold++;
  }
}

/** The items of an order that are in memory, as a heap. */
export class Order<T extends { readonly number: number }> {
  readonly horizon = new Horizon();
  /** Number of items in memory. */
  length = 0;
  readonly #sorting: Sorting<T>;
  #heap: TinyQueue<T>;
  /** Number of items that may leave before {@linkcode hasLead} weighs the others again. */
  #untilWeighing = 0;

  constructor(sorting: Sorting<T>) {
    this.#sorting = sorting;
    this.#heap = new TinyQueue<T>([], sorting.compare);
  }

  /** Number of all items. */
  get total(): number {
    return this.length + this.horizon.cold;
  }

  /** The first item; `undefined` if there is none, or if a cold one may come before it. */
  get first(): T | undefined {
    const sorting = this.#sorting;
    let item = this.#heap.peek();
    for (; item && !sorting.has(item); item = this.#heap.peek()) {
      this.#heap.pop();
    }
    const isKnown = item &&
      this.horizon.covers(sorting.rankOf(item), item.number);
    return isKnown ? item : undefined;
  }

  /** `true` if the first item is unknown until a read. */
  get needsRead(): boolean {
    return this.horizon.cold > 0 && this.first === undefined;
  }

  /**
   * Returns true if the items before the horizon reach a weight. As each step of a queue asks, that answer holds until
   * a sixteenth of them have left.
   */
  hasLead(weight: number, weightOf: (item: T) => number): boolean {
    if (this.#untilWeighing > 0) return true;
    const { has, rankOf } = this.#sorting;
    let count = 0;
    for (const item of this.#heap.data) {
      if (!has(item) || !this.horizon.covers(rankOf(item), item.number)) {
        continue;
      }
      count++;
      if ((weight -= weightOf(item)) > 0) continue;
      this.#untilWeighing = count >> 4;
      return true;
    }
    return false;
  }

  /** Adds a new item. */
  add(item: T): void {
    if (this.#heap.length > 2 * this.length + SPARE) {
      const { has, compare } = this.#sorting;
      this.#heap = new TinyQueue(this.#heap.data.filter(has), compare);
    }
    this.#heap.push(item);
    this.length++;
  }

  /** Adds an item that was cold. */
  admit(item: T): void {
    this.horizon.cold--;
    this.add(item);
  }

  /** Stops counting an item for which {@linkcode Sorting.has} has turned false. */
  forget(): void {
    this.length--;
    this.#untilWeighing--;
  }

  /** Stops counting an item that becomes cold, and moves the horizon before it. */
  evict(item: T): void {
    this.horizon.evict(this.#sorting.rankOf(item), item.number);
    this.forget();
  }

  /** Removes the item that {@linkcode first} has just returned. It may be added again. */
  shift(): void {
    this.#heap.pop();
    this.length--;
    this.#untilWeighing--;
  }
}
