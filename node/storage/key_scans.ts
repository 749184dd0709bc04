/** SQLite lists keys several times faster without their values. That is no method of its tables, for the reason in `backward_lists.ts`. */
import type { RandomAccessTable } from "./random_reads.ts";
import type { StoredRow } from "./types.ts";

/** Returns the same keys as `list`. Their values may be missing. */
export type KeyScan = (
  prefix: string,
  after: string | undefined,
  limit: number,
) => Promise<readonly StoredRow[]>;

const scans = new WeakMap<object, KeyScan>();

/** Records how a table lists only its keys. */
export function setKeyScan(table: object, scan: KeyScan): void {
  scans.set(table, scan);
}

/** Returns the fastest way to list the keys of a table. */
export function keyScanOf(table: RandomAccessTable): KeyScan {
  return scans.get(table) ?? ((...range) => table.list(...range));
}
