/**
 * SQLite checks the structure of its pages, but not their content. So each row has the column `sum`: 16 bits of the
 * CRC-32 of its key, and below them the CRC-32 of its key and value. A key can thus be checked without its value.
 *
 * The column is NULL in rows that a tool or a release before 0.8.0 has written. They count as sound.
 */
import type { DatabaseSync } from "node:sqlite";
import { crc32 } from "node:zlib";
import { Damage } from "./errors.ts";

/** The finding for a row whose key is sound. */
export const DAMAGED_VALUE = "a row has a wrong checksum";

/** Returns the part of a checksum that covers only the key. In SQL, that is `sum >> 32`. */
export function keySumOf(key: Uint8Array | string): number {
  return crc32(key) >> 16;
}

/** Returns the key's part of a stored checksum. */
export function keyPartOf(sum: unknown): unknown {
  return typeof sum === "number" ? Math.floor(sum / 2 ** 32) : sum;
}

/** Returns the checksum of a row. */
export function sumOf(key: Uint8Array, value: Uint8Array): number {
  const ofKey = crc32(key);
  // zlib can ignore the initial value if there are no bytes.
  const ofRow = value.length > 0 ? crc32(value, ofKey) : ofKey;
  return (ofKey >> 16) * 2 ** 32 + ofRow;
}

/** @throws {Damage} If a key is not as it was written. */
export function checkKey(key: Uint8Array | string, keySum: unknown): void {
  if (keySum === null || keySum === keySumOf(key)) return;
  throw new Damage("a key has a wrong checksum", { key });
}

/** @throws {Damage} If a row is not as it was written. */
export function checkRow(
  key: Uint8Array,
  value: Uint8Array,
  sum: unknown,
): void {
  if (sum === null || sum === sumOf(key, value)) return;
  checkKey(key, keyPartOf(sum));
  throw new Damage(DAMAGED_VALUE, { key });
}

/** Returns the names of the columns of a table; none if it does not exist. */
export function columnsOf(opened: DatabaseSync, table: string): string[] {
  const columns = opened.prepare(`PRAGMA table_info(${table})`).all()
    .map(({ name }) => String(name).toLowerCase());
  const [key = "key", value = "value"] = columns;
  if (key === "key" && value === "value") return columns;
  throw new Damage("a table has wrong columns");
}

/** Creates a table, or adds the column `sum` to it. Its trigger clears the checksum when another program changes a row. */
export function ensureTable(opened: DatabaseSync, table: string): void {
  const columns = columnsOf(opened, table);
  if (columns.includes("sum")) return;
  opened.exec(
    columns.length > 0
      ? `ALTER TABLE ${table} ADD COLUMN sum INTEGER`
      : `CREATE TABLE ${table} (key BLOB PRIMARY KEY, value BLOB NOT NULL, sum INTEGER) WITHOUT ROWID`,
  );
  // A trigger keeps its name when its table is renamed.
  opened.exec(
    `CREATE TRIGGER "${crypto.randomUUID()}" AFTER UPDATE OF key, value ON ${table}
    WHEN new.sum = old.sum AND (new.value <> old.value OR new.key <> old.key)
    BEGIN UPDATE ${table} SET sum = NULL WHERE key = new.key; END`,
  );
}
