/**
 * The question `scan` of versions up to 0.2, which fetch all entries in ranges of keys. The keys are in
 * the order of their hashes.
 */
import { malformed, Reader, type Writer } from "../../wire/bytes.ts";
import {
  type Head,
  type MaxValue,
  readHead,
  readMaxValue,
} from "./state_messages.ts";

/** A position in the order of keys: before all keys with a hash, or after one of them. */
export interface Cursor {
  readonly hash: number;
  readonly after: string | null;
}

/** A question for the keys after a cursor whose hashes are below `to`. */
export interface Scan extends MaxValue {
  readonly head: Head;
  readonly from: Cursor;
  readonly to: number;
}

/** @throws {SyntaxError} If the question is malformed. */
export function readScan(bytes: Uint8Array): Scan {
  const reader = new Reader(bytes);
  const head = readHead(reader);
  const hash = reader.u32();
  const after = reader.u8() === 0 ? null : reader.text();
  const to = reader.u48();
  if (to > 2 ** 32) throw malformed("hashes have 32 bits");
  return { head, from: { hash, after }, to, maxValue: readMaxValue(reader) };
}

/** Writes the position after which the next page begins. */
export function writeCursor(writer: Writer, { hash, after }: Cursor): void {
  writer.u32(hash);
  writer.u8(after === null ? 0 : 1);
  if (after !== null) writer.text(after);
}
