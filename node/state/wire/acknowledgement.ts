/** The format of `held` and `hold`, the acknowledgements of writes. */
import { Reader, Writer } from "../../wire/bytes.ts";

/** The sender is still fetching the state. */
export const BEHIND = 1;
/** The sender has more writes in memory than in its storage. Their last number follows. */
export const MERGED = 2;

/** Writes the content of `held` and `hold`: a replica, and a sequence number of it. */
export function writeHeld(
  replica: string,
  seq: number,
  flag = 0,
  merged = 0,
): Uint8Array {
  const writer = new Writer(96);
  writer.text(replica);
  writer.u64(seq);
  if (flag !== 0) writer.u8(flag);
  if (flag === MERGED) writer.u64(merged);
  return writer.view();
}

/** @throws {SyntaxError} If the message is malformed. */
export function readHeld(
  bytes: Uint8Array,
): { replica: string; seq: number; flag: number; merged: number } {
  const reader = new Reader(bytes);
  const replica = reader.text();
  const seq = reader.u64();
  const flag = reader.done ? 0 : reader.u8();
  return { replica, seq, flag, merged: flag === MERGED ? reader.u64() : 0 };
}
