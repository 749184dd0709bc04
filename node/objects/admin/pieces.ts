/**
 * Large keys, as they travel between owners and tools, and as backups store them: in numbered pieces.
 *
 * ```text
 * piece   key · number u32 · flags u8 · alarm u48 · backlog u48 · number of rows u32 · row … · change …
 * flags   1 for the last piece · 2 if the key was partly loaded
 * change  name · 0 u8; or name · 1 u8 · length u32 · value
 * ```
 */
import type { Reader, Writer } from "../../wire/bytes.ts";
import {
  type KeyEntry,
  readKey,
  readName,
  readRows,
  type Rows,
  writeRows,
} from "./entries.ts";
import type { RowChanges } from "../wire/replica.ts";

/** Length of the rows from which a piece is full, in bytes. A longer key travels in pieces. */
export const PIECE = 1_048_576;
/** Memory that a row takes beside its name and its value, in bytes. */
const ROW_OVERHEAD = 200;
const LAST = 1;
const PARTIAL = 2;

/** No rows, and no changes. */
export const NO_ROWS: Rows = new Map();

/** A part of a key. Applied in order, all its pieces give the key as of one moment. */
export interface KeyPiece extends KeyEntry {
  /** Counts from 0. A further 0 begins the key again, as after a failover. */
  readonly number: number;
  readonly isLast: boolean;
  /** `true` if the key was partly loaded, so that it may not fit into memory. */
  readonly isPartial: boolean;
  /** In the last piece of such a key: the number that the limit of its class counts. */
  readonly backlog: number;
  /** Rows that no earlier piece has. */
  readonly rows: Rows;
  /** Later values of rows that earlier pieces may have. */
  readonly changes: RowChanges;
}

/** Returns the memory that a row takes, in bytes. */
export function weightOf(name: string, value: Uint8Array | null): number {
  return ROW_OVERHEAD + name.length + (value?.length ?? 0);
}

/** Divides rows into groups that fill a piece. There is at least one. */
export function* groupsOf<V extends Uint8Array | null>(
  rows: Iterable<readonly [string, V]>,
): Generator<{ readonly rows: Map<string, V>; readonly isLast: boolean }> {
  let group = new Map<string, V>();
  let size = 0;
  for (const [name, value] of rows) {
    if (size >= PIECE) {
      yield { rows: group, isLast: false };
      [group, size] = [new Map(), 0];
    }
    group.set(name, value);
    size += weightOf(name, value);
  }
  yield { rows: group, isLast: true };
}

/** Returns the next piece of a key. */
export type NextPiece = (parts: Partial<KeyPiece>) => KeyPiece;

/** Returns a function that numbers the pieces of a key. */
export function piecesFor(key: string, isPartial: boolean): NextPiece {
  let number = 0;
  const same = { key, isLast: false, isPartial, alarm: 0, backlog: 0 };
  return (parts) => ({
    ...same,
    rows: NO_ROWS,
    changes: NO_ROWS,
    number: number++,
    ...parts,
  });
}

/** Divides a whole key into pieces. */
export function* piecesOf({ key, alarm, rows }: KeyEntry): Generator<KeyPiece> {
  const same = { key, alarm, isPartial: false, backlog: 0, changes: NO_ROWS };
  let number = 0;
  for (const group of groupsOf(rows)) {
    yield { ...same, ...group, number: number++ };
  }
}

/** Applies a piece to the rows of the earlier ones. */
export function applyPiece(
  all: Map<string, Uint8Array>,
  { rows, changes }: Pick<KeyPiece, "rows" | "changes">,
): void {
  for (const [name, value] of [...rows, ...changes]) {
    if (value) all.set(name, value);
    else all.delete(name);
  }
}

/** Appends a piece. Nothing may follow it. */
export function writePiece(writer: Writer, piece: KeyPiece): void {
  writer.text(piece.key);
  writer.u32(piece.number);
  writer.u8((piece.isLast ? LAST : 0) | (piece.isPartial ? PARTIAL : 0));
  writer.u48(piece.alarm);
  writer.u48(piece.backlog);
  writeRows(writer, piece.rows);
  for (const [name, value] of piece.changes) {
    writer.text(name);
    writer.u8(Number(value !== null));
    if (value === null) continue;
    writer.u32(value.length);
    writer.append(value);
  }
}

/**
 * Reads a piece up to the end. Its values are views of the source.
 *
 * @throws {SyntaxError} If it is malformed.
 */
export function readPiece(reader: Reader): KeyPiece {
  const key = readKey(reader);
  const number = reader.u32();
  const flags = reader.u8();
  if (flags > (LAST | PARTIAL)) throw reader.malformed("a flag is unknown");
  const alarm = reader.u48();
  const backlog = reader.u48();
  const rows = readRows(reader);
  const changes = new Map<string, Uint8Array | null>();
  while (!reader.done) {
    const name = readName(reader, changes);
    changes.set(name, reader.u8() === 0 ? null : reader.view(reader.u32()));
  }
  const isLast = (flags & LAST) !== 0;
  const isPartial = (flags & PARTIAL) !== 0;
  return { key, number, isLast, isPartial, alarm, backlog, rows, changes };
}
