/**
 * Reads ranges of a table, and checks that no damage hides a row: see `rows.ts` for the rule of gaps.
 *
 * SQLite reads all of a large row to compare its key, so one in the root page slows each search of its table. Walks
 * therefore make few searches, and cache the gap at the end of a range, where the next page would begin.
 */
import type { DatabaseSync } from "node:sqlite";
import { lengthWhile } from "../../common/sorted_keys.ts";
import { checkKey, checkRow, keyPartOf } from "./checksums.ts";
import { Damage } from "./errors.ts";
import {
  bytesOf,
  compare,
  DISORDER,
  END,
  keyOf,
  START,
  successorOf,
} from "./keys.ts";
import type { Side, Statements } from "./statements.ts";

/** A page ends with the row that brings it to this size, in bytes. */
const PAGE_SIZE = 262_144;
/** Number of cached gaps at which the cache is cleared. */
const MAX_GAPS = 512;

export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** A row that has passed its check, or has no checksum. */
export interface ListedRow extends Row {
  readonly hasSum: boolean;
}

/** The sound keys around a gap. At the ends of the table, they are `undefined` and `END`. */
type Gap = readonly [before: Uint8Array | undefined, next: Uint8Array];

/** The walks of one connection through a table. */
export class Walks {
  readonly #database: DatabaseSync;
  readonly #statement: Statements;
  /** The cached gaps, sorted. A write may roll back, so it sets this to `null` until a read begins a new transaction. */
  #checked: Gap[] | null = [];
  /** `PRAGMA data_version` from before they were cached. It changes when another connection commits. */
  #version: unknown;

  constructor(database: DatabaseSync, statements: Statements) {
    this.#database = database;
    this.#statement = statements;
  }

  /** Drops the cached gaps. Call it before each write. */
  forget(): void {
    this.#checked = null;
  }

  /** Runs a read in one transaction. A tool's commit between its statements would look like damage. */
  read<T>(read: () => T): T {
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

  /** @throws {Damage} Unless a range is empty. */
  checkEmpty(start: Uint8Array, end: Uint8Array): void {
    if (this.page(start, end, 1).length > 0) throw new Damage(DISORDER);
  }

  /** Returns the first rows from `start` to before `end`, or with `isReversed` the last ones. */
  page(
    start: Uint8Array,
    end: Uint8Array,
    limit = Infinity,
    isReversed = false,
  ): ListedRow[] {
    if (this.#isKnownEmpty(start, end)) return [];
    return this.read(() => this.#walk(start, end, limit, isReversed));
  }

  /**
   * Reads a page with three searches. It finds the `anchor`, the nearest row before the range. From there, it walks to
   * the `stop`, the first row beyond the range or the last one of a full page. Then it counts back to the anchor: a
   * damaged pointer can skip sound rows, and in Deno, an iterator ends at a damaged page without an error.
   */
  #walk(
    start: Uint8Array,
    end: Uint8Array,
    limit: number,
    isReversed: boolean,
  ): ListedRow[] {
    const rows: ListedRow[] = [];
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
    if (!isFull && !isReversed) {
      this.#cache([rows.at(-1)?.key ?? anchor, stop ?? END]);
    }
    return rows;
  }

  /** Returns true if a range is in a cached gap. An unknown or changed `data_version` clears the cache. */
  #isKnownEmpty(start: Uint8Array, end: Uint8Array): boolean {
    const gap = this.#checked?.[placeOf(this.#checked, end)];
    if (!gap || gap[0] && compare(gap[0], start) >= 0) return false;
    const version = this.#statement("version").get()?.data_version;
    if (version === this.#version) return true;
    this.#version = version;
    this.#checked = [];
    return false;
  }

  #cache(gap: Gap): void {
    if (this.#checked?.length === MAX_GAPS) this.#checked = [];
    this.#checked?.splice(placeOf(this.#checked, gap[1]), 0, gap);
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
}

/** Returns the index of the first gap whose `next` is not below a key. */
function placeOf(gaps: readonly Gap[], key: Uint8Array): number {
  return lengthWhile(gaps.length, (i) => compare(gaps[i]?.[1] ?? END, key) < 0);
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
