/**
 * Creates the published messages, and checks those that arrive. Runs in any runtime.
 *
 * @module
 */

import type { Kind } from "./peer.ts";

/** An object that takes 128 bytes in MessagePack, in which maps have a header of three bytes. */
export interface Item {
  /** The sequence number. */
  readonly id: number;
  /** The same text in all objects. */
  readonly name: string;
  /** A text that ends in a checksum of the sequence number. */
  readonly s: string;
}

/** Kinds whose messages are bytes: a sequence number, a pattern, and a checksum. */
export type BytesKind = Exclude<Kind, "object128">;

/** The first sequence number. From here on, all numbers take five bytes in MessagePack. */
export const FIRST = 1_000_000;

/** Length of the messages, in bytes. */
export const SIZES: Readonly<Record<Kind, number>> = {
  object128: 128,
  bytes128: 128,
  bytes1k: 1_024,
  bytes64k: 65_536,
};

const NAME = "order.created";
const TEXTS: readonly string[] = Array.from(
  { length: 256 },
  (_, sum) => "x".repeat(92) + sum.toString(16).padStart(2, "0"),
);
const ENDS = 4;

/**
 * Returns the kind with a name.
 *
 * @throws {TypeError} If the name is unknown.
 */
export function kindOf(name: string): Kind {
  switch (name) {
    case "object128":
    case "bytes128":
    case "bytes1k":
    case "bytes64k":
      return name;
  }
  throw new TypeError(`There is no kind "${name}"`);
}

/** Creates the object with a sequence number. */
export function itemOf(sequence: number): Item {
  return { id: sequence, name: NAME, s: textOf(sequence) };
}

/** Returns true if a decoded value has the fields of an object of the benchmark. */
export function isItem(value: unknown): value is Item {
  return typeof value === "object" && value !== null && "id" in value &&
    "name" in value && "s" in value;
}

/** Returns true if an object is equal to the one with its sequence number. */
export function isRight({ id, name, s }: Item): boolean {
  return name === NAME && s === textOf(id);
}

/**
 * Creates bytes without a sequence number, for {@linkcode stamp}. If a system keeps the
 * bytes that it sends, stamp a copy.
 */
export function template(length: number): Uint8Array<ArrayBuffer> {
  return Uint8Array.from({ length }, (_, index) => patternAt(index));
}

/** Writes a sequence number and its checksum into bytes, and returns them. */
export function stamp<Bytes extends Uint8Array>(
  bytes: Bytes,
  sequence: number,
): Bytes {
  writeNumber(bytes, 0, sequence);
  writeNumber(bytes, bytes.length - ENDS, checksum(sequence));
  return bytes;
}

/** Returns the sequence number of bytes; -1 if the checksum is wrong. */
export function sequenceOf(bytes: Uint8Array): number {
  if (bytes.length < 2 * ENDS) return -1;
  const sequence = readNumber(bytes, 0);
  const sum = readNumber(bytes, bytes.length - ENDS);
  return sum === checksum(sequence) ? sequence : -1;
}

/** Returns true if all bytes match the sequence number. */
export function isWhole(bytes: Uint8Array, sequence: number): boolean {
  if (sequenceOf(bytes) !== sequence) return false;
  for (let index = ENDS; index < bytes.length - ENDS; index++) {
    if (bytes[index] !== patternAt(index)) return false;
  }
  return true;
}

function textOf(sequence: number): string {
  return TEXTS[checksum(sequence) >>> 24] ?? "";
}

function checksum(sequence: number): number {
  return Math.imul(sequence, 0x9e3779b1) >>> 0;
}

function patternAt(index: number): number {
  return (7 + 31 * index) & 0xff;
}

// Creating a `DataView` for each message would take longer than sending the message.
function readNumber(bytes: Uint8Array, start: number): number {
  const high = (bytes[start] ?? 0) << 24 | (bytes[start + 1] ?? 0) << 16;
  const low = (bytes[start + 2] ?? 0) << 8 | (bytes[start + 3] ?? 0);
  return (high | low) >>> 0;
}

function writeNumber(bytes: Uint8Array, start: number, value: number): void {
  bytes[start] = value >>> 24;
  bytes[start + 1] = value >>> 16;
  bytes[start + 2] = value >>> 8;
  bytes[start + 3] = value;
}
