/**
 * The keys of a map in ascending order, by their UTF-16 code units. They are in blocks of
 * limited length, so that adding or removing one moves few others.
 */

/** Maximum number of keys in a block. */
const MAX_BLOCK = 512;

/** The position of a key. */
interface Position {
  readonly block: number;
  readonly index: number;
}

/** A sorted set of keys. */
export class KeyOrder {
  /** Number of keys. */
  size = 0;
  /** None of them is empty. */
  readonly #blocks: string[][] = [];
  /** Number of added and removed keys, by which iterations notice changes. */
  #changes = 0;

  constructor(keys: Iterable<string> = []) {
    const all = [...keys].sort();
    this.size = all.length;
    const size = MAX_BLOCK / 2;
    for (let i = 0; i < all.length; i += size) {
      this.#blocks.push(all.slice(i, i + size));
    }
  }

  /** Adds a key. Returns false if it is there. */
  add(key: string): boolean {
    const { block, index } = this.#find(key);
    const keys = this.#blocks[block];
    if (keys?.[index] === key) return false;
    this.#changes++;
    this.size++;
    if (!keys) {
      this.#blocks.push([key]);
      return true;
    }
    keys.splice(index, 0, key);
    if (keys.length > MAX_BLOCK) {
      this.#blocks.splice(block + 1, 0, keys.splice(MAX_BLOCK / 2));
    }
    return true;
  }

  /** Removes a key if it is there. */
  delete(key: string): void {
    const { block, index } = this.#find(key);
    const keys = this.#blocks[block];
    if (keys?.[index] !== key) return;
    this.#changes++;
    this.size--;
    keys.splice(index, 1);
    if (keys.length === 0) this.#blocks.splice(block, 1);
  }

  /** Returns the first key after another one. */
  after(key: string): string | undefined {
    const { block, index } = this.#find(key);
    const keys = this.#blocks[block];
    const next = keys?.[index] === key ? index + 1 : index;
    return keys?.[next] ?? this.#blocks[block + 1]?.[0];
  }

  /**
   * Iterates over the keys with a prefix. It includes keys that are added meanwhile after the
   * last one.
   */
  *withPrefix(prefix: string): Generator<string, undefined> {
    let { block, index } = this.#find(prefix);
    for (;;) {
      const keys = this.#blocks[block];
      const key = keys?.[index];
      if (key === undefined) {
        if (!keys) return;
        block++;
        index = 0;
        continue;
      }
      if (!key.startsWith(prefix)) return;
      const changes = this.#changes;
      yield key;
      if (changes !== this.#changes) ({ block, index } = this.#find(key));
      if (this.#blocks[block]?.[index] === key) index++;
    }
  }

  /** Returns the position of the first key that is not before this one, or where to add it. */
  #find(key: string): Position {
    const blocks = this.#blocks;
    const last = blocks[blocks.length - 1];
    if (last && key > (last[last.length - 1] ?? "")) {
      return { block: blocks.length - 1, index: last.length };
    }
    // The last block that begins with this key or one before it.
    const next = firstIndex(blocks.length, (i) => (blocks[i]?.[0] ?? "") > key);
    const block = Math.max(0, next - 1);
    const keys = blocks[block] ?? [];
    const index = firstIndex(keys.length, (i) => (keys[i] ?? "") >= key);
    return { block, index };
  }
}

/** Returns the first index below `length` for which a condition holds, or `length`. */
function firstIndex(
  length: number,
  isAtOrAfter: (index: number) => boolean,
): number {
  let from = 0;
  let to = length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (isAtOrAfter(middle)) to = middle;
    else from = middle + 1;
  }
  return from;
}
