/** Share of the entries that is evicted at once. Finding the oldest one skips all deleted ones before it. */
const BATCH = 1 / 100;

/** A map with a bound, which evicts its least recently set entries. */
export class Lru<V> {
  readonly #entries = new Map<string, V>();
  readonly #max: number;
  readonly #onEvict: (key: string) => void;

  constructor(max: number, onEvict: (key: string) => void) {
    this.#max = max;
    this.#onEvict = onEvict;
  }

  /** The entries, the least recently set one first. */
  get entries(): ReadonlyMap<string, V> {
    return this.#entries;
  }

  set(key: string, value: V): void {
    const entries = this.#entries;
    entries.delete(key);
    entries.set(key, value);
    if (entries.size <= this.#max) return;
    for (const oldest of entries.keys().take(Math.ceil(this.#max * BATCH))) {
      entries.delete(oldest);
      this.#onEvict(oldest);
    }
  }

  delete(key: string): void {
    this.#entries.delete(key);
  }
}
