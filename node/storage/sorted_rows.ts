/** Rows in memory that can be read in the order of their keys. */
import type { StoredRow } from "./types.ts";

/** Size of the rows of a page, in bytes. */
const PAGE_SIZE = 262_144;
/** Size that each row adds to a page beside its key and value, in bytes. */
const ROW_SIZE = 64;

/** Maximum number of keys of a chunk. */
const MAX_CHUNK = 1_024;

/** The rows of a table. */
export class SortedRows {
  readonly #values = new Map<string, Uint8Array>();
  /** The keys in order, as of the last page. They are in chunks, so that a new one moves few others. */
  #chunks: string[][] = [];
  /** Keys that were added or deleted since then. */
  readonly #changed = new Set<string>();

  /** Returns the value of a key, or `null` if there is none. */
  get(key: string): Uint8Array | null {
    return this.#values.get(key) ?? null;
  }

  /** Sets a row, or deletes it with `null`. Keeps the value without a copy. */
  set(key: string, value: Uint8Array | null): void {
    if (this.#values.has(key) !== (value !== null)) this.#changed.add(key);
    if (value === null) this.#values.delete(key);
    else this.#values.set(key, value);
  }

  /** Returns a page of the rows whose keys begin with `prefix` and come after `after`. */
  list(prefix: string, after?: string): StoredRow[] {
    this.#sort();
    const page: StoredRow[] = [];
    let size = 0;
    const isLater = after !== undefined && compareText(after, prefix) >= 0;
    let { chunk, at } = this.#find(isLater ? after : prefix);
    if (isLater && this.#chunks[chunk]?.[at] === after) at++;
    for (; chunk < this.#chunks.length; chunk++, at = 0) {
      const keys = this.#chunks[chunk] ?? [];
      for (; at < keys.length; at++) {
        const key = keys[at] ?? "";
        const value = this.#values.get(key);
        const isInPage = key.startsWith(prefix) && size < PAGE_SIZE;
        if (!isInPage || value === undefined) return page;
        page.push({ key, value });
        size += ROW_SIZE + key.length + value.length;
      }
    }
    return page;
  }

  /** Returns the position of the first key that is not before `key`. It may be the end of a chunk. */
  #find(key: string): { readonly chunk: number; readonly at: number } {
    const chunks = this.#chunks;
    const next = lengthWhile(
      chunks.length,
      (i) => compareText(chunks[i]?.[0] ?? "", key) <= 0,
    );
    const chunk = Math.max(0, next - 1);
    const keys = chunks[chunk] ?? [];
    const at = lengthWhile(
      keys.length,
      (i) => compareText(keys[i] ?? "", key) < 0,
    );
    return { chunk, at };
  }

  #sort(): void {
    if (this.#changed.size > this.#values.size / 2) {
      const keys = [...this.#values.keys()].sort(compareText);
      this.#chunks = [];
      for (let i = 0; i < keys.length; i += MAX_CHUNK / 2) {
        this.#chunks.push(keys.slice(i, i + MAX_CHUNK / 2));
      }
    } else for (const key of this.#changed) this.#place(key);
    this.#changed.clear();
  }

  /** Adds a key to its chunk, or removes it if it has no value. */
  #place(key: string): void {
    const { chunk, at } = this.#find(key);
    const keys = this.#chunks[chunk] ?? [];
    const isThere = keys[at] === key;
    if (isThere === this.#values.has(key)) return;
    if (isThere) keys.splice(at, 1);
    else keys.splice(at, 0, key);
    if (keys.length === 0) this.#chunks.splice(chunk, 1);
    if (keys.length > MAX_CHUNK) {
      this.#chunks.splice(chunk + 1, 0, keys.splice(MAX_CHUNK / 2));
    }
  }
}

/** Returns the number of first positions for which a condition holds, as it does for no later ones. */
function lengthWhile(length: number, holds: (i: number) => boolean): number {
  let low = 0;
  for (let high = length; low < high;) {
    const middle = (low + high) >>> 1;
    if (holds(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * Compares texts in the order of their UTF-8. The order of code units differs from it, as
 * surrogates come before U+E000.
 */
export function compareText(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    const left = a.charCodeAt(i);
    const right = b.charCodeAt(i);
    if (left !== right) return rankOf(left) - rankOf(right);
  }
  return a.length - b.length;
}

function rankOf(unit: number): number {
  if (unit < 0xd800) return unit;
  return unit < 0xe000 ? unit + 0x2000 : unit - 0x800;
}
