/**
 * Checks MessagePack before it is decoded, without recursion or allocation.
 *
 * ```ts
 * import { scan } from "@devts/protocol/scan";
 * import { assertThrows } from "@std/assert";
 *
 * scan(Uint8Array.of(0x92, 0x01, 0xa1, 0x78), 0, 4); // [1, "x"]
 *
 * const bomb = new Uint8Array(1000).fill(0x91);
 * assertThrows(() => scan(bomb, 0, 1000), SyntaxError, "deeper than 32 levels");
 * ```
 *
 * @module
 */

import { isFlat, scalarSizes, SPECIAL } from "./flat.ts";
import { findHollow } from "./hollow.ts";

/** Limits of {@linkcode scan}. */
export interface ScanLimits {
  /**
   * Maximum nesting depth of arrays and maps: 1 to 1,024.
   *
   * @default {32}
   */
  readonly depth?: number;
  /**
   * Maximum number of values in all, including keys: 1 to 2^24.
   *
   * @default {16777216}
   */
  readonly items?: number;
  /**
   * Maximum number of entries in an array or a map: 0 to 2^24.
   *
   * @default {16777216}
   */
  readonly entries?: number;
  /**
   * Maximum number of arrays, maps and byte strings: 0 to 2^24. Each takes about 100
   * bytes of memory once decoded, even if it is empty.
   *
   * @default {1048576}
   */
  readonly objects?: number;
}

/** Default limits of {@linkcode scan}, which all codecs of this package use. */
export const DEFAULT_LIMITS: Readonly<Required<ScanLimits>> = {
  depth: 32,
  items: 2 ** 24,
  entries: 2 ** 24,
  objects: 2 ** 20,
};

const sizes = scalarSizes();
// Remaining values of each open container. The scan calls no other code, so it is never
// reentered and can share this array.
const sharedStack = new Int32Array(DEFAULT_LIMITS.depth);

/**
 * Checks that `source` contains exactly one MessagePack value from `start` to `end`,
 * which all decoders of this package decode safely and to the same result.
 *
 * - It is within the limits, which bound the memory and the stack for decoding.
 * - It has at most 65,536 more arrays and maps than other values, so it is not mostly
 *   empty ones.
 * - No declared count or length exceeds the remaining bytes.
 * - Keys are strings or integers of at most 32 bits, and none is `__proto__`.
 * - There are no extension types, and so no timestamps, and no byte 0xc1.
 *
 * It does not check UTF-8: malformed sequences are decoded as U+FFFD.
 *
 * @param source The bytes.
 * @param start Position of the first byte.
 * @param end Position after the last byte.
 * @param limits The limits.
 * @returns The number of byte strings, which decoders return as views of `source`.
 * @throws {SyntaxError} If the bytes are not such a value.
 * @throws {RangeError} If the range is not within `source`, or a limit is out of range.
 */
