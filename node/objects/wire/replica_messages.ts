/**
 * The questions of owners to the replicas of their keys, and the answers.
 *
 * ```text
 * question  disk u48 · term · fields of its kind
 * changes   disk u48 · length u32 · (term · change) …
 * term      partition u16 · epoch u48 · number of the table u48
 * answer    kind u8 · result, or the higher epoch u48
 * ```
 *
 * The answer to changes has one for each, or a single one if all were stored.
 */
import type { Alarm, Answer, Head, Row, SentChange, Term } from "./replica.ts";
import { Reader, type Writer } from "../../wire/bytes.ts";
import { appendEncoded, type Encoded } from "./encoded_values.ts";
import { readVersion, type Version, writeVersion } from "./object_versions.ts";

/** A question: its kind, and the formats of its fields `Q` and of its result `R`. */
export interface ReplicaQuestion<Q extends readonly unknown[], R> {
  readonly kind: number;
  write(to: Writer, ...fields: Q): void;
  read(from: Reader): Q;
  writeResult(to: Writer, result: R): void;
  readResult(from: Reader): R;
}

/** The formats of no fields, and of a result without any. */
const NO_FIELDS = { write: nothing, read: (): [] => [] };
const DONE = { writeResult: nothing, readResult: (): true => true };

/** The questions of `Replica`. */
export const SEAL: ReplicaQuestion<[isFree: boolean], true> = {
  kind: 1,
  write: (to, isFree) => to.u8(Number(isFree)),
  read: (from) => [from.u8() === 1],
  ...DONE,
};
export const CONFIRM: ReplicaQuestion<[], true> = {
  kind: 2,
  ...NO_FIELDS,
  ...DONE,
};
export const HEAD: ReplicaQuestion<[key: string], Head> = {
  kind: 3,
  write: (to, key) => to.text(key),
  read: (from) => [from.text()],
  writeResult: writeHead,
  readResult: readHead,
};
export const ROWS: ReplicaQuestion<
  [key: string, version: Version, after: string],
  readonly Row[]
> = {
  kind: 4,
  write(to, key, version, after) {
    to.text(key);
    writeVersion(to, version);
    to.text(after);
  },
  read: (from) => [from.text(), readVersion(from), from.text()],
  writeResult: writeRows,
  // The rest of the message must not stay in memory with a row.
  readResult: (from) =>
    readRows(from).map(([name, value]) => [name, value?.slice() ?? null]),
};
export const LIST: ReplicaQuestion<
  [start: string, after: string, isNew: boolean],
  readonly (readonly [key: string, head: Head])[]
> = {
  kind: 5,
  write(to, start, after, isNew) {
    to.text(start);
    to.text(after);
    to.u8(Number(isNew));
  },
  read: (from) => [from.text(), from.text(), from.u8() === 1],
  writeResult: (to, heads) =>
    writeMany(to, heads, ([key, head]) => {
      to.text(key);
      writeHead(to, head);
    }),
  readResult: (from) => readMany(from, () => [from.text(), readHead(from)]),
};
export const ALARMS: ReplicaQuestion<
  [after: Alarm | null, until: number],
  readonly Alarm[]
> = {
  kind: 6,
  write(to, after, until) {
    writeAlarm(to, after ?? ["", 0]);
    to.u48(until);
  },
  read(from) {
    const after = readAlarm(from);
    return [after[0] === "" ? null : after, from.u48()];
  },
  writeResult: (to, alarms) =>
    writeMany(to, alarms, (alarm) => writeAlarm(to, alarm)),
  readResult: (from) => readMany(from, () => readAlarm(from)),
};
/** Kind of a message with changes. */
export const WRITE = 7;
export const FORGET: ReplicaQuestion<[key: string, version: Version], true> = {
  kind: 8,
  write(to, key, version) {
    to.text(key);
    writeVersion(to, version);
  },
  read: (from) => [from.text(), readVersion(from)],
  ...DONE,
};
export const COMPARED: ReplicaQuestion<[], Version> = {
  kind: 9,
  ...NO_FIELDS,
  writeResult: writeVersion,
  readResult: readVersion,
};
export const SET_COMPARED: ReplicaQuestion<[version: Version], true> = {
  kind: 10,
  write: writeVersion,
  read: (from) => [readVersion(from)],
  ...DONE,
};

/** As `CONFIRM`, for more terms after the first one. */
export const CONFIRM_ALL: ReplicaQuestion<
  [others: readonly Term[]],
  readonly Answer<true>[]
> = {
  kind: 11,
  write: (to, others) => writeMany(to, others, (term) => writeTerm(to, term)),
  read: (from) => [readMany(from, () => readTerm(from))],
  writeResult: (to, answers) =>
    writeMany(to, answers, (answer) => writeAnswer(to, answer, nothing)),
  readResult: (from) => readMany(from, () => readAnswer(from, DONE.readResult)),
};

/** Writes a question for the host with a disk. */
export function writeQuestion<Q extends readonly unknown[], R>(
  writer: Writer,
  disk: number,
  term: Term,
  question: ReplicaQuestion<Q, R>,
  fields: Q,
): void {
  writer.u48(disk);
  writeTerm(writer, term);
  question.write(writer, ...fields);
}

