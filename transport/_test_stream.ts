/** A stream and helpers for the tests of framing. It registers no tests. */
import { assert, assertEquals } from "@std/assert";
import type { ByteStream } from "./framing.ts";

export const REMOTE = "test://peer";
export const KIB = 1024;

/** A stream whose other end is the test. */
export class TestStream implements ByteStream {
  /** The bytes of each write. */
  readonly written: Uint8Array[] = [];
  /** The memory of each write. */
  readonly memory: ArrayBufferLike[] = [];
  /** The size of each read buffer. */
  readonly readSizes: number[] = [];
  /** The arguments of each `close`. */
  readonly closedWith: (Error | undefined)[] = [];
  /** Maximum number of bytes that one write accepts. */
  maxWrite = Infinity;
  readonly #input: Uint8Array[];
  #gate: Promise<void> | undefined;

  constructor(...input: Uint8Array[]) {
    this.#input = input.filter((chunk) => chunk.length > 0);
  }

  /** Blocks writes until the gate opens. */
  holdWrites(gate: Promise<void>): void {
    this.#gate = gate;
  }

  read(buffer: Uint8Array): Promise<number | null> {
    this.readSizes.push(buffer.length);
    const chunk = this.#input.shift();
    if (chunk === undefined) return Promise.resolve(null);
    const taken = chunk.subarray(0, buffer.length);
    buffer.set(taken);
    if (taken.length < chunk.length) {
      this.#input.unshift(chunk.subarray(taken.length));
    }
    return Promise.resolve(taken.length);
  }

  async write(bytes: Uint8Array): Promise<number> {
    this.memory.push(bytes.buffer);
    await this.#gate;
    const taken = bytes.slice(0, Math.min(bytes.length, this.maxWrite));
    this.written.push(taken);
    return taken.length;
  }

  close(reason?: Error): void {
    this.closedWith.push(reason);
  }
}

/** Joins parts. */
export function join(...parts: Uint8Array[]): Uint8Array {
  return joined(parts);
}

export function framed(message: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(4 + message.length);
  new DataView(bytes.buffer).setUint32(0, message.length);
  bytes.set(message, 4);
  return bytes;
}

export function filled(size: number, byte: number): Uint8Array {
  return new Uint8Array(size).fill(byte);
}

/** Returns irregular bytes that depend only on the number. */
export function noise(number: number, size: number): Uint8Array {
  const bytes = new Uint8Array(size);
  let state = number * 7919 + 1;
  for (let index = 0; index < size; index++) {
    state = (state * 1103515245 + 12345) % 2147483648;
    bytes[index] = state >>> 16;
  }
  return bytes;
}

/** Compares bytes that are too long to print. */
export function assertSame(
  actual: Uint8Array | null | undefined,
  expected: Uint8Array,
  what = "",
): void {
  assert(actual instanceof Uint8Array, `${what}: ${actual}`);
  assertEquals(actual.length, expected.length, what);
  const index = expected.findIndex((byte, index) => actual[index] !== byte);
  assertEquals(index, -1, `${what}: the byte at ${index} differs`);
}

/** Waits for a number of microtasks. */
export async function ticks(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await null;
}

/** Joins many parts. */
export function joined(parts: readonly Uint8Array[]): Uint8Array {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/** Cuts bytes into pieces of these sizes, repeatedly. */
export function cutUp(
  bytes: Uint8Array,
  sizes: readonly number[],
): Uint8Array[] {
  const pieces: Uint8Array[] = [];
  for (let start = 0; start < bytes.length;) {
    const size = sizes[pieces.length % sizes.length] ?? bytes.length;
    pieces.push(bytes.slice(start, start + size));
    start += size;
  }
  return pieces;
}
