/** Minimum length of the arrays. */
const SMALL = 16;
/** Maximum distance by which `add` moves a late number to its place, instead of sorting later. */
const NEAR = 64;
/** Maximum number of pairs that one call of `sweep` visits, so that it ends soon. */
const SWEPT_AT_ONCE = 1_024;
/** The base of the digits in a radix sort. */
const RADIX = 2_048;

/**
 * Slots in the order of their sequence numbers or times, in packed arrays. When a slot gets
 * another number, the former pair stays and is counted as stale. Once more than half are stale,
 * the owner calls `sweep` with each change, until that has visited all pairs.
 *
 * While a sweep runs, the arrays have a gap between the pairs that it has kept and the others.
 */
export class SeqIndex {
  /** Number of pairs. */
  length = 0;
  /** Number of stale pairs. */
  stale = 0;
  #numbers: Float64Array = new Float64Array(SMALL);
  #slots: Uint32Array = new Uint32Array(SMALL);
  #isSorted = true;
  /** Start and length of the gap. */
  #gapAt = 0;
  #gap = 0;
  #isSweeping = false;
  /** Number of stale pairs when the sweep began. */
  #staleBefore = 0;

  /** Returns the number of a pair, by an index from `after` on. */
  number(index: number): number {
    return this.#numbers[index < this.#gapAt ? index : index + this.#gap] ?? 0;
  }

  /** Returns the slot of a pair, by an index from `after` on. */
  slot(index: number): number {
    return this.#slots[index < this.#gapAt ? index : index + this.#gap] ?? 0;
  }

  /** Number of pairs that are not stale. */
  get live(): number {
    return this.length - this.stale;
  }

  /** Adds a pair, which is fastest if its number is the highest. */
  add(number: number, slot: number): void {
    const { length } = this;
    if (length + this.#gap === this.#numbers.length) {
      if (this.#gap > 0) this.#closeGap();
      else this.#resize(length * 3 / 2);
    }
    let at = length;
    if (at > 0 && number < this.number(at - 1) && this.#isSorted) {
      if (at < NEAR || number >= this.number(at - NEAR)) {
        at = this.after(number);
      } else this.#isSorted = false;
    }
    if (at < this.#gapAt) this.#closeGap();
    const place = at + this.#gap;
    if (at < length) {
      this.#numbers.copyWithin(place + 1, place, length + this.#gap);
      this.#slots.copyWithin(place + 1, place, length + this.#gap);
    }
    this.#numbers[place] = number;
    this.#slots[place] = slot;
    this.length++;
  }

  /** Sorts the pairs, and returns the index of the first one with a higher number. */
  after(number: number): number {
    if (!this.#isSorted) this.#sort();
    let low = 0;
    let high = this.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.number(middle) > number) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  /** `true` if `sweep` is to be called: more than half of the pairs are stale, or it has begun. */
  get wasteful(): boolean {
    return this.#isSweeping ||
      this.stale > SMALL && this.stale * 2 > this.length;
  }

  /** Removes some of the stale pairs, and frees memory once it has visited all pairs. */
  sweep(isLive: (number: number, slot: number) => boolean): void {
    if (!this.#isSweeping) {
      this.#isSweeping = true;
      this.#staleBefore = this.stale;
    }
    const [numbers, slots] = [this.#numbers, this.#slots];
    const end = this.length + this.#gap;
    let from = this.#gapAt + this.#gap;
    let to = this.#gapAt;
    for (
      const stop = Math.min(end, from + SWEPT_AT_ONCE);
      from < stop;
      from++
    ) {
      const number = numbers[from] ?? 0;
      const slot = slots[from] ?? 0;
      if (!isLive(number, slot)) continue;
      numbers[to] = number;
      slots[to++] = slot;
    }
    this.#gapAt = to;
    this.#gap = from - to;
    this.length = end - this.#gap;
    if (from < end) return;
    this.#gapAt = this.#gap = 0;
    this.#isSweeping = false;
    // Pairs that became stale since may still be here.
    this.stale = Math.max(0, this.stale - this.#staleBefore);
    if (to * 3 < this.#numbers.length) this.#resize(to * 3 / 2);
  }

  /** Removes the first pairs. */
  shift(count: number): void {
    if (count === 0) return;
    if (count > this.#gapAt) this.#closeGap();
    const end = this.#gap > 0 ? this.#gapAt : this.length;
    this.#numbers.copyWithin(0, count, end);
    this.#slots.copyWithin(0, count, end);
    this.length -= count;
    this.#gapAt = Math.max(0, this.#gapAt - count);
    if (this.#gap > 0) this.#gap += count;
  }

  /** Moves the pairs after the gap to those before it. A later sweep begins again. */
  #closeGap(): void {
    const [at, gap, end] = [this.#gapAt, this.#gap, this.length + this.#gap];
    if (gap > 0) {
      this.#numbers.copyWithin(at, at + gap, end);
      this.#slots.copyWithin(at, at + gap, end);
    }
    this.#gapAt = this.#gap = 0;
    this.#isSweeping = false;
  }

  /** Sorts by digits, the lowest first (Knuth, algorithm 5.2.5R). A million pairs take 30 ms. */
  #sort(): void {
    this.#closeGap();
    this.#isSorted = true;
    const { length } = this;
    let lowest = Infinity;
    let highest = -Infinity;
    for (let i = 0; i < length; i++) {
      lowest = Math.min(lowest, this.number(i));
      highest = Math.max(highest, this.number(i));
    }
    let numbers: Float64Array = new Float64Array(this.#numbers.length);
    let slots: Uint32Array = new Uint32Array(this.#slots.length);
    for (let unit = 1; unit <= highest - lowest; unit *= RADIX) {
      const places = this.#places(lowest, unit);
      for (let i = 0; i < length; i++) {
        const number = this.number(i);
        const digit = digitOf(number - lowest, unit);
        const at = places[digit] ?? 0;
        places[digit] = at + 1;
        numbers[at] = number;
        slots[at] = this.slot(i);
      }
      [this.#numbers, numbers] = [numbers, this.#numbers];
      [this.#slots, slots] = [slots, this.#slots];
    }
  }

  /** Returns the first index for each value of a digit. */
  #places(lowest: number, unit: number): Uint32Array {
    const places = new Uint32Array(RADIX + 1);
    for (let i = 0; i < this.length; i++) {
      const after = digitOf(this.number(i) - lowest, unit) + 1;
      places[after] = (places[after] ?? 0) + 1;
    }
    for (let digit = 1; digit < RADIX; digit++) {
      places[digit] = (places[digit] ?? 0) + (places[digit - 1] ?? 0);
    }
    return places;
  }

  #resize(size: number): void {
    const length = Math.max(SMALL, Math.ceil(size));
    const numbers = new Float64Array(length);
    const slots = new Uint32Array(length);
    numbers.set(this.#numbers.subarray(0, Math.min(length, this.length)));
    slots.set(this.#slots.subarray(0, Math.min(length, this.length)));
    this.#numbers = numbers;
    this.#slots = slots;
  }
}

function digitOf(number: number, unit: number): number {
  return Math.floor(number / unit) % RADIX;
}
