/**
 * Encodes plain data as MessagePack, directly into the buffer of a batch. Maps always have a
 * header of three bytes, as in released versions.
 */

import {
  foreignBytes,
  hasReservedKey,
  isRecord,
  standInOf,
} from "./built_ins.ts";

/** Maximum depth of arrays and maps, as in `DEFAULT_LIMITS`. */
const MAX_DEPTH = 32;
/** Length from which `TextEncoder` is faster than a loop. */
const LONG_TEXT = 64;
/** Length up to which a text is encoded elsewhere and copied. That is faster than to create a view of the target. */
const COPIED_TEXT = 256;

/** Thrown for values that are not plain data. The caller replaces it by an error with the path. */
const notData = new TypeError("Cannot encode value: it is not plain data");
const encoder = new TextEncoder();
/** Holds the UTF-8 of a text that is copied. Its views are kept by their length. */
const copied = new Uint8Array(3 * COPIED_TEXT);
const views = new Array<Uint8Array | undefined>(copied.length + 1);
const number = new DataView(new ArrayBuffer(8));
const { hasOwnProperty } = Object.prototype;

/**
 * Writes a value. Returns its end, or -1 or a position behind the target if it does not fit.
 *
 * @throws {TypeError} If it is not plain data.
 */
export function write(
  value: unknown,
  target: Uint8Array,
  at: number,
  depth = 0,
): number {
  switch (typeof value) {
    case "string":
      return writeText(value, target, at);
    case "number":
      return writeNumber(value, target, at);
    case "boolean":
      target[at] = value ? 0xc3 : 0xc2;
      return at + 1;
    case "bigint":
      return writeBigint(value, target, at);
    case "object":
      if (value !== null) return writeObject(value, target, at, depth);
      target[at] = 0xc0;
      return at + 1;
  }
  throw notData;
}

/** Writes bytes. Returns their end, or -1 if they do not fit. */
export function writeBytes(
  bytes: Uint8Array,
  target: Uint8Array,
  offset: number,
): number {
  const { length } = bytes;
  const end = offset + byteHeaderSize(length) + length;
  if (end > target.length) return -1;
  let at = offset;
  if (length < 0x100) target[at++] = 0xc4;
  else {
    if (length < 0x10000) target[at++] = 0xc5;
    else {
      target[at++] = 0xc6;
      target[at++] = length >>> 24;
      target[at++] = length >>> 16;
    }
    target[at++] = length >>> 8;
  }
  target[at++] = length;
  target.set(bytes, at);
  return end;
}

/** Returns the length of the header of a byte string. */
export function byteHeaderSize(length: number): number {
  return length < 0x100 ? 2 : length < 0x10000 ? 3 : 5;
}

function writeText(text: string, target: Uint8Array, offset: number): number {
  const { length } = text;
  if (length >= LONG_TEXT) return writeLongText(text, target, offset);
  let at = offset;
  if (length < 0x20) target[at++] = 0xa0 | length;
  else {
    target[at++] = 0xd9;
    target[at++] = length;
  }
  for (let i = 0; i < length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 0x80) return writeLongText(text, target, offset);
    target[at++] = code;
  }
  return at;
}

/** Writes a text that is long or not ASCII. */
function writeLongText(
  text: string,
  target: Uint8Array,
  offset: number,
): number {
  if (text.length <= COPIED_TEXT) {
    const { written } = encoder.encodeInto(text, copied);
    const start = offset + textHeaderSize(written);
    if (start + written > target.length) return -1;
    writeTextHeader(target, offset, written);
    target.set(views[written] ??= copied.subarray(0, written), start);
    return start + written;
  }
  // The header is as long as for ASCII. For other texts it may become longer.
  const expected = textHeaderSize(text.length);
  const start = offset + expected;
  if (start + text.length > target.length) return -1;
  const { read, written } = encoder.encodeInto(text, target.subarray(start));
  if (read < text.length) return -1;
  const size = textHeaderSize(written);
  const end = offset + size + written;
  if (end > target.length) return -1;
  if (size > expected) target.copyWithin(offset + size, start, start + written);
  writeTextHeader(target, offset, written);
  return end;
}

function writeTextHeader(target: Uint8Array, at: number, length: number): void {
  if (length < 0x20) target[at] = 0xa0 | length;
  else if (length < 0x100) {
    target[at] = 0xd9;
    target[at + 1] = length;
  } else if (length < 0x10000) writeSize16(target, at, 0xda, length);
  else writeSize32(target, at, 0xdb, length);
}

function textHeaderSize(length: number): number {
  return length < 0x20 ? 1 : length < 0x100 ? 2 : length < 0x10000 ? 3 : 5;
}