export function scan(
  source: Uint8Array,
  start: number,
  end: number,
  limits: ScanLimits = DEFAULT_LIMITS,
): number {
  if (!(start >= 0 && start <= end && end <= source.length)) {
    throw new RangeError(
      `Cannot scan bytes ${start} to ${end} of ${source.length}`,
    );
  }
  if (limits === DEFAULT_LIMITS && isFlat(source, start, end)) return 0;
  const {
    depth: maxDepth,
    items: maxItems,
    entries: maxEntries,
    objects: maxObjects,
  } = limits === DEFAULT_LIMITS ? DEFAULT_LIMITS : checked(limits);
  const stack = maxDepth <= sharedStack.length
    ? sharedStack
    : new Int32Array(maxDepth);
  let position = start;
  // The open container: number of remaining values, and 1 if every other one is a key.
  let left = 1;
  let isMap = 0;
  let depth = 0;
  let items = 1;
  let containers = 0;
  let byteStrings = 0;
  for (;;) {
    while (left === 0) {
      if (depth === 0) {
        checkEnd(position, end);
        checkObjects(items, containers, byteStrings, maxObjects);
        return byteStrings;
      }
      const outer = stack[--depth] ?? 0;
      left = outer >>> 1;
      isMap = outer & 1;
    }
    if (position >= end) throw early();
    const byte = source[position++] ?? 0xc1;
    left--;
    const isKey = isMap === 1 && (left & 1) === 1;
    if (byte >= 0xa0 && byte < 0xc0) {
      const length = byte & 0x1f;
      checkString(source, position, length, isKey);
      position += length;
      continue;
    }
    if (isKey && !mayBeKey(byte)) {
      throw refused(
        "a key of a map is neither a string nor an integer of 32 bits",
      );
    }
    const size = sizes[byte] ?? SPECIAL;
    if (size !== SPECIAL) {
      position += size;
      continue;
    }
    let count = 0;
    let opensMap = 0;
    if (byte < 0xa0) {
      count = byte & 0x0f;
      opensMap = byte < 0x90 ? 1 : 0;
    } else {
      switch (byte) {
        case 0xc4:
          position += 1 + uint8(source, position);
          byteStrings++;
          continue;
        case 0xc5:
          position += 2 + uint16(source, position);
          byteStrings++;
          continue;
        case 0xc6:
          position += 4 + uint32(source, position);
          byteStrings++;
          continue;
        case 0xd9: {
          const length = uint8(source, position++);
          checkString(source, position, length, isKey);
          position += length;
          continue;
        }
        case 0xda: {
          const length = uint16(source, position);
          position += 2;
          checkString(source, position, length, isKey);
          position += length;
          continue;
        }
        case 0xdb: {
          const length = uint32(source, position);
          position += 4;
          checkString(source, position, length, isKey);
          position += length;
          continue;
        }
        case 0xdc:
        case 0xde:
          count = uint16(source, position);
          position += 2;
          opensMap = byte === 0xde ? 1 : 0;
          break;
        case 0xdd:
        case 0xdf:
          count = uint32(source, position);
          position += 4;
          opensMap = byte === 0xdf ? 1 : 0;
          break;
        case 0xc1:
          throw refused("the byte 0xc1 begins no value");
        default:
          throw refused("extension types are not accepted");
      }
    }
    if (count > maxEntries) {
      throw refused(`a container has more than ${maxEntries} entries`);
    }
    count <<= opensMap;
    if (count > end - position) throw early();
    items += count;
    if (items > maxItems) throw refused(`it has more than ${maxItems} items`);
    if (depth === maxDepth) {
      throw refused(`nested deeper than ${maxDepth} levels`);
    }
    containers++;
    stack[depth++] = left << 1 | isMap;
    left = count;
    isMap = opensMap;
  }
}

function mayBeKey(byte: number): boolean {
  if (byte < 0x80 || byte >= 0xe0) return true;
  if (byte < 0xc0) return byte >= 0xa0;
  return byte >= 0xcc && byte <= 0xce || byte >= 0xd0 && byte <= 0xd2 ||
    byte >= 0xd9 && byte <= 0xdb;
}

// This may read past the end of the value, but only if `scan` refuses it anyway.
function checkString(
  source: Uint8Array,
  at: number,
  length: number,
  isKey: boolean,
): void {
  if (isKey && length === 9 && isProto(source, at)) {
    throw refused("a key of a map is __proto__");
  }
}

function isProto(source: Uint8Array, at: number): boolean {
  for (let i = 0; i < 9; i++) {
    if (source[at + i] !== "__proto__".charCodeAt(i)) return false;
  }
  return true;
}

function uint8(source: Uint8Array, at: number): number {
  return source[at] ?? 0;
}

function uint16(source: Uint8Array, at: number): number {
  return (source[at] ?? 0) << 8 | (source[at + 1] ?? 0);
}

function uint32(source: Uint8Array, at: number): number {
  return uint16(source, at) * 0x10000 + uint16(source, at + 2);
}

function checked(limits: ScanLimits): Required<ScanLimits> {
  const { depth, items, entries, objects } = { ...DEFAULT_LIMITS, ...limits };
  checkLimit("depth", depth, 1, 1024);
  checkLimit("items", items, 1, 2 ** 24);
  checkLimit("entries", entries, 0, 2 ** 24);
  checkLimit("objects", objects, 0, 2 ** 24);
  return { depth, items, entries, objects };
}

function checkLimit(
  name: keyof ScanLimits,
  value: number,
  least: number,
  most: number,
): void {
  if (Number.isInteger(value) && value >= least && value <= most) return;
  throw new RangeError(
    `Cannot scan with ${name} ${value}: must be from ${least} to ${most}`,
  );
}

function checkEnd(position: number, end: number): void {
  if (position > end) throw early();
  if (position < end) throw refused("bytes follow the value");
}

function checkObjects(
  items: number,
  containers: number,
  byteStrings: number,
  max: number,
): void {
  if (containers + byteStrings > max) {
    throw refused(`it has more than ${max} arrays, maps and byte strings`);
  }
  const hollow = findHollow(items, containers);
  if (hollow !== null) throw refused(hollow);
}

function early(): SyntaxError {
  return refused("it ends early");
}

function refused(why: string): SyntaxError {
  return new SyntaxError(`Cannot decode MessagePack: ${why}`);
}
