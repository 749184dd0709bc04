/** Changes in memory that a table does not have yet, and that reads must show. */
import { SortedKeys } from "../common/sorted_keys.ts";
import { beforePage, compareText } from "./sorted_rows.ts";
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
    return this.#range("", after, undefined, count);
  }

  /** Applies the changes to a page of the rows that begin with `prefix` and come after `after`. */
  applyTo(page: Page, prefix: string, after: string | undefined): Page {
    const changes = this.#range(prefix, after, page.end, MAX_APPLIED);
    if (changes.length === 0) return page;
    const end = changes.length < MAX_APPLIED ? page.end : changes.at(-1)?.key;
    const rows = [
      ...page.rows.filter(({ key }) =>
        !this.#values.has(key) && isUpTo(key, end)
      ),
      ...changes.filter(({ value }) => value !== null),
    ];
    return { rows: rows.sort((a, b) => compareText(a.key, b.key)), end };
  }

  #range(
    prefix: string,
    after: string | undefined,
    end: string | undefined,
    count: number,
  ): StoredRow[] {
    const rows: StoredRow[] = [];
    for (const key of this.#keys.from(beforePage(prefix, after))) {
      const isInRange = key.startsWith(prefix) && isUpTo(key, end);
      if (!isInRange || rows.length >= count) break;
      rows.push({ key, value: this.#values.get(key) ?? null });
    }
    return rows;
  }
}

function isUpTo(key: string, end: string | undefined): boolean {
  return end === undefined || compareText(key, end) <= 0;
}
