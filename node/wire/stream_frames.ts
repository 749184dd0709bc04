/**
 * Frames between the two ends of a stream. Each is a payload of the router. Numbers are
 * big-endian.
 *
 * ```text
 * frame    kind u8 = 3 · type u8 · stream u32 · body
 * type     below; + 0x80: the receiver of the frame opened the stream
 * stream   number chosen by the node that opened it
 *
 * open     1: limit u64 · longest u32 · name (the rest, UTF-8)
 * accept   2: limit u64 · longest u32
 * credit   3: received u64 · limit u64
 * data     4: offset u64 · bytes (the rest)
 * end      5: offset u64
 * reset    6: code u8 · text (the rest, UTF-8, at most 1 KiB)
 * probe    7: offset u64
 *
 * message  kind u8 (0 a value of the codec, 1 bytes) · length u32 · data
 * ```
 *
 * Each direction is a sequence of messages. It is split into chunks, which may begin and end
 * within a message. Offsets count its bytes from 0.
 *
 * - `limit` is the credit: the offset up to which the sender of the frame accepts bytes. It
 *   never decreases. `longest` is the maximum length of a message, in bytes.
 * - `received` acknowledges all bytes before this offset. It is one more after the end.
 * - `end` closes a direction. `offset` is its length.
 * - `probe` asks whether all bytes before `offset` have arrived. The answer is `credit` or
 *   `reset`. It is sent behind the data, so bytes that have not arrived before it are lost.
 *
 * `open`, `data`, `end` and `probe` use the data lane and keep their order. The others use the
 * control lane. They may arrive early, late or not at all.
 */
import { getU32, getU64, putU32, putU64 } from "./numbers.ts";
import { PAYLOAD_STREAMS } from "./payload_kinds.ts";

/** Opens a stream. */
export const OPEN = 1;
/** Accepts a stream. */
export const ACCEPT = 2;
/** Acknowledges bytes and gives credit. */
export const CREDIT = 3;
/** Carries a chunk. */
export const DATA = 4;
/** Closes a direction. */
export const END = 5;
/** Ends both directions. */
export const RESET = 6;
/** Asks which bytes have arrived. */
export const PROBE = 7;
/** Added to the type if the receiver of the frame opened the stream. */
export const YOURS = 0x80;

/** Length of the header of a frame, in bytes. */
const FRAME_HEADER = 6;
/** Length of the headers of a chunk, in bytes. */
export const DATA_HEADER = FRAME_HEADER + 8;
/** Length of the header of a message, in bytes. */
export const MESSAGE_HEADER = 5;

// Kinds of a message.
const VALUE = 0;
const BYTES = 1;

/** Reasons of a reset. The index is sent. */
const CODES = [
  "aborted",
  "unhandled",
  "limit",
  "lost",
  "unknown",
  "closed",
  "violation",
] as const;

/** The reason of a reset. */
export type ResetCode = typeof CODES[number];

/** Maximum length of the text of a reset, in characters. */
const MAX_TEXT = 256;
const MAX_TEXT_BYTES = 1_024;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const strictDecoder = new TextDecoder("utf-8", {
  fatal: true,
  ignoreBOM: true,
});

// -- Frames --

/** The header of a frame. */
export interface FrameHeader {
  readonly type: number;
  /** The number of its stream. */
  readonly stream: number;
  /** `true` if the receiver of the frame opened the stream. */
  readonly isOwn: boolean;
}

function writeFrameHeader(
  target: Uint8Array,
  at: number,
  type: number,
  stream: number,
): number {
  target[at] = PAYLOAD_STREAMS;
  target[at + 1] = type;
  putU32(target, at + 2, stream);
  return at + FRAME_HEADER;
}

/** Reads the header of a frame. */
export function readFrameHeader(frame: Uint8Array): FrameHeader {
  const stream = readUint32(frame, 2);
  const flags = frame[1] ?? 0;
  const type = flags & ~YOURS;
  return { type, stream, isOwn: flags !== type };
}

/** Writes the headers of a chunk, which follows them. */
export function writeDataHeader(
  target: Uint8Array,
  at: number,
  type: number,
  stream: number,
  offset: number,
): void {
  putU64(target, writeFrameHeader(target, at, type, stream), offset);
}

/** Returns a frame with an offset, or with an acknowledgement and a limit. */
export function numbersFrame(
  type: number,
  stream: number,
  first: number,
  second?: number,
): Uint8Array {
  const length = second === undefined ? 8 : 16;
  const frame = new Uint8Array(FRAME_HEADER + length);
  const at = writeFrameHeader(frame, 0, type, stream);
  putU64(frame, at, first);
  if (second !== undefined) putU64(frame, at + 8, second);
  return frame;
}

