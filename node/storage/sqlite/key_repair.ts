/**
 * A row with a damaged key spoils the gaps beside it, in which other objects may have their rows: see `rows.ts`. If only
 * one byte is wrong, the checksum tells which key it had, and the row can return to its place.
 */
import { Buffer } from "node:buffer";
import type { DatabaseSync } from "node:sqlite";
import { packRows } from "../packed.ts";
import { keyPartOf, keySumOf, sumOf } from "./checksums.ts";
import { Damage } from "./errors.ts";
import { bytesOf, DISORDER } from "./keys.ts";
import type { SqliteRows } from "./rows.ts";

/** Maximum number of damaged keys that one search tries to repair. Each costs a pass through the table. */
const MAX_REPAIRS = 16;

/** A row as it is stored, and its true key. */
export interface KeyRepair {
  readonly stored: Uint8Array;
  readonly sum: string;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Reads all keys of a table, and returns the damaged ones that can be repaired. */
export function findRepairs(
  database: DatabaseSync,
  table: string,
): KeyRepair[] {
  const repairs: KeyRepair[] = [];
  // A damaged integer can be too large for JavaScript, and `+` keeps SQLite from searching by the key.
  const keys = database.prepare(
    `SELECT key, CAST(sum AS TEXT) AS sum FROM ${table} WHERE sum NOT NULL AND typeof(key) = 'blob'`,
  );
  const values = database.prepare(
    `SELECT value FROM ${table} WHERE +key = ? AND sum = ?`,
  );
  let left = MAX_REPAIRS;
  for (const row of keys.iterate()) {
    const [stored, sum] = [bytesOf(row.key), String(row.sum)];
    if (keySumOf(stored) === keyPartOf(Number(sum))) continue;
    const value = bytesOf(values.get(stored, sum)?.value);
    const key = trueKeyOf(stored, value, BigInt(sum));
    if (key) repairs.push({ stored, sum, key, value });
    if (--left === 0) break;
  }
  return repairs;
}

/** Puts rows back in their places. Must be called in a transaction, and is idempotent. */
export function repair(
  database: DatabaseSync,
  table: string,
  rows: SqliteRows,
  repairs: readonly KeyRepair[],
): void {
  const remove = database.prepare(
    `DELETE FROM ${table} WHERE +key = ? AND sum = ?`,
  );
  const removed = repairs.filter(({ stored, sum }) => {
    const { changes } = remove.run(stored, sum);
    if (changes > 1) throw new Damage(DISORDER);
    return changes > 0;
  });
  rows.apply(packRows(removed));
}

function trueKeyOf(
  stored: Uint8Array,
  value: Uint8Array,
  sum: bigint,
): Uint8Array | null {
  const isOfRow = (key: Uint8Array): boolean =>
    BigInt.asUintN(32, BigInt(sumOf(key, value)) ^ sum) === 0n;
  // The damage is in the checksum itself.
  if (isOfRow(stored)) return stored;
  const keySum = Number(sum >> 32n);
  const key = Buffer.from(stored);
  for (const [at, byte] of stored.entries()) {
    for (let other = 0; other < 256; other++) {
      key[at] = other;
      if (keySumOf(key) === keySum && isOfRow(key)) return key;
    }
    key[at] = byte;
  }
  return null;
}
