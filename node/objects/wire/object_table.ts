/**
 * The table of the partitions of objects, as nodes send it to each other and to the voters.
 *
 * ```text
 * table      version u8 = 1 · id · number u48 · copies u8 · names u16 and strings · hosts u16 ·
 *            partitions u16 · partition … · [1 u8 · minEpoch u48 · leaving · removed · [freeze · [served · [labels]]]]
 * partition  owner · epoch · last · copies · next
 * copies     length u8 · host …
 * leaving    length u16 · name …, and so is removed
 * freeze     position of the stage, from 1 on, u8 · id; or 0 u8
 * served     1 u8 · at u48 · expired u48 · until u48; or 0 u8
 * labels     1 u8 · changed u48 · names and marks, as `leaving` · for each partition: mark, from 1 on · last
 * ```
 *
 * A host is the position of its name, from 1 on, or 0 for nobody. The first names are those of the
 * hosts in the table.
 * If a table has `labels`, the `last` in them counts: in a stored table, that of `partition` may be 0.
 */
import type { Freeze } from "../placement/freeze.ts";
import type { ObjectTable, PartitionEntry } from "../placement/table.ts";
import { Reader, Writer } from "../../wire/bytes.ts";

/** Version of the encoded table. */
const VERSION = 1;
/** The replicas that a table names for each partition of a database. */
const NONE: readonly string[] = [];

/** The stages of a freeze, by their stored positions. */
export const STAGES: readonly Freeze["stage"][] = [
  "frozen",
  "clearing",
  "loading",
  "loaded",
];

/** Encodes a table for the voters. Zeros fill it up to a length. */
export function encodeTable(table: ObjectTable, length = 0): Uint8Array {
  const writer = new Writer(4_096);
  writeTable(writer, table);
  const bytes = new Uint8Array(Math.max(length, writer.at));
  bytes.set(writer.view());
  return bytes;
}

/** @throws {SyntaxError} If the bytes are no table, or one of a later version. */
export function decodeTable(bytes: Uint8Array): ObjectTable {
  return readTable(new Reader(bytes));
}

/** Writes a table to a message. */
export function writeTable(writer: Writer, table: ObjectTable): void {
  const { id, number, copies, hosts, partitions } = table;
  writer.u8(VERSION);
  writer.text(id);
  writer.u48(number);
  writer.u8(copies);
  // Partitions can name hosts that are no longer in the list.
  const named = new Set(hosts);
  for (const { owner, copies, next, last } of partitions) {
    if (owner !== "") named.add(owner);
    if (last !== "") named.add(last);
    if (copies.length === 0 && !next) continue;
    for (const host of copies.concat(next ?? NONE)) named.add(host);
  }
  const names = [...named];
  // 0 is nobody.
  const numbers = new Map(names.map((name, i) => [name, i + 1]));
  const writeHosts = (hosts: readonly string[]): void => {
    writer.u8(hosts.length);
    for (const host of hosts) writer.number(numbers.get(host) ?? 0);
  };
  writeNames(writer, names);
  writer.u16(hosts.length);
  writer.u16(partitions.length);
  partitions.forEach(({ owner, epoch, copies, next, last }) => {
    writer.number(numbers.get(owner) ?? 0);
    writer.number(epoch);
    writer.number(numbers.get(last) ?? 0);
    writeHosts(copies);
    writeHosts(next ?? NONE);
  });
  const { minEpoch = 0, removed = [], freeze, served, labels } = table;
  const leaving = table.leaving?.filter((host) => hosts.includes(host)) ?? [];
  const hasMore = freeze || served || labels;
  if (minEpoch + leaving.length + removed.length === 0 && !hasMore) return;
  writer.u8(1);
  writer.u48(minEpoch);
  writeNames(writer, leaving);
  writeNames(writer, removed);
  if (hasMore) writeFreeze(writer, freeze);
  if (served || labels) writer.u8(served ? 1 : 0);
  for (const time of served ? [served.at, served.expired, served.until] : []) {
    writer.u48(Math.max(0, Math.floor(time)));
  }
  if (!labels) return;
  const marks = [...new Set(labels.marks)].filter((mark) => mark !== null);
  writer.u8(1);
  writer.u48(labels.changed);
  writeNames(writer, labels.names);
  writeNames(writer, marks);
  for (const [n, { last }] of partitions.entries()) {
    writer.number(1 + marks.findIndex((mark) => mark === labels.marks[n]));
    writer.number(numbers.get(last) ?? 0);
  }
}

function writeNames(writer: Writer, names: readonly string[]): void {
  writer.u16(names.length);
  for (const name of names) writer.text(name);
}

/** Writes a freeze, or that there is none. */
export function writeFreeze(writer: Writer, freeze: Freeze | undefined): void {
  writer.u8(freeze ? 1 + STAGES.indexOf(freeze.stage) : 0);
  if (freeze) writer.text(freeze.id);
}

/** Reads a freeze. A stage of a later version counts as `frozen`. */
export function readFreeze(reader: Reader): Freeze | undefined {
  const position = reader.u8();
  if (position === 0) return undefined;
  return { stage: STAGES[position - 1] ?? "frozen", id: reader.text() };
}

/** @throws {SyntaxError} If the bytes are no table, or one of a later version. */
export function readTable(reader: Reader): ObjectTable {
  const version = reader.u8();
  if (version !== VERSION) {
    throw new SyntaxError(
      `Cannot read the table of the objects: it has version ${version}, and this node reads ${VERSION}; upgrade all nodes`,
    );
  }
  const id = reader.text();
  const number = reader.u48();
  const copies = reader.u8();
  const readNames = (): string[] =>
    Array.from({ length: reader.u16() }, () => reader.text());
  const names = readNames();
  const nameOf = (): string => names[reader.number() - 1] ?? "";
  const readHosts = (): readonly string[] => {
    const length = reader.u8();
    return length === 0 ? NONE : Array.from({ length }, nameOf);
  };
  const hosts = names.slice(0, reader.u16());
  const partitions = Array.from(
    { length: reader.u16() },
    (): PartitionEntry => {
      const owner = nameOf();
      const epoch = reader.number();
      const last = nameOf();
      const copies = readHosts();
      const next = readHosts();
      return {
        owner,
        epoch,
        copies,
        next: next.length > 0 ? next : null,
        last,
      };
    },
  );
  const table = { id, number, copies, hosts, partitions };
  if (reader.done || reader.u8() === 0) return table;
  const minEpoch = reader.u48();
  const whole = {
    ...table,
    minEpoch,
    leaving: readNames(),
    removed: readNames(),
  };
  const freeze = reader.done ? undefined : readFreeze(reader);
  const served = !reader.done && reader.u8() === 1 && {
    at: reader.u48(),
    expired: reader.u48(),
    until: reader.u48(),
  };
  const plain = { ...whole, ...freeze && { freeze }, ...served && { served } };
  if (reader.done || reader.u8() === 0) return plain;
  const labels = { changed: reader.u48(), names: readNames() };
  const known = readNames();
  const marks: (string | null)[] = [];
  for (const [n, entry] of partitions.entries()) {
    marks.push(known[reader.number() - 1] ?? null);
    partitions[n] = { ...entry, last: nameOf() };
  }
  return { ...plain, labels: { ...labels, marks } };
}
