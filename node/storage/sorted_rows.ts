/** Rows in memory that can be read in the order of their keys. */
import { type IsBefore, SortedKeys } from "../common/sorted_keys.ts";
import type { StoredRow } from "./types.ts";

/** Size of the rows of a page, in bytes. */
const PAGE_SIZE = 262_144;
/** Size that each row adds to a page beside its key and value, in bytes. */
const ROW_SIZE = 64;

/** Length up to which a value is kept as a string, in bytes. A typed array takes about 200 more. */
const SHORT = 128;

/** The rows of a table. */
export class SortedRows {
  readonly #values = new Map<string, Uint8Array | string>();
  readonly #keys = new SortedKeys(this.#values, compareText);

  /** Returns the value of a key, or `null` if there is none. */
  get(key: string): Uint8Array | null {
    const value = this.#values.get(key) ?? null;
    if (typeof value !== "string") return value;
    const bytes = new Uint8Array(value.length);
    for (let i = 0; i < bytes.length; i++) bytes[i] = value.charCodeAt(i);
    return bytes;
  }

  /** Sets a row, or deletes it with `null`. Keeps a long value without a copy. */
  set(key: string, value: Uint8Array | null): void {
    if (this.#values.has(key) !== (value !== null)) this.#keys.changed(key);
    if (value === null) this.#values.delete(key);
    else if (value.length > SHORT) this.#values.set(key, value);
    else this.#values.set(key, Reflect.apply(String.fromCharCode, null, value));
  }

  /** Returns a copy, which shares the values. */
  copy(): SortedRows {
    const copy = new SortedRows();
    for (const [key, value] of this.#values) copy.#values.set(key, value);
    return copy;
  }

  /** Returns a page of the rows whose keys begin with `prefix` and come after `after`. */
  list(prefix: string, after?: string): StoredRow[] {
    return this.#page(prefix, this.#keys.from(beforePage(prefix, after)));
  }

  /** Returns a page of the rows whose keys begin with `prefix` and come before `before`, the last one first. */
  listBackwards(prefix: string, before: string): StoredRow[] {
    return this.#page(prefix, this.#keys.before(beforeEnd(prefix, before)));
  }

  #page(prefix: string, keys: Iterable<string>): StoredRow[] {
    const page: StoredRow[] = [];
    let size = 0;
    for (const key of keys) {
      if (!key.startsWith(prefix) || size >= PAGE_SIZE) break;
      const value = this.get(key);
      page.push({ key, value });
      size += ROW_SIZE + key.length + (value?.length ?? 0);
    }
    return page;
  }
}

/** Returns the test for keys before a page whose keys begin with `prefix` and come after `after`. */
export function beforePage(prefix: string, after?: string): IsBefore {
  return after !== undefined && compareText(after, prefix) >= 0
    ? (key) => compareText(key, after) <= 0
    : (key) => compareText(key, prefix) < 0;
}

/** Returns the test for keys before the end of a page whose keys begin with `prefix` and come before `before`. */
export function beforeEnd(prefix: string, before: string): IsBefore {
  return (key) =>
    compareText(key, before) < 0 &&
    (key.startsWith(prefix) || compareText(key, prefix) < 0);
}

/**
 * Compares strings in the order of their UTF-8. The order of code units differs from it, as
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
