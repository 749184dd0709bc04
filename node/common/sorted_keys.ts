/** The keys of a map in order, for range queries whose cost does not grow with the size of the map. */

/** Maximum number of keys of a chunk. */
const MAX_CHUNK = 1_024;

/** Divides the sorted keys: returns true for all keys before some point, and false for all others. */
export type IsBefore = (key: string) => boolean;

/**
 * An index of the keys of a map. It sorts them at the first query, and applies changes at the next one, so a
 * map that nobody queries pays nothing.
 */
export class SortedKeys {
  readonly #map: ReadonlyMap<string, unknown>;
  readonly #compare: (a: string, b: string) => number;
  /** The keys as of the last query, in chunks so that a new key moves few others; `null` if unsorted. */
  #chunks: string[][] | null = null;
  /** Keys that were added or deleted since then. */
  #changed: string[] = [];

  constructor(
    map: ReadonlyMap<string, unknown>,
    compare: (a: string, b: string) => number,
  ) {
    this.#map = map;
    this.#compare = compare;
  }

  /** Records that a key was added to the map, or deleted from it. */
  changed(key: string): void {
    if (this.#chunks === null) return;
    // From here on, sorting all keys again is cheaper.
    if (this.#changed.push(key) <= this.#map.size / 2) return;
    this.#chunks = null;
    this.#changed = [];
  }

  /** Iterates forwards from the first key that is not before a point. The map must not change meanwhile. */
  *from(isBefore: IsBefore): Generator<string> {
    const chunks = this.#sorted();
    let { chunk, at } = positionIn(chunks, isBefore);
    for (; chunk < chunks.length; chunk++, at = 0) {
      const keys = chunks[chunk] ?? [];
      for (; at < keys.length; at++) yield keys[at] ?? "";
    }
  }

  /** Iterates backwards from the last key before a point. The map must not change meanwhile. */
  *before(isBefore: IsBefore): Generator<string> {
    const chunks = this.#sorted();
    let { chunk, at } = positionIn(chunks, isBefore);
    for (; chunk >= 0; at = chunks[--chunk]?.length ?? 0) {
      const keys = chunks[chunk] ?? [];
      while (at > 0) yield keys[--at] ?? "";
    }
  }

  #sorted(): readonly string[][] {
    if (this.#chunks !== null) {
      for (const key of this.#changed.splice(0)) this.#place(this.#chunks, key);
      return this.#chunks;
    }
    const keys = [...this.#map.keys()].sort(this.#compare);
    this.#chunks = [];
    for (let i = 0; i < keys.length; i += MAX_CHUNK / 2) {
      this.#chunks.push(keys.slice(i, i + MAX_CHUNK / 2));
    }
    return this.#chunks;
  }

  /** Adds a key to its chunk, or removes it if the map no longer has it. */
  #place(chunks: string[][], key: string): void {
    const { chunk, at } = positionIn(
      chunks,
      (other) => this.#compare(other, key) <= 0,
    );
    const keys = chunks[chunk] ?? [];
    const isThere = keys[at - 1] === key;
    if (isThere === this.#map.has(key)) return;
    if (isThere) keys.splice(at - 1, 1);
    else keys.splice(at, 0, key);
    chunks[chunk] = keys;
    if (keys.length === 0) chunks.splice(chunk, 1);
    if (keys.length > MAX_CHUNK) {
      chunks.splice(chunk + 1, 0, keys.splice(MAX_CHUNK / 2));
    }
  }
}

/** Returns the position after the last key before a point. It may be the end of a chunk. */
function positionIn(
  chunks: readonly string[][],
  isBefore: IsBefore,
): { readonly chunk: number; readonly at: number } {
  const next = lengthWhile(
    chunks.length,
    (i) => isBefore(chunks[i]?.[0] ?? ""),
  );
  const chunk = Math.max(0, next - 1);
  const keys = chunks[chunk] ?? [];
  return {
    chunk,
    at: lengthWhile(keys.length, (i) => isBefore(keys[i] ?? "")),
  };
}

/** Returns the number of leading positions for which a condition holds, by binary search. */
export function lengthWhile(
  length: number,
  holds: (i: number) => boolean,
): number {
  let low = 0;
  for (let high = length; low < high;) {
    const middle = (low + high) >>> 1;
    if (holds(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
