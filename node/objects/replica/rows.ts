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
export function partOf(partition: number): string {
  return PARTS[partition] ??= partition.toString(16).padStart(4, "0");
}

/** Returns a string that identifies a key. */
export function idOf(partition: number, key: string): string {
  return `${partOf(partition)}/${key}`;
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
  table: RandomAccessTable,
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
