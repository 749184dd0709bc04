/**
 * Keeps two things that codecs lose, for the data of objects, jobs, topics and workflows. Events do without.
 *
 * - `undefined` in an array, a map or a set becomes the mark `{ "devts:mark": null }`.
 * - A value that has a `Buffer` begins with a longer header than it needs, and so does each `Buffer` in it: MessagePack
 *   has one of 32 bits for each array, map and byte string. Any decoder reads such a value. From 65,536 items
 *   on, that header is needed anyway. If the value itself or a plain `Uint8Array` in it is that long, its buffers
 *   arrive as plain bytes, and the log says so.
 */
import type { Codec } from "@devts/protocol";
import { asBuffer, asBytes, isBuffer, isRestoredBuffer } from "./buffers.ts";
import type { Properties } from "../common/properties.ts";
import type { Logger } from "../types.ts";
import { isRecord, mapParts, MAX_DEPTH } from "./parts.ts";

/** The only property of a mark. */
export const MARK = "devts:mark";

/** The bits of {@linkcode contentOf}. */
const HAS_BUFFER = 1;
const HAS_MARK = 2;
const TOO_DEEP = 4;

/** First bytes in MessagePack. Each is followed by a count of that many bits, or has it in its lower four. */
const FIX_MAP = 0x80;
const FIX_ARRAY = 0x90;
const FIX_STRING = 0xa0;
const BYTES_8 = 0xc4;
const BYTES_16 = 0xc5;
const BYTES_32 = 0xc6;
const ARRAY_16 = 0xdc;
const ARRAY_32 = 0xdd;
const MAP_16 = 0xde;
const MAP_32 = 0xdf;

/** Number of items from which a header has 32 bits. */
const LONG = 65_536;

/** The logs that have been told of a lost `Buffer`. */
const warned = new WeakSet<Logger>();

/** @throws {TypeError} If the value is no data. */
export function encodeExact(
  codec: Codec,
  value: unknown,
  logger?: Logger,
): Uint8Array {
  let bytes: Uint8Array;
  try {
    bytes = codec.encode(value);
  } catch {
    // If it has another fault, this explains that.
    bytes = codec.encode(marked(value, 0, new Map()));
  }
  if (!needsLongHeader(codec, value)) return bytes;
  const exact = withBuffers(codec, value, bytes);
  if (!exact && logger && !warned.has(logger)) {
    warned.add(logger);
    logger.warn(
      "a Buffer will arrive as a plain Uint8Array, as it has 64 KiB or more and is the whole value, or is beside such a Uint8Array, or in an array of 65,536 items; pass { file } instead of file, and long bytes of one class only",
    );
  }
  return exact ?? bytes;
}

/** Reverses {@linkcode encodeExact}. */
export function decodeExact(codec: Codec, bytes: Uint8Array): unknown {
  return restoreExact(codec, codec.decode(bytes), bytes, 0);
}

/** Restores a value that a codec has decoded from the bytes at `start`. */
export function restoreExact(
  codec: Codec,
  value: unknown,
  bytes: Uint8Array,
  start: number,
): unknown {
  if (typeof value !== "object") return value;
  const hasBuffers = has32Bits(bytes[start]) && bytes[start + 1] === 0 &&
    bytes[start + 2] === 0 && isMessagePack(codec);
  return hasBuffers || contentOf(value) & HAS_MARK
    ? restored(value, hasBuffers)
    : value;
}

/**
 * Returns true if the codec alone would lose a `Buffer` of a value that it has encoded.
 *
 * @throws {TypeError} If the value has a mark of its own.
 */
export function needsLongHeader(codec: Codec, value: unknown): boolean {
  const content = contentOf(value);
  if (!(content & HAS_MARK)) {
    return content === HAS_BUFFER && isMessagePack(codec);
  }
  throw new TypeError(
    `Cannot encode value: an object whose field "${MARK}" is null would arrive as undefined; rename the field`,
  );
}

/** Returns a value with each decoded `Buffer` as a plain `Uint8Array`. The JSON of the two differs. */
export function withoutBuffers(value: unknown): unknown {
  const plain = (part: unknown): unknown =>
    isRestoredBuffer(part) ? asBytes(part) : mapParts(part, plain);
  return contentOf(value) & HAS_BUFFER ? plain(value) : value;
}

function isMessagePack({ name }: Codec): boolean {
  return name === "msgpack";
}

function isMark(value: object): boolean {
  return MARK in value && value[MARK] === null;
}

/**
 * Returns the bits for what a value has. It runs for each call and each job, so it copies no array or object. It stops
 * below the depth of data, as a result of the gateway may have a cycle.
 */