/** Reads a question. Returns `null` if it is for another disk that this node had before. */
export function readQuestion<Q extends readonly unknown[], R>(
  reader: Reader,
  disk: number,
  question: ReplicaQuestion<Q, R>,
): { readonly term: Term; readonly fields: Q } | null {
  if (reader.u48() !== disk) return null;
  return { term: readTerm(reader), fields: question.read(reader) };
}

/** Kinds of answers. */
const OK = 0;
const ABOVE = 1;
const BEHIND = 2;
const UNSEALED = 3;
const FAILED = 4;

/** Writes an answer. */
export function writeAnswer<R>(
  writer: Writer,
  answer: Answer<R>,
  writeResult: (writer: Writer, result: R) => void,
): void {
  writer.u8(kindOf(answer));
  if (answer === null || typeof answer === "string") return;
  if ("above" in answer) writer.u48(answer.above);
  else writeResult(writer, answer.ok);
}

/** Reads an answer. */
export function readAnswer<R>(
  reader: Reader,
  readResult: (reader: Reader) => R,
): Answer<R> {
  switch (reader.u8()) {
    case OK:
      return { ok: readResult(reader) };
    case ABOVE:
      return { above: reader.u48() };
    case BEHIND:
      return "behind";
    case UNSEALED:
      return "unsealed";
    default:
      return null;
  }
}

function kindOf(answer: Answer<unknown>): number {
  if (answer === null) return FAILED;
  if (answer === "behind") return BEHIND;
  if (answer === "unsealed") return UNSEALED;
  return "above" in answer ? ABOVE : OK;
}

/** Flags of a change. */
const IS_ALL = 1;
const IS_LAST = 2;

/** Writes a change after the term of its owner. */
export function writeChange(
  writer: Writer,
  { term, key, from, head, rows, piece, isLast }: SentChange,
): void {
  writeTerm(writer, term);
  writer.u8((from === null ? IS_ALL : 0) | (isLast ? IS_LAST : 0));
  writer.u32(piece);
  writer.text(key);
  if (from !== null) writeVersion(writer, from);
  writeHead(writer, head);
  writeRows(writer, rows);
}

/** Writes changes for the host with a disk. */
export function writeChanges(
  writer: Writer,
  disk: number,
  changes: readonly Encoded[],
): void {
  writer.u48(disk);
  writeMany(writer, changes, (change) => appendEncoded(writer, change));
}

/**
 * Reads changes, which share no memory with the message. Returns `null` if they are for another disk
 * that this node had before.
 */
export function readChanges(
  message: Reader,
  disk: number,
): readonly SentChange[] | null {
  if (message.u48() !== disk) return null;
  // The rows stay in memory until all of them leave it together.
  const reader = new Reader(message.rest().slice());
  return readMany(reader, () => readChange(reader));
}

function readChange(reader: Reader): SentChange {
  const term = readTerm(reader);
  const flags = reader.u8();
  return {
    term,
    size: 0,
    piece: reader.u32(),
    key: reader.text(),
    from: (flags & IS_ALL) !== 0 ? null : readVersion(reader),
    head: readHead(reader),
    rows: readRows(reader),
    isLast: (flags & IS_LAST) !== 0,
  };
}

/** Writes the answers to changes. */
export function writeAnswers(
  writer: Writer,
  answers: readonly Answer<true>[],
): void {
  const isOne = answers.every((answer) => kindOf(answer) === OK);
  for (const answer of isOne ? answers.slice(0, 1) : answers) {
    writeAnswer(writer, answer, nothing);
  }
}

/** Writes a head. */
export function writeHead(
  writer: Writer,
  { version, size, alarm }: Head,
): void {
  writeVersion(writer, version);
  writer.u48(size);
  writer.u48(alarm);
}

/** Reads a head. */
export function readHead(reader: Reader): Head {
  return {
    version: readVersion(reader),
    size: reader.u48(),
    alarm: reader.u48(),
  };
}

function writeTerm(writer: Writer, { partition, epoch, table }: Term): void {
  writer.u16(partition);
  writer.u48(epoch);
  writer.u48(table);
}

function readTerm(reader: Reader): Term {
  const partition = reader.u16();
  return { partition, epoch: reader.u48(), table: reader.u48() };
}

function writeAlarm(writer: Writer, [key, at]: Alarm): void {
  writer.text(key);
  writer.u48(at);
}

function readAlarm(reader: Reader): Alarm {
  return [reader.text(), reader.u48()];
}

function writeRows(writer: Writer, rows: readonly Row[]): void {
  writeMany(writer, rows, ([name, value]) => {
    writer.text(name);
    writer.bytesOrNull(value);
  });
}

/** Reads rows. Their values are views of the message. */
function readRows(reader: Reader): Row[] {
  return readMany(reader, () => [reader.text(), reader.bytesOrNull()]);
}

function writeMany<T>(
  writer: Writer,
  items: readonly T[],
  write: (item: T) => void,
): void {
  writer.u32(items.length);
  for (const item of items) write(item);
}

function readMany<T>(reader: Reader, read: () => T): T[] {
  const items: T[] = [];
  // Malformed numbers end with an error at the end of the message.
  for (let left = reader.u32(); left > 0; left--) items.push(read());
  return items;
}

function nothing(): void {}
