/** Initial number of slots. */
const MIN_SLOTS = 128;

/**
 * Values by id, for ids of 32 bits that this map assigns in ascending order.
 *
 * A `Map` would replace its table again and again while entries come and go, and V8 links
 * each old table to the next one. After a full garbage collection, such a chain keeps all
 * later entries in memory until the next one. With 64 open requests, that took a third more
 * processor time.
 */
export class IdMap<V> {
  /** The value of an id is in the slot with the number of its lower bits. */
  #values: (V | undefined)[] = emptySlots(MIN_SLOTS);
  #ids = new Uint32Array(MIN_SLOTS);
  #lastId: number;
  #size = 0;

  /** Creates an empty map whose first id follows `lastId`. */
  constructor(lastId = 0) {
    this.#lastId = lastId;
  }

  /** Number of entries. */
  get size(): number {
    return this.#size;
  }

  /** Returns the next id whose slot is free. */
  nextId(): number {
    if (2 * this.#size >= this.#ids.length) this.#grow();
    const mask = this.#ids.length - 1;
    do this.#lastId = (this.#lastId + 1) >>> 0; while (
      this.#values[this.#lastId & mask] !== undefined
    );
    return this.#lastId;
  }

  /** Sets the value of an id that `nextId` has just returned. */
  set(id: number, value: V): void {
    const slot = id & (this.#ids.length - 1);
    this.#values[slot] = value;
    this.#ids[slot] = id;
    this.#size++;
  }

  /** Returns the value of an id, or `undefined`. */
  get(id: number): V | undefined {
    const slot = id & (this.#ids.length - 1);
    return this.#ids[slot] === id ? this.#values[slot] : undefined;
  }

  /** Removes an entry. Returns false if there is none. */
  delete(id: number): boolean {
    if (this.get(id) === undefined) return false;
    this.#values[id & (this.#ids.length - 1)] = undefined;
    this.#size--;
    if (this.#size === 0 && this.#ids.length > MIN_SLOTS) this.clear();
    return true;
  }

  /** Removes all entries. */
  clear(): void {
    this.#values = emptySlots(MIN_SLOTS);
    this.#ids = new Uint32Array(MIN_SLOTS);
    this.#size = 0;
  }

  /** Returns all values, as a rule the oldest one first. */
  values(): readonly V[] {
    const values: V[] = [];
    const { length } = this.#ids;
    for (let i = 1; i <= length; i++) {
      const value = this.#values[(this.#lastId + i) & (length - 1)];
      if (value !== undefined) values.push(value);
    }
    return values;
  }

  /** Returns all entries, as a rule the oldest one first. */
  entries(): readonly (readonly [id: number, value: V])[] {
    const entries: [number, V][] = [];
    const { length } = this.#ids;
    for (let i = 1; i <= length; i++) {
      const slot = (this.#lastId + i) & (length - 1);
      const value = this.#values[slot];
      if (value !== undefined) entries.push([this.#ids[slot] ?? 0, value]);
    }
    return entries;
  }

  /** Doubles the number of slots. Ids that had different slots still have. */
  #grow(): void {
    const entries = this.entries();
    const length = 2 * this.#ids.length;
    this.#values = emptySlots(length);
    this.#ids = new Uint32Array(length);
    this.#size = 0;
    for (const [id, value] of entries) this.set(id, value);
  }
}

function emptySlots<V>(length: number): (V | undefined)[] {
  return new Array<V | undefined>(length).fill(undefined);
}
