/**
 * A fast path for the most frequent events: small MessagePack maps of scalars and short
 * strings, which are checked and decoded without the general decoder.
 */
/** Number of cached keys. */
const KEYS = 1_024;
/** Maximum length in bytes of a string that is decoded here, and not by `TextDecoder`. */
const SHORT = 48;
/** Value in {@linkcode scalarSizes} for a byte that begins no scalar. */
export const SPECIAL = 0xff;

const sizes = scalarSizes();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
/**
 * Cached keys. A hash of the bytes selects the place, and a newer key replaces an older
 * one.
 */
const keys: (Key | undefined)[] = new Array(KEYS).fill(undefined);
// Character codes of a short string: one reused array for each length.
const units: readonly number[][] = Array.from(
  { length: SHORT + 1 },
  (_, length) => new Array(length).fill(0),
);
const floats = new DataView(new ArrayBuffer(8));

/** A cached key with its bytes. */
interface Key {
  readonly bytes: Uint8Array;
  readonly text: string;
}

/**
 * Returns true if the bytes are a small map of scalars and short strings, as most events
 * are. This takes a third of the time of a scan. False only means that the general scan
 * has to decide.
 */
export function isFlat(
  source: Uint8Array,
  start: number,
  end: number,
): boolean {
  if (end > source.length) return false;
  let position = start;
  const byte = source[position++] ?? 0xc1;
  let entries = byte & 0x0f;
  if (byte === 0xde && source[position] === 0) {
    entries = source[position + 1] ?? 0;
    position += 2;
  } else if (byte < 0x80 || byte > 0x8f) return false;
  for (; entries > 0; entries--) {
    const key = source[position++] ?? 0xc1;
    if (key < 0xa0 || key > 0xbf) return false;
    // This may begin __proto__.
    if (source[position] === 0x5f) return false;
    position += key & 0x1f;
    const value = source[position++] ?? 0xc1;
    if (value < 0x80 || value >= 0xe0) continue;
    let size = sizes[value] ?? SPECIAL;
    if (size === SPECIAL) {
      if (value === 0xd9) size = source[position++] ?? 0;
      else if (value >= 0xa0 && value < 0xc0) size = value & 0x1f;
      else return false;
    }
    position += size;
  }
  return position === end;
}

/** Decodes a map for which {@linkcode isFlat} returned true. */
export function readFlat(
  source: Uint8Array,
  start: number,
): Record<string, unknown> {
  const record: Record<string, unknown> = {};
  let position = start;
  let entries = byteAt(source, position++) & 0x0f;
  if (byteAt(source, start) === 0xde) {
    entries = byteAt(source, position + 1);
    position += 2;
  }
  for (; entries > 0; entries--) {
    const length = byteAt(source, position++) & 0x1f;
    const key = keyAt(source, position, length);
    position += length;
    const byte = byteAt(source, position++);
    if (byte < 0x80) record[key] = byte;
    else if (byte >= 0xe0) record[key] = byte - 0x100;
    else if (byte < 0xc0) {
      const size = byte & 0x1f;
      record[key] = textAt(source, position, size);
      position += size;
    } else if (byte === 0xd9) {
      const size = byteAt(source, position++);
      record[key] = textAt(source, position, size);
      position += size;
    } else {
      record[key] = scalarAt(source, position, byte);
      position += byteAt(sizes, byte);
    }
  }
  return record;
}

/** Decodes a key, or returns it from the cache. */
export function keyAt(source: Uint8Array, at: number, length: number): string {
  const place = (length << 7 ^ byteAt(source, at) << 3 ^
    byteAt(source, at + length - 1)) & (KEYS - 1);
  const known = keys[place];
  if (known !== undefined && isSame(source, at, length, known.bytes)) {
    return known.text;
  }
  // Not `slice`, which returns a view in some subclasses.
  const bytes = new Uint8Array(source.subarray(at, at + length));
  const text = textAt(source, at, length);
  keys[place] = { bytes, text };
  return text;
}

function isSame(
  source: Uint8Array,
  at: number,
  length: number,
  bytes: Uint8Array,
): boolean {
  if (bytes.length !== length) return false;
  for (let i = 0; i < length; i++) {
    if (source[at + i] !== bytes[i]) return false;
  }
  return true;
}

/** Decodes a text. */
export function textAt(source: Uint8Array, at: number, length: number): string {
  const codes = units[length];
  if (codes === undefined) {
    return decoder.decode(source.subarray(at, at + length));
  }
  let all = 0;
  for (let i = 0; i < length; i++) {
    const code = byteAt(source, at + i);
    codes[i] = code;
    all |= code;
  }
  return all < 0x80
    ? String.fromCharCode.apply(null, codes)
    : decoder.decode(source.subarray(at, at + length));
}

/** Decodes a scalar whose first byte is `byte` and whose other bytes begin at `at`. */
export function scalarAt(
  source: Uint8Array,
  at: number,
  byte: number,
): unknown {
  switch (byte) {
    case 0xc0:
      return null;
    case 0xc2:
      return false;
    case 0xc3:
      return true;
    case 0xcc:
      return byteAt(source, at);
    case 0xcd:
      return byteAt(source, at) << 8 | byteAt(source, at + 1);
    case 0xce:
      return int32At(source, at) >>> 0;
    case 0xd0:
      return byteAt(source, at) << 24 >> 24;
    case 0xd1:
      return (byteAt(source, at) << 24 | byteAt(source, at + 1) << 16) >> 16;
    case 0xd2:
      return int32At(source, at);
    case 0xca:
      floats.setInt32(0, int32At(source, at));
      return floats.getFloat32(0);
  }
  floats.setInt32(0, int32At(source, at));
  floats.setInt32(4, int32At(source, at + 4));
  if (byte === 0xcb) return floats.getFloat64(0);
  return byte === 0xcf ? floats.getBigUint64(0) : floats.getBigInt64(0);
}

function int32At(source: Uint8Array, at: number): number {
  return byteAt(source, at) << 24 | byteAt(source, at + 1) << 16 |
    byteAt(source, at + 2) << 8 | byteAt(source, at + 3);
}

// The caller has checked the bounds. The `?? 0` only satisfies the type checker.
function byteAt(source: Uint8Array, at: number): number {
  return source[at] ?? 0;
}

/**
 * Returns the number of bytes that follow the first byte of a number, a boolean or null.
 */
export function scalarSizes(): Uint8Array {
  const table = new Uint8Array(256);
  table.fill(SPECIAL, 0x80, 0xe0);
  table.fill(0, 0xc2, 0xc4); // false, true
  table[0xc0] = 0;
  table[0xca] = 4;
  table[0xcb] = 8;
  for (let power = 0; power < 4; power++) {
    table[0xcc + power] = 1 << power;
    table[0xd0 + power] = 1 << power;
  }
  return table;
}