function writeNumber(value: number, target: Uint8Array, at: number): number {
  if (value >>> 0 === value) {
    if (value < 0x80) {
      target[at] = value;
      return at + 1;
    }
    if (value < 0x100) {
      target[at] = 0xcc;
      target[at + 1] = value;
      return at + 2;
    }
    if (value < 0x10000) return writeSize16(target, at, 0xcd, value);
    return writeSize32(target, at, 0xce, value);
  }
  if (value >> 0 === value) {
    if (value >= -0x20) {
      target[at] = value;
      return at + 1;
    }
    if (value >= -0x80) {
      target[at] = 0xd0;
      target[at + 1] = value;
      return at + 2;
    }
    if (value >= -0x8000) return writeSize16(target, at, 0xd1, value);
    return writeSize32(target, at, 0xd2, value);
  }
  number.setFloat64(0, value);
  return write64(target, at, 0xcb);
}

function writeBigint(value: bigint, target: Uint8Array, at: number): number {
  if (value >= 2n ** 64n || value < -(2n ** 63n)) throw notData;
  number.setBigInt64(0, value);
  return write64(target, at, value < 2n ** 63n ? 0xd3 : 0xcf);
}

function writeObject(
  value: object,
  target: Uint8Array,
  at: number,
  depth: number,
): number {
  if (isOwnRecord(value)) return writeRecord(value, target, at, depth);
  if (value instanceof Uint8Array) return writeBytes(value, target, at);
  if (Array.isArray(value)) return writeArray(value, target, at, depth);
  if (isRecord(value)) return writeRecord(value, target, at, depth);
  const bytes = foreignBytes(value);
  return bytes === null
    ? writeBuiltIn(value, target, at, depth)
    : writeBytes(bytes, target, at);
}

/** Returns true for most objects without a class. Those of other realms are rare. */
function isOwnRecord(value: object): value is Record<string, unknown> {
  const prototype = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null;
}

/** Writes an object such as a `Date` as a record with a single key. */
function writeBuiltIn(
  value: object,
  target: Uint8Array,
  offset: number,
  depth: number,
): number {
  const standIn = standInOf(value);
  if (standIn === null || depth === MAX_DEPTH) throw notData;
  const at = writeText(
    standIn.key,
    target,
    writeSize16(target, offset, 0xde, 1),
  );
  return at > target.length ? -1 : write(standIn.data, target, at, depth + 1);
}

function writeRecord(
  record: Record<string, unknown>,
  target: Uint8Array,
  offset: number,
  depth: number,
): number {
  if (depth === MAX_DEPTH) throw notData;
  let count = 0;
  let at = offset + 3;
  for (const key in record) {
    if (!hasOwnProperty.call(record, key)) continue;
    if (key === "__proto__") throw notData;
    const value = record[key];
    if (value === undefined) continue; // as in JSON
    at = writeText(key, target, at);
    if (at < 0) return -1;
    at = write(value, target, at, depth + 1);
    if (at < 0 || at > target.length) return -1;
    count++;
  }
  // The only key begins with "_".
  if (count === 1 && target[offset + 4] === 0x5f && hasReservedKey(record)) {
    throw notData;
  }
  if (count < 0x10000) writeSize16(target, offset, 0xde, count);
  else {
    if (at + 2 > target.length) return -1;
    target.copyWithin(offset + 5, offset + 3, at);
    at += 2;
    writeSize32(target, offset, 0xdf, count);
  }
  return at;
}

function writeArray(
  values: readonly unknown[],
  target: Uint8Array,
  offset: number,
  depth: number,
): number {
  if (depth === MAX_DEPTH) throw notData;
  const { length } = values;
  let at = offset + 1;
  if (length < 0x10) target[offset] = 0x90 | length;
  else if (length < 0x10000) at = writeSize16(target, offset, 0xdc, length);
  else at = writeSize32(target, offset, 0xdd, length);
  for (let i = 0; i < length; i++) {
    at = write(values[i], target, at, depth + 1);
    if (at < 0 || at > target.length) return -1;
  }
  return at;
}

function writeSize16(
  target: Uint8Array,
  at: number,
  type: number,
  size: number,
): number {
  target[at] = type;
  target[at + 1] = size >> 8;
  target[at + 2] = size;
  return at + 3;
}

function writeSize32(
  target: Uint8Array,
  at: number,
  type: number,
  size: number,
): number {
  target[at] = type;
  return write32(target, at + 1, size);
}

function write64(target: Uint8Array, at: number, type: number): number {
  target[at] = type;
  write32(target, at + 1, number.getUint32(0));
  return write32(target, at + 5, number.getUint32(4));
}

function write32(target: Uint8Array, at: number, value: number): number {
  target[at] = value >>> 24;
  target[at + 1] = value >>> 16;
  target[at + 2] = value >>> 8;
  target[at + 3] = value;
  return at + 4;
}