function contentOf(value: unknown, depth = 0): number {
  if (typeof value !== "object" || value === null) return 0;
  if (depth > MAX_DEPTH) return TOO_DEEP;
  let bits = 0;
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length && bits < TOO_DEEP; i++) {
      if (typeof value[i] === "object") bits |= contentOf(value[i], depth + 1);
    }
    return bits;
  }
  if (value.constructor !== Object && !isRecord(value)) {
    if (value instanceof Map) return contentOf([...value].flat(), depth);
    if (value instanceof Set) return contentOf([...value], depth);
    return isBuffer(value) ? HAS_BUFFER : 0;
  }
  // Any object can be read by name.
  const record = value as Properties;
  for (const name in record) {
    const part = record[name];
    if (typeof part !== "object") continue;
    bits |= part === null && name === MARK
      ? HAS_MARK
      : contentOf(part, depth + 1);
    if (bits >= TOO_DEEP) break;
  }
  return bits;
}

/** Visits each object once, as the paths through objects that refer to each other are countless. */
function marked(
  value: unknown,
  depth: number,
  seen: Map<object, unknown>,
): unknown {
  if (typeof value !== "object" || !value || depth > MAX_DEPTH) return value;
  if (seen.has(value)) return seen.get(value);
  // A cycle stays one, and the codec explains it.
  seen.set(value, value);
  let isChanged = false;
  const copy = mapParts(value, (part, key) => {
    const isItem = part === undefined && typeof key === "number";
    const other = isItem ? { [MARK]: null } : marked(part, depth + 1, seen);
    isChanged ||= !Object.is(other, part);
    return other;
  });
  if (isChanged) seen.set(value, copy);
  return seen.get(value);
}

function restored(value: unknown, hasBuffers: boolean): unknown {
  if (typeof value !== "object" || !value) return value;
  if (value instanceof Uint8Array) {
    return hasBuffers && followsLongHeader(value) ? asBuffer(value) : value;
  }
  if (isMark(value)) return undefined;
  return mapParts(value, (part) => restored(part, hasBuffers));
}

function has32Bits(first: number | undefined): boolean {
  return first === BYTES_32 || first === ARRAY_32 || first === MAP_32;
}

/** Decoded bytes are a view of their source, which has their header in front of them. */
function followsLongHeader(
  { buffer, byteOffset, length }: Uint8Array,
): boolean {
  if (byteOffset < 5) return false;
  const header = new DataView(buffer, byteOffset - 5, 5);
  return header.getUint8(0) === BYTES_32 && header.getUint32(1) === length;
}

/** Returns the bytes of a value with long headers for it and its buffers, or `null` if those cannot tell of them. */
function withBuffers(
  codec: Codec,
  value: unknown,
  bytes: Uint8Array,
): Uint8Array | null {
  if (has32Bits(bytes[0])) return null;
  const given = byteStringsOf(value);
  const views = byteStringsOf(codec.decode(bytes));
  if (views.length !== given.length) return null;
  const starts = new Set([0]);
  for (const [i, { buffer, byteOffset, length }] of views.entries()) {
    const isPlain = !isBuffer(given[i]);
    if (buffer !== bytes.buffer || isPlain && length >= LONG) return null;
    if (isPlain || length >= LONG) continue;
    starts.add(byteOffset - bytes.byteOffset - (length < 256 ? 2 : 3));
  }
  const longer = new Uint8Array(bytes.length + 4 * starts.size);
  let [from, end] = [0, 0];
  const append = (part: ArrayLike<number>): void => {
    longer.set(part, end);
    end += part.length;
  };
  for (const start of starts) {
    const [size, ...header] = longHeaderOf(bytes.subarray(start));
    append(bytes.subarray(from, start));
    append(header);
    from = start + size;
  }
  append(bytes.subarray(from));
  return longer.slice(0, end);
}

/** Returns the byte strings of a value, in the order in which they are encoded. */
function byteStringsOf(value: unknown, all: Uint8Array[] = []): Uint8Array[] {
  if (value instanceof Uint8Array) all.push(value);
  else mapParts(value, (part) => byteStringsOf(part, all));
  return all;
}

/** Returns the size of the first header, and the bytes that replace it. */
function longHeaderOf(
  [first = 0, second = 0, third = 0]: Uint8Array,
): readonly [size: number, ...header: number[]] {
  if (first >= FIX_MAP && first < FIX_STRING) {
    return [1, first < FIX_ARRAY ? MAP_32 : ARRAY_32, 0, 0, 0, first & 0x0f];
  }
  if (first === BYTES_8) return [2, BYTES_32, 0, 0, 0, second];
  const has16Bits = first === BYTES_16 || first === ARRAY_16 ||
    first === MAP_16;
  // Each header of 32 bits follows that of 16 bits.
  return has16Bits ? [3, first + 1, 0, 0, second, third] : [0];
}
