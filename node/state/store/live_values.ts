/**
 * The values of a store by key, in the order of their insertion.
 *
 * At first, they are in a `Map`, which is fastest. But when a `Map` grows to a million values, it
 * blocks the event loop for 0.1 s. So above 65,536 slots, the values move to an array by slot, and
 * reads find the slot of a key in the table of the store.
 */
import { grown } from "../wire/columns.ts";
import { fromMapKey, toMapKey } from "./key_map.ts";
import { SeqIndex } from "./seq_index.ts";
import type { SlotTable } from "./slot_table.ts";

/** Default number of slots above which the values move to the array. That takes about 10 ms. */
const MAX_FEW = 65_536;

/** The values of a store by key and by slot. */
export class LiveValues implements ReadonlyMap<string, unknown> {
  readonly #table: SlotTable;
  readonly #keys: readonly (string | undefined)[];
  readonly #maxFew: number;
  /** The values until they move to the array; then `null` permanently. */
  #few: Map<string, unknown> | null = new Map();
  /** The values by slot, after that. */
  readonly #many: unknown[] = [];
  #size = 0;
  /** The slots of the array in the order of their insertions, which are numbered. */
  readonly #order = new SeqIndex();
  /** The lowest 32 bits of these numbers by slot; 0 if a slot has no value. */
  #numbers: Uint32Array = new Uint32Array(0);
  #lastNumber = 0;
  /** Number of values that were moved out of the `Map`. */
  #moved = 0;
  /** The `Map`, while the program may read it without further checks. */
  direct: ReadonlyMap<string, unknown> | null = null;

  /**
   * @param table Finds the slot of each key.
   * @param keys The key of each slot.
   * @param maxFew Number of slots above which the values move to the array.
   */
  constructor(
    table: SlotTable,
    keys: readonly (string | undefined)[],
    maxFew = MAX_FEW,
  ) {
    this.#table = table;
    this.#keys = keys;
    this.#maxFew = maxFew;
  }

  get size(): number {
    return this.#few === null ? this.#size : this.#few.size;
  }

  get(key: string): unknown {
    if (this.#few !== null) return this.#few.get(toMapKey(key));
    const slot = this.#find(key);
    return slot < 0 ? undefined : this.#many[slot];
  }

  has(key: string): boolean {
    if (this.#few !== null) return this.#few.has(toMapKey(key));
    return this.#numberAt(this.#find(key)) > 0;
  }

  /** Sets `direct`, unless the values are in the array. */
  allowDirect(): void {
    this.direct = this.#few;
  }

  /** Returns the value at a slot. */
  at(slot: number): unknown {
    return this.#few === null
      ? this.#many[slot]
      : this.#few.get(toMapKey(this.#keys[slot] ?? ""));
  }

  /** Sets the value of a key, which has a slot. */
  set(key: string, slot: number, value: unknown): void {
    if (this.#few === null) {
      this.#setMany(slot, value);
      return;
    }
    this.#few.set(toMapKey(key), value);
    if (slot >= this.#maxFew) this.#move(this.#few);
  }

  /** Removes the value of a key, which still has a slot. */
  delete(key: string, slot: number): void {
    if (this.#few !== null) {
      this.#few.delete(toMapKey(key));
      return;
    }
    if (this.#numberAt(slot) === 0) return;
    this.#many[slot] = undefined;
    this.#numbers[slot] = 0;
    this.#size--;
    const order = this.#order;
    order.stale++;
    if (order.wasteful) order.sweep((number, one) => this.#isAt(number, one));
  }

  // As with a `Map`, an iteration sees changes of entries that it has not reached yet.

  *keys(): Generator<string, undefined> {
    const few = this.#few;
    for (const key of few?.keys() ?? []) {
      if (this.#few !== null || this.#isMoved(key)) yield fromMapKey(key);
    }
    if (this.#few !== null) return;
    for (const slot of this.#slots(few === null ? 0 : this.#moved)) {
      yield this.#keys[slot] ?? "";
    }
  }

  *entries(): Generator<[string, unknown], undefined> {
    const few = this.#few;
    for (const [mapKey, value] of few ?? []) {
      const key = fromMapKey(mapKey);
      if (this.#few !== null) yield [key, value];
      else if (this.#isMoved(mapKey)) yield [key, this.get(key)];
    }
    if (this.#few !== null) return;
    for (const slot of this.#slots(few === null ? 0 : this.#moved)) {
      yield [this.#keys[slot] ?? "", this.#many[slot]];
    }
  }

  *values(): Generator<unknown, undefined> {
    for (const [, value] of this.entries()) yield value;
  }

  [Symbol.iterator](): Generator<[string, unknown], undefined> {
    return this.entries();
  }

  forEach(
    callback: (value: unknown, key: string, map: this) => void,
  ): void {
    for (const [key, value] of this.entries()) callback(value, key, this);
  }

  /** Iterates over the slots of the array that were inserted after a number. */
  *#slots(after: number): Generator<number, undefined> {
    const order = this.#order;
    let last = after;
    for (let next = order.after(last);; next++) {
      // A sweep may have removed pairs before this one.
      const isSwept = next > 0 &&
        (next > order.length || order.number(next - 1) !== last);
      if (isSwept) next = order.after(last);
      if (next >= order.length) return;
      last = order.number(next);
      const slot = order.slot(next);
      if (this.#isAt(last, slot)) yield slot;
    }
  }

  /** Returns true if a value was moved out of the `Map`, and not deleted since. */
  #isMoved(mapKey: string): boolean {
    const number = this.#numberAt(this.#find(fromMapKey(mapKey)));
    return number > 0 && number <= this.#moved;
  }

  #find(key: string): number {
    return this.#table.find(this.#table.hash(key), key, this.#keys);
  }

  #numberAt(slot: number): number {
    return slot < 0 ? 0 : this.#numbers[slot] ?? 0;
  }

  /** Returns true if a slot still has the value of the insertion with a number. */
  #isAt(number: number, slot: number): boolean {
    return this.#numbers[slot] === number >>> 0;
  }

  #move(few: ReadonlyMap<string, unknown>): void {
    this.#few = this.direct = null;
    for (const [key, value] of few) {
      this.#setMany(this.#find(fromMapKey(key)), value);
    }
    this.#moved = this.#lastNumber;
  }

  #setMany(slot: number, value: unknown): void {
    // An array without holes is faster.
    while (this.#many.length <= slot) this.#many.push(undefined);
    this.#many[slot] = value;
    if (this.#numberAt(slot) > 0) return;
    if (slot >= this.#numbers.length) {
      const length = Math.ceil((slot + 1) * 3 / 2);
      this.#numbers = grown(this.#numbers, new Uint32Array(length));
    }
    this.#size++;
    this.#lastNumber++;
    // 0 stands for no value.
    if (this.#lastNumber >>> 0 === 0) this.#lastNumber++;
    this.#numbers[slot] = this.#lastNumber;
    this.#order.add(this.#lastNumber, slot);
  }
}
