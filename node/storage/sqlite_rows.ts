/**
 * Reads and writes the rows of a table, and throws a {@linkcode Damage} in place of a wrong answer.
 *
 * A row with a damaged key stays in its place, where it seems to be absent and misleads searches for other keys. Each
 * search that it misleads ends beside it. So a **gap** between two rows counts only if both have sound keys. That holds
 * for a missing key, for each end of a range, and for the place of a new row.
 *
 * SQLite reads all of a large row to compare its key, so one in the root page slows each search of its table. Reads
 * therefore make few searches, and cache the gap at the end of a range, where the next page would begin.
 */
import { Buffer } from "node:buffer";
import type { DatabaseSync, StatementSync } from "node:sqlite";
import { eachRow, type RawRow } from "./packed.ts";
import { compareText } from "./sorted_rows.ts";
import {
  checkKey,
  checkRow,
  columnsOf,
  keyPartOf,
  keySumOf,
  sumOf,
} from "./sqlite_checksums.ts";
import { Damage } from "./sqlite_errors.ts";

/** Numbers of rows that one statement sets, as each statement has a fixed cost. */
const BATCHES = [32, 8, 3] as const;
/** A page ends with the row that brings it to this size, in bytes. */
const PAGE_SIZE = 262_144;
/** A parameter for a key. Node.js 22 passes empty bytes as NULL. */
const KEY = "coalesce(?, x'')";
/** Follows all keys, as UTF-8 has no byte 255. */
const END = Uint8Array.of(255);
/** Maximum number of cached gaps. */
const MAX_GAPS = 256;
const START = new Uint8Array(0);
const DISORDER = "its rows are not in order";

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

interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** A row that has passed its check, or has no checksum. */
export interface ListedRow extends Row {
  readonly hasSum: boolean;
}

type Query =
  | `put${typeof BATCHES[number] | 1}`
  | "append"
  | "update"
  | "setSum"
  | "remove"
  | "get"
  | `${"range" | "reversed"}${"" | "Two"}`
  | "keys"
  | "count"
  | "version"
  | "begin"
  | "rollback"
  | Side
  | `${Side}${"Two" | "Nth"}`;
/** The last row before a key, or the first one from it on. */
type Side = "before" | "from";
/** The sound keys around a gap; `undefined` at an end of the table. */
type Gap = readonly [
  before: Uint8Array | undefined,
  next: Uint8Array | undefined,
];

function queriesOf(table: string, hasSums: boolean): Record<Query, string> {
  const sum = hasSums ? "sum" : "NULL";
  const keySum = `${sum} >> 32`;
  const hasSoundKey = `coalesce(${keySum} = ?, 1)`;
  // A damaged integer can be too large for JavaScript.
  const wholeSum = `CAST(${sum} AS REAL) AS sum`;
  const range = `FROM ${table} WHERE key >= ${KEY} AND key < ? ORDER BY key`;
  const put = (rows: number, key = "?"): string =>
    `INSERT OR IGNORE INTO ${table} (key, value${
      hasSums ? ", sum" : ""
    }) VALUES ${
      Array(rows).fill(`(${key}, ?${hasSums ? ", ?" : ""})`).join(", ")
    }`;
  const nearest = (is: string, rows = 1): string =>
    `FROM ${table} WHERE key ${is} ${KEY} ORDER BY key ${
      is === "<" ? "DESC" : ""
    } LIMIT ${rows}`;
  const side = `SELECT key, ${keySum} AS keySum`;
  // Reads past the end of a range, where it omits the values.
  const walk = (is: string, within: string, rows = -1): string =>
    `SELECT key, iif(key ${within} ${KEY}, value, NULL) AS value, ${wholeSum} ${
      nearest(is, rows)
    }`;
  return {
    put1: put(1),
    put3: put(3),
    put8: put(8),
    put32: put(32),
    // Beside other rows, the key is NULL, which inserts nothing.
    append: put(
      1,
      `CASE WHEN (SELECT key ${nearest("<")}) = ?
        AND coalesce((SELECT key ${nearest(">=")}), x'ff') = ? THEN ? END`,
    ),
    // `REPLACE` would delete the row first, and its next search could meet a damaged key.
    // A damaged key can equal a sound one. `UPDATE` may then check one row and overwrite the other; an upsert cannot.
    update: `${put(1)} ON CONFLICT DO UPDATE SET value = excluded.value${
      hasSums ? ", sum = excluded.sum" : ""
    } WHERE ${hasSoundKey}`,
    setSum:
      `UPDATE ${table} SET sum = ? WHERE key = ${KEY} AND sum IS NULL AND value = ${KEY}`,
    remove: `DELETE FROM ${table} WHERE key = ? AND ${hasSoundKey}`,
    get: `SELECT value, ${wholeSum} FROM ${table} WHERE key = ?`,
    range: walk(">=", "<"),
    rangeTwo: walk(">=", "<", 2),
    reversed: walk("<", ">="),
    reversedTwo: walk("<", ">=", 2),
    keys:
      `SELECT CAST(json_group_array(iif(typeof(key) = 'blob', CAST(key AS TEXT), NULL)) AS BLOB) AS keys, json_group_array(keySum) AS sums FROM (${side} ${range} LIMIT ?)`,
    count: `SELECT count(*) AS count FROM ${table} WHERE key BETWEEN ? AND ?`,
    before: `${side} ${nearest("<")}`,
    from: `${side} ${nearest(">=")}`,
    beforeTwo: `${side} ${nearest("<", 2)}`,
    fromTwo: `${side} ${nearest(">=", 2)}`,
    beforeNth: `${side} ${nearest("<")} OFFSET ?`,
    fromNth: `${side} ${nearest(">=")} OFFSET ?`,
    begin: "BEGIN",
    rollback: "ROLLBACK",
    version: "PRAGMA data_version",
  };
}

