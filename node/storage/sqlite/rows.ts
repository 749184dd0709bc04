/**
 * Reads and writes the rows of a table, and throws a {@linkcode Damage} in place of a wrong answer.
 *
 * A row with a damaged key stays in its place, where it seems to be absent and misleads searches for other keys. Each
 * search that it misleads ends beside it. So a **gap** between two rows counts only if both have sound keys. That holds
 * for a missing key, for each end of a range, and for the place of a new row.
 */
import { Buffer } from "node:buffer";
import type { DatabaseSync } from "node:sqlite";
import { eachRow, type RawRow } from "../packed.ts";
import { compareText } from "../sorted_rows.ts";
import { checkKey, checkRow, columnsOf, keySumOf, sumOf } from "./checksums.ts";
import { Damage } from "./errors.ts";
import {
  bytesOf,
  compare,
  DISORDER,
  END,
  followedBy,
  keyOf,
  START,
  successorOf,
} from "./keys.ts";
import {
  BATCHES,
  type Query,
  type Statements,
  statementsOf,
} from "./statements.ts";
import { type ListedRow, type Row, Walks } from "./walks.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Some consecutive rows; by default, the first page. */
export interface Range {
  readonly prefix?: Uint8Array;
  readonly after: Uint8Array | null;
  readonly limit?: number;
  /** `true` for the rows before `after`, the last one first. */
  readonly isReversed?: boolean;
}

/** A table, as one connection sees it. */
export class SqliteRows {
  /** `false` for a table of an earlier release, until the disk has room for the new column. */
  readonly hasSums: boolean;
  readonly #statement: Statements;
  readonly #walks: Walks;
  /** The sound keys around the gap that follows the last new row. */
  #gap: readonly [before: Uint8Array, end: Uint8Array] | null = null;

  /** @param table The quoted name. */
  constructor(database: DatabaseSync, table: string) {
    this.hasSums = columnsOf(database, table).includes("sum");
    this.#statement = statementsOf(database, table, this.hasSums);
    this.#walks = new Walks(database, this.#statement);
  }

