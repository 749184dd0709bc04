/**
 * The times at which entries expire. A store has them once it holds an entry with one.
 *
 * An expired entry is deleted by an ordinary write, but with a timestamp right after that of
 * the expired one. So every later write to the key wins over it, also a renewal that the
 * deleting node has not received yet.
 */
import { grown } from "../wire/columns.ts";

/** Number of slots at first. */
const FIRST_SIZE = 16;
/** Maximum number of entries that one call of `advance` moves, so that it ends soon. */
const MAX_MOVED = 16_384;

/** The expiry times of the entries of a store, by slot. */
export class Expiries {
  /** Slots of entries that have expired, but are not deleted yet. */
  readonly due = new Set<number>();
  /**
   * The time of each slot in ms since 1970; 0 if it never expires. For a tombstone of an expired
   * entry, the negative time from which its age counts.
   */
  #times: Float64Array = new Float64Array(FIRST_SIZE);
  /** The slots that are not in `due`: a binary heap, in which none expires before its parent. */
  #heap: Uint32Array = new Uint32Array(FIRST_SIZE);
  #size = 0;
  /** The index of each slot in the heap, plus 1; 0 if it is not there. */
  #places: Uint32Array = new Uint32Array(FIRST_SIZE);

  /** Returns the time at which the entry at a slot expires, in ms since 1970, or 0. */
  at(slot: number): number {
    return Math.max(0, this.#times[slot] ?? 0);
  }

  /** Returns the time from which the age of a tombstone counts; 0 if the entry did not expire. */
  agesFrom(slot: number): number {
    return Math.max(0, -(this.#times[slot] ?? 0));
  }

  /** Sets the time from which the age of a tombstone counts. Call it after `set(slot, 0)`. */
  setAgesFrom(slot: number, time: number): void {
    this.#times[slot] = -time;
  }

  /** Sets the time at which the entry at a slot expires, or 0. */
  set(slot: number, time: number): void {
    const before = this.#times[slot] ?? 0;
    if (before === time) return;
    if (slot >= this.#times.length) {
      const length = Math.max(slot + 1, Math.ceil(this.#times.length * 3 / 2));
      this.#times = grown(this.#times, new Float64Array(length));
      this.#places = grown(this.#places, new Uint32Array(length));
    }
    if (before > 0 && !this.due.delete(slot)) this.#remove(slot);
    this.#times[slot] = time;
    if (time > 0) this.#add(slot);
  }

  /** Moves entries that have expired by a time to `due`, at most 16,384 for each call. */
  advance(now: number): void {
    for (let moved = 0; moved < MAX_MOVED && this.#size > 0; moved++) {
      const slot = this.#heap[0] ?? 0;
      if (this.at(slot) > now) return;
      this.#remove(slot);
      this.due.add(slot);
    }
  }

  #add(slot: number): void {
    if (this.#size === this.#heap.length) {
      const length = Math.ceil(this.#size * 3 / 2);
      this.#heap = grown(this.#heap, new Uint32Array(length));
    }
    this.#moveUp(slot, this.#size++);
  }

  /** Fills the place of a slot with the last one. */
  #remove(slot: number): void {
    const place = (this.#places[slot] ?? 0) - 1;
    if (place < 0) return;
    this.#places[slot] = 0;
    const last = this.#heap[--this.#size] ?? 0;
    if (last === slot) return;
    const isEarlier = this.at(last) < this.at(slot);
    if (isEarlier) this.#moveUp(last, place);
    else this.#moveDown(last, place);
  }

  /** Moves later ancestors down, and puts a slot at the place that gets free. */
  #moveUp(slot: number, from: number): void {
    const time = this.at(slot);
    let place = from;
    while (place > 0) {
      const parent = (place - 1) >>> 1;
      const other = this.#heap[parent] ?? 0;
      if (this.at(other) <= time) break;
      this.#put(other, place);
      place = parent;
    }
    this.#put(slot, place);
  }

  /** Moves earlier descendants up, and puts a slot at the place that gets free. */
  #moveDown(slot: number, from: number): void {
    const time = this.at(slot);
    let place = from;
    for (;;) {
      let child = 2 * place + 1;
      if (child >= this.#size) break;
      const isSecond = child + 1 < this.#size &&
        this.#timeOf(child + 1) < this.#timeOf(child);
      if (isSecond) child++;
      if (this.#timeOf(child) >= time) break;
      this.#put(this.#heap[child] ?? 0, place);
      place = child;
    }
    this.#put(slot, place);
  }

  #timeOf(place: number): number {
    return this.at(this.#heap[place] ?? 0);
  }

  #put(slot: number, place: number): void {
    this.#heap[place] = slot;
    this.#places[slot] = place + 1;
  }
}
