/**
 * Whole keys, as they travel between owners and tools, and as backups store them.
 *
 * ```text
 * entry  key · alarm u48, 0 for none · number of rows u32 · row …
 * row    name · length u32 · value
 * ```
 */
import { Reader, Writer } from "../../wire/bytes.ts";
import { isKey, MAX_DATA, MAX_NAME } from "../owner/store/key_store.ts";

/** Rows by their names. The values are encoded by the codec of the cluster. */
export type Rows = ReadonlyMap<string, Uint8Array>;

/** All data of a key. */
export interface KeyEntry {
  readonly key: string;
  /** Time of the alarm, in ms since 1970; 0 if there is none. */
  readonly alarm: number;
  readonly rows: Rows;
}

/** Maximum length of encoded entries that travel or are stored together, in bytes. */
export const MAX_ENTRIES = 2 ** 31 - 1;

/** Returns the length of an encoded entry if its strings are ASCII, in bytes. */
export function sizeOfEntry({ key, rows }: KeyEntry): number {
  let size = 12 + key.length;
  for (const [name, value] of rows) size += 6 + name.length + value.length;
  return size;
}

/** Encodes entries after what `writeHead` writes. */
export function encodeEntries(
  entries: readonly KeyEntry[],
  writeHead: (writer: Writer) => void,
): Uint8Array {
  const size = entries.reduce((sum, entry) => sum + sizeOfEntry(entry), 0);
  // With room for the head and for the longest string, the buffer rarely grows.
  const writer = new Writer(size + 8 * MAX_NAME);
  writeHead(writer);
  for (const { key, alarm, rows } of entries) {
    writer.text(key);
    writer.u48(alarm);
    writeRows(writer, rows);
  }
  return writer.view();
}

/** Appends rows, with their number. */
export function writeRows(writer: Writer, rows: Rows): void {
  writer.u32(rows.size);
  for (const [name, value] of rows) {
    writer.text(name);
    writer.u32(value.length);
    writer.append(value);
  }
}

/**
 * Reads entries up to the end. Their values are views of the source.
 *
 * @throws {SyntaxError} If they are malformed, or if no object could have them.
 */
export function readEntries(reader: Reader): KeyEntry[] {
  const entries: KeyEntry[] = [];
  while (!reader.done) {
    const key = readKey(reader);
    entries.push({ key, alarm: reader.u48(), rows: readRows(reader) });
  }
  return entries;
}

/** Returns the keys of encoded entries, and skips their rows. */
export function keysOfEntries(bytes: Uint8Array): string[] {
  const reader = readerOf(bytes, "the keys");
  const keys: string[] = [];
  while (!reader.done) {
    keys.push(reader.text());
    reader.u48();
    for (let left = reader.u32(); left > 0; left--) {
      reader.skip(reader.u16());
      reader.skip(reader.u32());
    }
  }
  return keys;
}

/** @throws {SyntaxError} If no object could have the next key. */
export function readKey(reader: Reader): string {
  const key = reader.text();
  if (isKey(key)) return key;
  throw reader.malformed("a key is empty or too long");
}

/** @throws {SyntaxError} If the next rows are malformed, or too long for a key. */
export function readRows(reader: Reader): Rows {
  const rows = new Map<string, Uint8Array>();
  let size = 0;
  for (let left = reader.u32(); left > 0; left--) {
    const name = readName(reader, rows);
    const value = reader.view(reader.u32());
    size += 1 + name.length + value.length;
    rows.set(name, value);
  }
  if (size > MAX_DATA) throw reader.malformed("a key has more than 1 GiB");
  return rows;
}

/** @throws {SyntaxError} If the next name of a row is too long, or among earlier ones. */
export function readName(
  reader: Reader,
  earlier: ReadonlyMap<string, unknown>,
): string {
  const name = reader.text();
  if (name.length <= MAX_NAME && !earlier.has(name)) return name;
  throw reader.malformed("the name of a row is too long, or repeated");
}

/** Returns a reader whose errors name `what`. */
export function readerOf(bytes: Uint8Array, what: string): Reader {
  return new Reader(bytes, 0, what);
}