  /** Returns a row for each packed key. */
  get(keys: Uint8Array<ArrayBuffer>): RawRow[] {
    const rows: RawRow[] = [];
    this.#walks.read(() =>
      eachRow(keys, (key) => {
        const found = this.#statement("get").get(key);
        const value = found ? bytesOf(found.value) : null;
        if (value) checkRow(key, value, found?.sum);
        else this.#walks.checkEmpty(key, successorOf(key));
        rows.push({ key, value });
      })
    );
    return rows;
  }

  /** Returns a page of rows. */
  list(range: Range): ListedRow[] {
    const { limit, isReversed } = range;
    return this.#walks.page(...boundsOf(range), limit, isReversed);
  }

  /** Returns the keys of `list` as JSON. That is faster, as it makes no object for each row. */
  keys(prefix: string, after: string | undefined, limit: number): Uint8Array {
    const [start, end] = boundsOf({
      prefix: encoder.encode(prefix),
      after: after === undefined ? null : encoder.encode(after),
    });

    return this.#walks.read(() => this.#keys(start, end, limit));
  }

  #keys(start: Uint8Array, end: Uint8Array, limit: number): Uint8Array {
    const found = this.#statement("keys").get(start, end, limit);
    const json = bytesOf(found?.keys);
    // SQLite has made both arrays.
    const keys = JSON.parse(decoder.decode(json)) as (string | null)[];
    const sums = JSON.parse(String(found?.sums)) as unknown[];
    keys.forEach((key, i) => {
      if (key === null) throw new Damage("a row has no key");
      checkKey(key, sums[i]);
      if (i > 0 && compareText(keys[i - 1] ?? "", key) >= 0) {
        throw new Damage(DISORDER);
      }
    });
    const [first, last] = [keys[0], keys.at(-1)].map((key) =>
      typeof key === "string" ? encoder.encode(key) : null
    );
    if (limit > 0) this.#walks.checkEmpty(start, first ?? end);
    if (last && keys.length < limit) {
      this.#walks.checkEmpty(successorOf(last), end);
    }
    return json;
  }

  /** Sets and removes packed rows. The last change of a key wins. */
  apply(packed: Uint8Array<ArrayBuffer>): void {
    this.#walks.forget();
    const changes: { key: Uint8Array; value: Uint8Array | null }[] = [];
    eachRow(packed, (key, value) => changes.push({ key, value }));
    const only = changes.length === 1 ? changes[0] : undefined;
    if (only?.value && this.#append(only.key, only.value)) return;
    // New rows that fall into the same gap share its check.
    changes.sort((a, b) => compare(a.key, b.key));
    const added: Row[] = [];
    let gapEnd: Uint8Array | undefined;
    for (const [i, { key, value }] of changes.entries()) {
      if (compare(key, changes[i + 1]?.key ?? END) === 0) continue;
      // The search for another key may take another path, so the first new row needs its own check.
      const isFirst = value !== null && added.length === 0;
      if (!gapEnd || isFirst || compare(key, gapEnd) >= 0) {
        this.#put(added.splice(0));
        const isRemoved = value === null &&
          this.#statement("remove").run(key, keySumOf(key)).changes > 0;
        if (isRemoved) continue;
        gapEnd = keyOf(this.#statement("from").get(key)) ?? END;
        if (compare(key, gapEnd) === 0) {
          if (value === null) throw new Damage(DISORDER);
          const sum = this.hasSums ? [sumOf(key, value)] : [];
          this.#change(1, "update", [key, value, ...sum, keySumOf(key)]);
          continue;
        }
        keyOf(this.#statement("before").get(key));
      }
      if (value) added.push({ key, value });
    }
    this.#put(added);
    const last = added.at(-1);
    this.#gap = last && gapEnd ? [Buffer.from(last.key), gapEnd] : null;
  }

  /** Inserts a row if it falls into `#gap`, as the next record of a journal does. That needs one statement instead of three. */
  #append(key: Uint8Array, value: Uint8Array): boolean {
    if (!this.#gap) return false;
    const [before, end] = this.#gap;
    const sum = this.hasSums ? [sumOf(key, value)] : [];
    const { changes } = this.#statement("append")
      .run(key, before, key, end, key, value, ...sum);
    this.#gap = changes > 0 ? [Buffer.from(key), end] : null;
    return changes > 0;
  }

  /** Gives rows their checksums, unless they have changed. */
  setSums(rows: readonly Row[]): void {
    for (const { key, value } of rows) {
      this.#statement("setSum").run(sumOf(key, value), key, value);
    }
  }

  /** Inserts sorted rows into one gap. */
  #put(rows: readonly Row[]): void {
    for (let at = 0; at < rows.length;) {
      const count = BATCHES.find((size) => size <= rows.length - at) ?? 1;
      const cells: (Uint8Array | number)[] = [];
      for (const { key, value } of rows.slice(at, at += count)) {
        cells.push(key, value);
        if (this.hasSums) cells.push(sumOf(key, value));
      }
      this.#change(count, `put${count}`, cells);
    }
    const [first, last] = [rows[0], rows.at(-1)];
    if (!first || !last || first === last) return;
    // Each insert changes the path of the next search, which may then meet a damaged key.
    const found = this.#statement("count").get(first.key, last.key);
    if (found?.count !== rows.length) throw new Damage(DISORDER);
  }

  #change(rows: number, query: Query, cells: (Uint8Array | number)[]): void {
    const { changes } = this.#statement(query).run(...cells);
    if (changes < rows) throw new Damage(DISORDER);
  }
}

/** Returns the lowest key of a range, and the first one above it. */
function boundsOf(
  { prefix = START, after, isReversed }: Range,
): [start: Uint8Array, end: Uint8Array] {
  const end = followedBy(prefix, 255);
  if (!after) return [prefix, end];
  if (isReversed) return [prefix, compare(after, end) < 0 ? after : end];
  return [compare(after, prefix) < 0 ? prefix : successorOf(after), end];
}
