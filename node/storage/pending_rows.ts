/** Changes in memory that a table does not have yet, and that reads must show. */
import { SortedKeys } from "../common/sorted_keys.ts";
import { beforeEnd, beforePage, compareText } from "./sorted_rows.ts";
import type { StoredRow } from "./types.ts";

/** Maximum number of changes that are applied to one page. */
const MAX_APPLIED = 1_024;

/** All rows of a range up to a key, in order. */
export interface Page {
  readonly rows: readonly StoredRow[];
  /** The key up to which the page is complete; `undefined` for the end of the range. */
  readonly end: string | undefined;
}

/** The last value of each changed row; `null` if it was deleted. */
export class PendingRows {
  readonly #values = new Map<string, Uint8Array | null>();
  readonly #keys = new SortedKeys(this.#values, compareText);

  /** Number of changed rows. */
  get size(): number {
    return this.#values.size;
  }

  /** Returns the value of a row; `undefined` if it has not changed. */
  get(key: string): Uint8Array | null | undefined {
    return this.#values.get(key);
  }

  /** Adds changes. Keeps their values without a copy. */
  add(rows: readonly StoredRow[]): void {
    for (const { key, value } of rows) {
      const { size } = this.#values;
      if (this.#values.set(key, value).size > size) this.#keys.changed(key);
    }
  }

  /** Returns all changes, in no order. */
  all(): StoredRow[] {
    return Array.from(this.#values, ([key, value]) => ({ key, value }));
  }

  /** Returns up to `count` changes after a key, in order. */
  next(after: string | undefined, count: number): StoredRow[] {
    return this.#first(this.#keys.from(beforePage("", after)), count);
  }

  /** Applies the changes to a page of the rows that begin with `prefix` and come after `after`. */
  applyTo(page: Page, prefix: string, after: string | undefined): Page {
    const keys = this.#keys.from(beforePage(prefix, after));
    return this.#apply(page, prefix, keys, compareText);
  }

  /** The same for a page that was read backwards from `before`. */
  applyBackwards(page: Page, prefix: string, before: string): Page {
    const keys = this.#keys.before(beforeEnd(prefix, before));
    return this.#apply(page, prefix, keys, (a, b) => compareText(b, a));
  }

  #apply(
    page: Page,
    prefix: string,
    keys: Iterable<string>,
    compare: (a: string, b: string) => number,
  ): Page {
    const isUpTo = (key: string, end: string | undefined): boolean =>
      end === undefined || compare(key, end) <= 0;
    const changes = this.#first(
      keys,
      MAX_APPLIED,
      (key) => key.startsWith(prefix) && isUpTo(key, page.end),
    );
    if (changes.length === 0) return page;
    const end = changes.length < MAX_APPLIED ? page.end : changes.at(-1)?.key;
    const rows = [
      ...page.rows.filter(({ key }) =>
        !this.#values.has(key) && isUpTo(key, end)
      ),
      ...changes.filter(({ value }) => value !== null),
    ];
    return { rows: rows.sort((a, b) => compare(a.key, b.key)), end };
  }

  #first(
    keys: Iterable<string>,
    count: number,
    isInRange: (key: string) => boolean = () => true,
  ): StoredRow[] {
    const rows: StoredRow[] = [];
    for (const key of keys) {
      if (!isInRange(key) || rows.length >= count) break;
      rows.push({ key, value: this.#values.get(key) ?? null });
    }
    return rows;
  }
}
