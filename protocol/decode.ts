/** Decodes MessagePack that `scan` has accepted, so that no bounds are checked here. */
import { valueOfStandIn } from "./built_ins.ts";
import { keyAt, scalarAt, scalarSizes, SPECIAL, textAt } from "./flat.ts";
import { view } from "./msgpack_rules.ts";

/** Maximum length of a cached key, in bytes. */
const SHORT_KEY = 31;
const sizes = scalarSizes();
/** Position of the next byte. Decoding calls no other code, so it is never reentered. */
let position = 0;
/** The source as a view for floats, or `null` if there was none yet. */
let floats: DataView | null = null;

/** Decodes the value that begins at `start`. */
export function read(source: Uint8Array, start: number): unknown {
  position = start;
  const value = next(source);
  floats = null;
  return value;
}

function next(source: Uint8Array): unknown {
  const byte = number(source, 1);
  if (byte < 0x80) return byte;
  if (byte >= 0xe0) return byte - 0x100;
  if (byte < 0x90) return readMap(source, byte & 0x0f);
  if (byte < 0xa0) return readArray(source, byte & 0x0f);
  if (byte < 0xc0) return readText(source, byte & 0x1f);
  if (byte === 0xcb) return readFloat(source);
  const size = sizes[byte] ?? SPECIAL;
  if (size !== SPECIAL) {
    position += size;
    return scalarAt(source, position - size, byte);
  }
  switch (byte) {
    case 0xc4:
      return readBytes(source, number(source, 1));
    case 0xc5:
      return readBytes(source, number(source, 2));
    case 0xc6:
      return readBytes(source, number(source, 4));
    case 0xd9:
      return readText(source, number(source, 1));
    case 0xda:
      return readText(source, number(source, 2));
    case 0xdb:
      return readText(source, number(source, 4));
    case 0xdc:
      return readArray(source, number(source, 2));
    case 0xdd:
      return readArray(source, number(source, 4));
    case 0xde:
      return readMap(source, number(source, 2));
  }
  return readMap(source, number(source, 4));
}

function readFloat(source: Uint8Array): number {
  // Faster than to copy the bytes of each number, as there are often many.
  floats ??= new DataView(source.buffer, source.byteOffset, source.length);
  position += 8;
  return floats.getFloat64(position - 8);
}

/** Reads an unsigned number of `size` bytes. */
function number(source: Uint8Array, size: number): number {
  let value = 0;
  for (let i = 0; i < size; i++) value = value << 8 | (source[position++] ?? 0);
  return value >>> 0;
}

function readMap(source: Uint8Array, count: number): unknown {
  const record: Record<string, unknown> = {};
  let key = "";
  for (let i = 0; i < count; i++) {
    key = readKey(source);
    record[key] = next(source);
  }
  return count === 1 && key.startsWith("__")
    ? valueOfStandIn(key, record[key]) ?? record
    : record;
}

function readKey(source: Uint8Array): string {
  const length = (source[position] ?? 0) ^ 0xa0;
  if (length > SHORT_KEY) return String(next(source));
  position += 1 + length;
  return keyAt(source, position - length, length);
}

function readArray(source: Uint8Array, count: number): unknown[] {
  const values: unknown[] = new Array(count);
  for (let i = 0; i < count; i++) values[i] = next(source);
  return values;
}

function readText(source: Uint8Array, length: number): string {
  position += length;
  return textAt(source, position - length, length);
}

function readBytes(source: Uint8Array, length: number): Uint8Array {
  position += length;
  return view(source, position - length, position);
}