/** A table, as one connection sees it. */
export class SqliteRows {
  /** `false` for a table of an earlier release, until the disk has room for the new column. */
  readonly hasSums: boolean;
  readonly #database: DatabaseSync;
  readonly #queries: Record<Query, string>;
  readonly #statements: Partial<Record<Query, StatementSync>> = {};
  /** The sound keys around the gap that follows the last new row. */
  #gap: readonly [before: Uint8Array, end: Uint8Array] | null = null;
  /** The cached gaps, oldest first; `null` from a write until a read outside its transaction, which may roll back. */
  #checked: Gap[] | null = [];
  /** `PRAGMA data_version` from before they were cached. It changes when another connection commits. */
  #version: unknown;

  /** @param table The quoted name. */
  constructor(database: DatabaseSync, table: string) {
    this.hasSums = columnsOf(database, table).includes("sum");
    this.#database = database;
    this.#queries = queriesOf(table, this.hasSums);
  }

  /** Returns a row for each packed key. */
  get(keys: Uint8Array<ArrayBuffer>): RawRow[] {
    const rows: RawRow[] = [];
    this.#read(() =>
      eachRow(keys, (key) => {
        const found = this.#statement("get").get(key);
        const value = found ? bytesOf(found.value) : null;
        if (value) checkRow(key, value, found?.sum);
        else this.#checkEmpty(key, successorOf(key));
        rows.push({ key, value });
      })
    );
    return rows;
  }

  /** Returns a page of rows. */
  list(range: Range): ListedRow[] {
    const { limit, isReversed } = range;
    return this.#read(() => this.#walk(...boundsOf(range), limit, isReversed));
  }

  /** Returns the keys of `list` as JSON. That is faster, as it makes no object for each row. */
  keys(prefix: string, after: string | undefined, limit: number): Uint8Array {
    const [start, end] = boundsOf({
      prefix: encoder.encode(prefix),
      after: after === undefined ? null : encoder.encode(after),
    });

    return this.#read(() => this.#keys(start, end, limit));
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
    if (limit > 0) this.#checkEmpty(start, first ?? end);
    if (last && keys.length < limit) this.#checkEmpty(successorOf(last), end);
    return json;
  }

  /** Sets and removes packed rows. The last change of a key wins. */
  apply(packed: Uint8Array<ArrayBuffer>): void {
    this.#checked = null;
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

  /** Runs a read in one transaction. A tool's commit between its statements would look like damage. */
  #read<T>(read: () => T): T {
    if (this.#database.isTransaction) return read();
    this.#checked ??= [];
    this.#statement("begin").run();
    try {
      return read();
    } finally {
      // Some errors end the transaction.
      if (this.#database.isTransaction) this.#statement("rollback").run();
    }
  }

  #checkEmpty(start: Uint8Array, end: Uint8Array): void {
    if (this.#walk(start, end, 1).length > 0) throw new Damage(DISORDER);
  }

  /**
   * Reads a page with three searches. It finds the `anchor`, the nearest row before the range. From there, it walks to
   * the `stop`, the first row beyond the range or the last one of a full page. Then it counts back to the anchor: a
   * damaged pointer can skip sound rows, and in Deno, an iterator ends at a damaged page without an error.
   */
  #walk(
    start: Uint8Array,
    end: Uint8Array,
    limit = Infinity,
    isReversed = false,
  ): ListedRow[] {
    const rows: ListedRow[] = [];
    if (this.#isKnownEmpty(start, end)) return rows;
    const [origin, bound] = isReversed ? [end, start] : [start, end];
    const side = isReversed ? "from" : "before";
    const anchor = this.#beside(side, origin);
    if (anchor && !precedes(anchor, origin, isReversed)) {
      throw new Damage(DISORDER);
    }
    const query = isReversed ? "reversed" : "range";
    const from = beyond(anchor, isReversed);
    // For two rows, `all` is faster than an iterator.
    const found = limit === 1
      ? this.#statement(`${query}Two`).all(bound, from)
      : this.#statement(query).iterate(bound, from);
    let last = anchor;
    let stop: Uint8Array | undefined;
    let size = 0;
    for (const row of found) {
      const key = bytesOf(row.key);
      const isNext = !last || compare(last, key) * (isReversed ? -1 : 1) < 0;
      if (!isNext || precedes(key, origin, isReversed)) {
        throw new Damage(DISORDER);
      }
      // This row has confirmed the place of the stop.
      if (stop) break;
      last = key;
      if (precedes(key, bound, isReversed)) {
        const value = bytesOf(row.value);
        checkRow(key, value, row.sum);
        rows.push({ key, value, hasSum: row.sum !== null });
        size += key.length + value.length;
        if (size >= PAGE_SIZE || rows.length >= limit) stop = key;
      } else checkKey(stop = key, keyPartOf(row.sum));
    }
    const isFull = stop !== undefined && stop === rows.at(-1)?.key;
    const between = rows.length - Number(isFull);
    const back = keyOf(
      this.#statement(`${side}Nth`).get(beyond(stop, !isReversed), between),
    );
    if (compare(back ?? END, anchor ?? END) !== 0) {
      throw new Damage("some rows cannot be read");
    }
    if (!isFull && !isReversed) this.#cache([rows.at(-1)?.key ?? anchor, stop]);
    return rows;
  }

  /** Returns true if a range is in a cached gap. An unknown or changed `data_version` clears the cache. */
  #isKnownEmpty(start: Uint8Array, end: Uint8Array): boolean {
    const isInGap = this.#checked?.some(([before, next = END]) =>
      (!before || compare(before, start) < 0) && compare(end, next) <= 0
    );
    if (!isInGap) return false;
    const version = this.#statement("version").get()?.data_version;
    if (version === this.#version) return true;
    this.#version = version;
    this.#checked = [];
    return false;
  }

  #cache(gap: Gap): void {
    if (this.#checked?.length === MAX_GAPS) this.#checked.shift();
    this.#checked?.push(gap);
  }

  /** Returns the nearest key on one side, checked. Throws if the row beyond it is out of order. */
  #beside(side: Side, key: Uint8Array): Uint8Array | undefined {
    const [row, next] = this.#statement(`${side}Two`).all(key);
    const found = keyOf(row);
    if (!found || !next) return found;
    const order = compare(found, bytesOf(next.key));
    if (side === "from" ? order < 0 : order > 0) return found;
    throw new Damage(DISORDER);
  }

  #statement(query: Query): StatementSync {
    return this.#statements[query] ??= this.#database.prepare(
      this.#queries[query],
    );
  }
}

