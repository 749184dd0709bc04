/**
 * The registers of a cluster, as the voters agree on them.
 *
 * ```text
 * table     version u64 · forgotten u64 · tags u16 · tag u48 … · registers u32 · register …
 * register  key · version u64 · value, or `null` if it was deleted
 * ```
 */
import type { Reader, Writer } from "../../wire/bytes.ts";

/** The contents of a table of registers. */
export interface TableContents {
  /** Version of the last change of any key. */
  readonly version: number;
  /** No key that is in none of the two maps has changed since this version. */
  readonly forgotten: number;
  /** Tags of the last changes, the oldest first. */
  readonly tags: readonly number[];
  /** Versions of deletions, the oldest first. */
  readonly deleted: ReadonlyMap<string, number>;
  readonly keys: ReadonlyMap<
    string,
    { readonly value: Uint8Array; readonly version: number }
  >;
}

export function writeTable(writer: Writer, table: TableContents): void {
  const { tags, deleted, keys } = table;
  writer.u64(table.version);
  writer.u64(table.forgotten);
  writer.u16(tags.length);
  for (const tag of tags) writer.u48(tag);
  writer.u32(deleted.size + keys.size);
  for (const [key, version] of deleted) {
    writer.text(key);
    writer.u64(version);
    writer.bytesOrNull(null);
  }
  for (const [key, { value, version }] of keys) {
    writer.text(key);
    writer.u64(version);
    writer.bytesOrNull(value);
  }
}

/** Reads a table. Its values are views of the message. */
export function readTable(reader: Reader): TableContents {
  const version = reader.u64();
  const forgotten = reader.u64();
  const tags: number[] = [];
  for (let left = reader.u16(); left > 0; left--) tags.push(reader.u48());
  const deleted = new Map<string, number>();
  const keys = new Map<string, { value: Uint8Array; version: number }>();
  for (let left = reader.u32(); left > 0; left--) {
    const key = reader.text();
    const version = reader.u64();
    const value = reader.bytesOrNull();
    if (value === null) deleted.set(key, version);
    else keys.set(key, { value, version });
  }
  return { version, forgotten, tags, deleted, keys };
}
