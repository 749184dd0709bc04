/**
 * The rows in which a host stores its replicas, where PART is the partition with four hexadecimal
 * digits:
 *
 * - `i`: the number of this disk, and the id of the table
 * - `p` PART: the promised epoch
 * - `k` PART `/` KEY: the head of a key
 * - `r` PART `/` LENGTH `:` KEY NAME: a row of a key, with the length of the key
 * - `a` PART `/` TIME `/` KEY: an alarm
 * - `c` PART: the version of the last comparison of all replicas
 * - `n` PART `/` KEY: a key that was written since then; the last version if it was deleted and forgotten
 * - `l` … and `m`: the index of labels, see `indexed_table.ts`
 * - `s` PART `/` KEY: a key with results; `t`: the partitions in which that list is incomplete
 * - `j` …: the journal, see `storage/journal.ts`
 */
import type { RandomAccessTable } from "../../storage/random_reads.ts";
import type { StoredRow } from "../../storage/types.ts";
import { Reader, SharedBuffer, Writer } from "../../wire/bytes.ts";
import { readHead, writeHead } from "../wire/replica_messages.ts";
import {
  NO_VERSION,
  readVersion,
  type Version,
  writeVersion,
} from "../wire/object_versions.ts";
import type { Alarm, Head } from "../wire/replica.ts";

/** The head of a key that was never written. */
export const NO_HEAD: Head = { version: NO_VERSION, size: 0, alarm: 0 };

/** Number of hexadecimal digits of a time. */
const TIME_DIGITS = 12;

/** Length of a head, in bytes. */
const HEAD_SIZE = 24;
const heads = new SharedBuffer();

const PARTS: string[] = [];

/** Returns a partition as text. */
function partOf(partition: number): string {
  return PARTS[partition] ??= partition.toString(16).padStart(4, "0");
}

/** Returns a string that identifies a key. */
export function idOf(partition: number, key: string): string {
  return `${partOf(partition)}/${key}`;
}

/** The row with the number of this disk. */
export const IDENTITY = "i";
/** The beginning of the rows of promises, and of comparisons. */
export const PROMISES = "p";
export const COMPARISONS = "c";

/** The row with the partitions whose keys with results may not be listed. */
export const UNLISTED = "t";

/** Returns the row that lists a key as having results, for a result of {@linkcode idOf}. */
export function resultsKey(id: string): string {
  return `s${id}`;
}

/** Returns the row of the promised epoch of a partition. */
export function promiseKey(partition: number): string {
  return PROMISES + partOf(partition);
}

/** Returns the row of the last comparison of a partition. */
export function comparisonKey(partition: number): string {
  return COMPARISONS + partOf(partition);
}

/** Returns the partition of a promise or a comparison. */
export function partitionOfRow(row: string): number {
  return Number.parseInt(row.slice(1), 16);
}

/** Returns the row of the head of a key, for a result of {@linkcode idOf}. */
export function headKey(id: string): string {
  return `k${id}`;
}

/** Returns the row that lists a key as written since the last comparison, for a result of {@linkcode idOf}. */
export function writtenKey(id: string): string {
  return `n${id}`;
}

/** Returns the argument of {@linkcode headKey} or {@linkcode writtenKey} for their result. */
export function idOfRow(row: string): string {
  return row.slice(1);
}

/** Returns the beginning of all heads of a partition. */
export function headPrefix(partition: number): string {
  return headKey(idOf(partition, ""));
}

/** Returns the beginning of the rows that list the written keys of a partition. */
export function writtenPrefix(partition: number): string {
  return writtenKey(idOf(partition, ""));
}

/** Returns the beginning of the rows of all keys of a partition. */
export function dataPrefix(partition: number): string {
  return `r${idOf(partition, "")}`;
}

/** Returns the beginning of all rows of a key. */
export function rowPrefix(partition: number, key: string): string {
  return `r${partOf(partition)}/${key.length}:${key}`;
}

/** Returns the key of a row, and the beginning of all its rows. */
export function keyOfRow(
  row: string,
): { readonly key: string; readonly prefix: string } {
  const start = row.indexOf(":") + 1;
  const end = start + Number.parseInt(row.slice(row.indexOf("/") + 1), 10);
  return { key: row.slice(start, end), prefix: row.slice(0, end) };
}

/** Returns the row of an alarm. */
export function alarmKey(partition: number, at: number, key: string): string {
  const time = at.toString(16).padStart(TIME_DIGITS, "0");
  return `a${partOf(partition)}/${time}/${key}`;
}

/** Encodes a head. */
export function encodeHead(head: Head): Uint8Array {
  const writer = heads.writer(HEAD_SIZE);
  const start = writer.at;
  writeHead(writer, head);
  return writer.view(start);
}

/** Decodes a head. */
export function decodeHead(value: Uint8Array | null): Head {
  return value === null ? NO_HEAD : readHead(new Reader(value));
}

/** Returns all rows that begin with a prefix. */
export async function listAll(
  table: Pick<RandomAccessTable, "list">,
  prefix: string,
): Promise<StoredRow[]> {
  const rows: StoredRow[] = [];
  let after: string | undefined;
  for (;;) {
    const page = await table.list(prefix, after);
    const last = page.at(-1);
    if (!last) return rows;
    rows.push(...page);
    after = last.key;
  }
}

/** Encodes a version. */
export function encodeVersion(version: Version): Uint8Array {
  const writer = new Writer(12);
  writeVersion(writer, version);
  return writer.bytes;
}

/** Decodes a version; an empty value is none. */
export function decodeVersion(value: Uint8Array | null): Version {
  return value?.length ? readVersion(new Reader(value)) : NO_VERSION;
}

/** Returns the beginning of all alarms of a partition. */
export function alarmPrefix(partition: number): string {
  return `a${idOf(partition, "")}`;
}

/** Returns the alarm of a row. */
export function alarmOf(row: string): Alarm {
  const rest = row.slice(row.indexOf("/") + 1);
  return [rest.slice(TIME_DIGITS + 1), Number.parseInt(rest, 16)];
}