/** Returns the checked key of a row beside a gap. */
function keyOf(row?: Record<string, unknown>): Uint8Array | undefined {
  const key = row && bytesOf(row.key);
  if (key) checkKey(key, row?.keySum);
  return key;
}

function bytesOf(cell: unknown): Uint8Array {
  if (cell instanceof Uint8Array) return cell;
  throw new Damage("a row is not bytes");
}

/** Returns true if a walk meets a key before it crosses a bound. */
function precedes(
  key: Uint8Array,
  bound: Uint8Array,
  isReversed: boolean,
): boolean {
  return compare(key, bound) < 0 !== isReversed;
}

/** Returns the bound from which a walk goes on after a key. Without a key, it begins at an end of the table. */
function beyond(key: Uint8Array | undefined, isReversed: boolean): Uint8Array {
  if (isReversed) return key ?? END;
  return key ? successorOf(key) : START;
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

/** No key is between a key and the same one with a zero at its end. */
function successorOf(key: Uint8Array): Uint8Array {
  return followedBy(key, 0);
}

function followedBy(key: Uint8Array, byte: number): Uint8Array {
  // It comes from a pool. Passing a new short array to SQLite costs more than a search.
  const longer = Buffer.allocUnsafe(key.length + 1);
  longer.set(key);
  longer[key.length] = byte;
  return longer;
}

function compare(one: Uint8Array, other: Uint8Array): number {
  const length = Math.min(one.length, other.length);
  for (let i = 0; i < length; i++) {
    const order = (one[i] ?? 0) - (other[i] ?? 0);
    if (order !== 0) return order;
  }
  return one.length - other.length;
}