/** Reads the offset in a frame with data, an end or a probe. */
export function readOffset(frame: Uint8Array): number {
  return readUint53(frame, FRAME_HEADER);
}

/** Reads a frame that acknowledges bytes and gives credit. */
export function readCredit(
  frame: Uint8Array,
): { readonly received: number; readonly limit: number } {
  return {
    received: readUint53(frame, FRAME_HEADER),
    limit: readUint53(frame, FRAME_HEADER + 8),
  };
}

/** Returns a frame that opens a stream. `name` is encoded. */
export function openFrame(
  stream: number,
  limit: number,
  longest: number,
  name: Uint8Array,
): Uint8Array {
  const frame = new Uint8Array(FRAME_HEADER + 12 + name.length);
  writeLimits(frame, OPEN, stream, limit, longest);
  frame.set(name, FRAME_HEADER + 12);
  return frame;
}

/** Returns a frame that accepts a stream which its receiver opened. */
export function acceptFrame(
  stream: number,
  limit: number,
  longest: number,
): Uint8Array {
  const frame = new Uint8Array(FRAME_HEADER + 12);
  writeLimits(frame, ACCEPT | YOURS, stream, limit, longest);
  return frame;
}

function writeLimits(
  frame: Uint8Array,
  type: number,
  stream: number,
  limit: number,
  longest: number,
): void {
  const at = writeFrameHeader(frame, 0, type, stream);
  putU64(frame, at, limit);
  putU32(frame, at + 8, longest);
}

/** Reads the limits in a frame that opens or accepts a stream. */
export function readLimits(
  frame: Uint8Array,
): { readonly limit: number; readonly longest: number } {
  return {
    limit: readUint53(frame, FRAME_HEADER),
    longest: readUint32(frame, FRAME_HEADER + 8),
  };
}

/** Reads the name in a frame that opens a stream. */
export function readName(frame: Uint8Array): string {
  const bytes = frame.subarray(FRAME_HEADER + 12);
  if (bytes.length === 0 || bytes.length > 255) throw malformed();
  try {
    return strictDecoder.decode(bytes);
  } catch {
    throw malformed();
  }
}

/** Returns a frame that ends both directions. */
export function resetFrame(
  type: number,
  stream: number,
  code: ResetCode,
  text: string,
): Uint8Array {
  const body = encoder.encode(text.slice(0, MAX_TEXT));
  const frame = new Uint8Array(FRAME_HEADER + 1 + body.length);
  const at = writeFrameHeader(frame, 0, type, stream);
  frame[at] = CODES.indexOf(code);
  frame.set(body, at + 1);
  return frame;
}

/** Reads a reset. Unknown codes of later versions count as `aborted`. */
export function readReset(
  frame: Uint8Array,
): { readonly code: ResetCode; readonly text: string } {
  if (frame.length <= FRAME_HEADER) throw malformed();
  const text = frame.subarray(FRAME_HEADER + 1);
  return {
    code: CODES[frame[FRAME_HEADER] ?? 0] ?? "aborted",
    text: decoder.decode(text.subarray(0, MAX_TEXT_BYTES)),
  };
}

// -- Messages --

/** Writes the header of a message. Returns the position after it. */
export function writeMessageHeader(
  target: Uint8Array,
  at: number,
  isBytes: boolean,
  length: number,
): number {
  target[at] = isBytes ? BYTES : VALUE;
  putU32(target, at + 1, length);
  return at + MESSAGE_HEADER;
}

/** Reads the header of a message. */
export function readMessageHeader(
  header: Uint8Array,
): { readonly isBytes: boolean; readonly length: number } {
  const kind = header[0];
  if (kind !== VALUE && kind !== BYTES) throw malformed();
  return { isBytes: kind === BYTES, length: readUint32(header, 1) };
}

/** Makes the error for a frame that cannot be read. */
export function malformed(): SyntaxError {
  return new SyntaxError("Cannot read a frame of a stream: it is malformed");
}

// A `Reader` for each frame would take 5 % more time for a short message and its answer.

function readUint53(source: Uint8Array, at: number): number {
  const value = getU64(source, at);
  if (source.length < at + 8 || !Number.isSafeInteger(value)) throw malformed();
  return value;
}

function readUint32(source: Uint8Array, at: number): number {
  if (source.length < at + 4) throw malformed();
  return getU32(source, at);
}
