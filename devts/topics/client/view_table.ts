/** The state of a compacted topic at a cursor. While it loads, it bounds the memory for values that may be replaced. */

/** What an entry counts for besides its key and its data, in bytes. */
const ENTRY = 100;

/** A value, and what it counts for, in bytes. */
export interface Entry<V> {
  readonly value: V;
  readonly size: number;
}

/** The keys and values of a view. */
export class Table<V> {
  readonly entries = new Map<string, Entry<V>>();
  /** The size of all keys, also of those whose value was left out. */
  bytes = 0;
  position = 0;
  /** Generation of the message before the position; `null` before the first page. */
  before: number | null = null;
  /** The end of the topic at the first page. The table is not shown before it is there. */
  firstEnd = Infinity;
  /** The sizes of the values that had no room. */
  readonly #omitted = new Map<string, number>();
  readonly #expected: Map<string, number>;
  /** The size of the entries that are not expected. */
  #unexpected = 0;

  /** `expected` has the sizes at the end of an earlier load. Such values always have room. */
  constructor(expected: Map<string, number> = new Map()) {
    this.#expected = expected;
  }

  /**
   * Sets or deletes the value of a key, whose encoded form has a length in bytes. Once unexpected values take `room`
   * bytes, it keeps only the size. Returns the value before.
   */
  set(
    key: string,
    value: V | undefined,
    length: number,
    room: number,
  ): V | undefined {
    const previous = this.entries.get(key);
    const expected = this.#expected.get(key);
    this.bytes -= previous?.size ?? this.#omitted.get(key) ?? 0;
    if (previous && previous.size !== expected) {
      this.#unexpected -= previous.size;
    }
    this.#omitted.delete(key);
    if (value === undefined) this.entries.delete(key);
    else {
      const size = ENTRY + key.length + length;
      this.bytes += size;
      if (size === expected || this.#unexpected + size <= room) {
        this.entries.set(key, { value, size });
        if (size !== expected) this.#unexpected += size;
      } else {
        this.entries.delete(key);
        this.#omitted.set(key, size);
      }
    }
    return previous?.value;
  }

  /** Ends the load. Returns false if a value is missing. */
  finish(): boolean {
    this.#expected.clear();
    return this.#omitted.size === 0;
  }

  /** Returns the size of each key. */
  sizes(): Map<string, number> {
    const sizes = new Map(this.#omitted);
    for (const [key, { size }] of this.entries) sizes.set(key, size);
    return sizes;
  }
}
