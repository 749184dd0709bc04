/**
 * Keeps two things that codecs lose, for the data of objects, jobs, topics and workflows. Events do without.
 *
 * - `undefined` in an array, a map or a set becomes the mark `{ "devts:mark": null }`.
 * - A value that has a `Buffer` begins with a longer header than it needs: MessagePack has one of 32 bits for each
 *   array, map and byte string. Its byte strings are then decoded as buffers. 0.5.0 reads such a value like any other.
 *   An outermost array or byte string of 65,536 items needs that header anyway, so it cannot tell of a `Buffer`.
 */
import type { Codec } from "@devts/protocol";
import { asBuffer, asBytes, isBuffer, isRestoredBuffer } from "./buffers.ts";
import type { Properties } from "../common/properties.ts";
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

/** @throws {TypeError} If the value is no data. */
export function encodeExact(codec: Codec, value: unknown): Uint8Array {
  let bytes: Uint8Array;
  try {
    bytes = codec.encode(value);
  } catch {
    // If it has another fault, this explains that.
    bytes = codec.encode(marked(value, 0, new Map()));
  }
  return needsLongHeader(codec, value) ? withLongHeader(bytes) : bytes;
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
  const first = bytes[start];
  const hasBuffers =
    (first === BYTES_32 || first === ARRAY_32 || first === MAP_32) &&
    bytes[start + 1] === 0 && bytes[start + 2] === 0 && isMessagePack(codec);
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

/** Returns a value with each decoded `Buffer` as the `Uint8Array` that 0.5.0 has decoded. The JSON of the two differs. */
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
  if (value instanceof Uint8Array) return hasBuffers ? asBuffer(value) : value;
  if (isMark(value)) return undefined;
  return mapParts(value, (part) => restored(part, hasBuffers));
}

function withLongHeader(bytes: Uint8Array): Uint8Array {
  const [first = 0, second = 0, third = 0] = bytes;
  const replaced = (size: number, ...header: number[]): Uint8Array => {
    const longer = new Uint8Array(header.length + bytes.length - size);
    longer.set(header);
    longer.set(bytes.subarray(size), header.length);
    return longer;
  };
  if (first >= FIX_MAP && first < FIX_STRING) {
    const type = first < FIX_ARRAY ? MAP_32 : ARRAY_32;
    return replaced(1, type, 0, 0, 0, first & 0x0f);
  }
  if (first === BYTES_8) return replaced(2, BYTES_32, 0, 0, 0, second);
  const has16Bits = first === BYTES_16 || first === ARRAY_16 ||
    first === MAP_16;
  // Each header of 32 bits follows that of 16 bits.
  return has16Bits ? replaced(3, first + 1, 0, 0, second, third) : bytes;
}
