/** Reads and writes binary messages and rows. */
import { getU32, getU48, getU64, putU32, putU48, putU64 } from "./numbers.ts";
import type { BufferCodec, Codec, ViewCount } from "@devts/protocol";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
/** Maximum length of texts that are encoded in a loop, which is faster for short ones. */
const SHORT = 32;
/** Reused arrays for the characters of short texts, one for each length. */
const units: readonly number[][] = Array.from(
  { length: SHORT + 1 },
  (_, length) => new Array(length).fill(0),
);
/** Size of the time in front of a value that expires, in bytes. */
export const EXPIRY_SIZE = 6;
/** Default name of the contents that a {@linkcode Reader} reads, for errors. */
const STATE = "replicated state";
/** Length that stands for `null`. */
const NULL = 0xffff_ffff;
/** Maximum length of a number with 7 bits in each byte, in bytes. */
export const MAX_NUMBER = 8;

/** Length of the buffers that short pieces share, in bytes. */
const SHARED = 8_192;

/** Writes numbers, texts and values to a buffer that grows. */
export class Writer {
  /** Position of the next write. */
  at = 0;
  bytes: Uint8Array<ArrayBuffer>;

  constructor(size: number) {
    this.bytes = new Uint8Array(size);
  }

  /** Makes room for `size` more bytes. */
  room(size: number): void {
    if (this.at + size <= this.bytes.length) return;
    const longer = new Uint8Array(
      Math.max(2 * this.bytes.length, this.at + size),
    );
    longer.set(this.bytes.subarray(0, this.at));
    this.bytes = longer;
  }

  u8(value: number): void {
    this.room(1);
    this.bytes[this.at++] = value;
  }

  u16(value: number): void {
    this.room(2);
    const { bytes, at } = this;
    bytes[at] = value >>> 8;
    bytes[at + 1] = value;
    this.at = at + 2;
  }

  u32(value: number): void {
    this.room(4);
    putU32(this.bytes, this.at, value);
    this.at += 4;
  }

  u48(value: number): void {
    this.room(6);
    putU48(this.bytes, this.at, value);
    this.at += 6;
  }

  /** Writes a safe integer of 0 or more. */
  u64(value: number): void {
    this.room(8);
    putU64(this.bytes, this.at, value);
    this.at += 8;
  }

  /** Writes a number below 2^48 with 7 bits in each byte, so that small ones take one. */
  number(value: number): void {
    this.room(MAX_NUMBER);
    const { bytes } = this;
    let { at } = this;
    let left = value;
    for (; left >= 2 ** 31; left = Math.floor(left / 0x80)) {
      bytes[at++] = 0x80 | left % 0x80;
    }
    for (; left >= 0x80; left >>>= 7) bytes[at++] = 0x80 | left & 0x7f;
    bytes[at++] = left;
    this.at = at;
  }

  /** Writes any number, as IEEE 754 has it. */
  f64(value: number): void {
    this.room(8);
    new DataView(this.bytes.buffer).setFloat64(this.at, value);
    this.at += 8;
  }

  /**
   * Writes a text of at most 255 bytes after its length.
   *
   * @throws {RangeError} If it is longer.
   */
  shortText(value: string): void {
    this.room(1 + maxUtf8Length(value));
    const start = this.at + 1;
    const length = putText(this.bytes, start, value) - start;
    if (length > 0xff) {
      throw new RangeError(`Cannot write a text of ${length} bytes: 255 fit`);
    }
    this.bytes[this.at] = length;
    this.at = start + length;
  }

  /** Writes a text of at most 65,535 bytes after its length. */
  text(value: string): void {
    this.room(2 + maxUtf8Length(value));
    const start = this.at + 2;
    const end = putText(this.bytes, start, value);
    this.u16(end - start);
    this.at = end;
  }

  /**
   * Writes a value after its length, and returns that length in bytes.
   *
   * @param expires A time to write in front of the value, in ms since 1970, or 0.
   */
  value(codec: ValueCodec, value: unknown, expires = 0): number {
    this.room(4 + EXPIRY_SIZE + 64);
    const start = this.at + 4;
    const from = expires > 0 ? start + EXPIRY_SIZE : start;
    const end = codec.encodeInto(value, this, from);
    if (expires > 0) putU48(this.bytes, start, expires);
    putU32(this.bytes, this.at, end - start);
    this.at = end;
    return end - start;
  }

  /** Copies bytes. */
  append(bytes: Uint8Array): void {
    this.room(bytes.length);
    this.bytes.set(bytes, this.at);
    this.at += bytes.length;
  }

  /** Writes bytes after their length, or `null`. */
  bytesOrNull(value: Uint8Array | null): void {
    this.u32(value?.length ?? NULL);
    if (value !== null) this.append(value);
  }

  /** Returns a copy of all written bytes. */
  copy(): Uint8Array<ArrayBuffer> {
    return this.bytes.slice(0, this.at);
  }

  /** Returns a view of the written bytes from `start` on, which is valid until they are written again. */
  view(start = 0): Uint8Array<ArrayBuffer> {
    return this.bytes.subarray(start, this.at);
  }
}

/**
 * Memory for short pieces of bytes that are not written again. In Deno, a new buffer takes longer than
 * writing most pieces.
 */
export class SharedBuffer {
  #writer = new Writer(0);

  /** Returns a writer with room for a piece of `size` bytes after all earlier ones. */
  writer(size: number): Writer {
    const { at, bytes } = this.#writer;
    if (at + size > bytes.length) {
      this.#writer = new Writer(Math.max(SHARED, size));
    }
    return this.#writer;
  }
}

/**
 * Reads the bytes of a {@linkcode Writer}. Any other bytes cause a `SyntaxError` at worst, which
 * names `what` was to be read.
 */
export class Reader {
  at: number;
  /** All bytes, also those that have been read. */
  readonly source: Uint8Array;
  readonly #end: number;
  readonly #what: string;

  constructor(source: Uint8Array, at = 0, what: string = STATE) {
    this.source = source;
    this.at = at;
    this.#end = source.length;
    this.#what = what;
  }

  /** `true` if all bytes have been read. */
  get done(): boolean {
    return this.at === this.#end;
  }

  /** Number of bytes that have not been read. */
  get left(): number {
    return this.#end - this.at;
  }

  u8(): number {
    return this.source[this.#take(1)] ?? 0;
  }

  u16(): number {
    const at = this.#take(2);
    const bytes = this.source;
    return (bytes[at] ?? 0) << 8 | (bytes[at + 1] ?? 0);
  }

  u32(): number {
    return getU32(this.source, this.#take(4));
  }

  u48(): number {
    return getU48(this.source, this.#take(6));
  }

  /** @throws {SyntaxError} If the number is no safe integer. */
  u64(): number {
    const value = getU64(this.source, this.#take(8));
    if (Number.isSafeInteger(value)) return value;
    throw this.malformed("a number is too large");
  }

  /** Reads a number of {@linkcode Writer.number}. */
  number(): number {
    let value = 0;
    for (let scale = 1; scale < 2 ** 49; scale *= 0x80) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
    throw this.malformed("a number is too long");
  }

  f64(): number {
    const { buffer, byteOffset } = this.source;
    return new DataView(buffer, byteOffset).getFloat64(this.#take(8));
  }

  /** @throws {SyntaxError} If the text is not UTF-8. */
  text(): string {
    return this.#text(this.u16());
  }

  /** @throws {SyntaxError} If the text is not UTF-8. */
  shortText(): string {
    return this.#text(this.u8());
  }

  /** Returns a view of the next bytes, or `null`. */
  bytesOrNull(): Uint8Array | null {
    const length = this.u32();
    return length === NULL ? null : this.view(length);
  }

  /** Returns a view of the next bytes. */
  view(length: number): Uint8Array {
    const start = this.#take(length);
    return this.source.subarray(start, this.at);
  }

  /** Returns a view of all bytes that are left. */
  rest(): Uint8Array {
    return this.view(this.left);
  }

  /** Skips bytes, and returns the position after them. */
  skip(length: number): number {
    this.#take(length);
    return this.at;
  }

  /** Returns the error for malformed bytes. */
  malformed(why: string): SyntaxError {
    return malformed(why, this.#what);
  }

  #text(length: number): string {
    const start = this.#take(length);
    const text = getText(this.source, start, start + length);
    if (text === null) throw this.malformed("a text is not UTF-8");
    return text;
  }

  #take(size: number): number {
    const { at } = this;
    if (size > this.#end - at) throw this.malformed("it is cut short");
    this.at = at + size;
    return at;
  }
}

/** Encodes and decodes values, without copies if the codec supports that. */
export class ValueCodec {
  readonly #codec: Codec;
  readonly #inPlace: BufferCodec | null;
  readonly #views: ViewCount | null;

  constructor(codec: Codec) {
    this.#codec = codec;
    this.#inPlace = isBufferCodec(codec) ? codec : null;
    this.#views = countsViews(codec) ? codec : null;
  }

  /** Encodes a value into the buffer of a writer, and returns its end. */
  encodeInto(value: unknown, writer: Writer, start: number): number {
    const end = this.#inPlace?.encodeInto(value, writer.bytes, start) ?? -1;
    if (end >= 0) return end;
    const encoded = this.#codec.encode(value);
    writer.room(4 + EXPIRY_SIZE + encoded.length);
    writer.bytes.set(encoded, start);
    return start + encoded.length;
  }

  /**
   * Decodes a value from a part of `source`. The value does not share memory with `source`,
   * as it is kept for long.
   */
  decode(source: Uint8Array, start: number, end: number): unknown {
    const counter = this.#views;
    if (!counter || !this.#inPlace) {
      return this.#codec.decode(source.slice(start, end));
    }
    const { views } = counter;
    const value = this.#inPlace.decodeAt(source, start, end);
    if (views === counter.views) return value;
    return this.#codec.decode(source.slice(start, end));
  }
}

/** Returns an upper bound of the length of a string in UTF-8, in bytes: a code unit takes at most three. */
export function maxUtf8Length(text: string): number {
  return 3 * text.length;
}

/** Returns the error for malformed bytes. */
export function malformed(why: string, what: string = STATE): SyntaxError {
  return new SyntaxError(`Cannot read ${what}: ${why}`);
}

/** Returns true if the codec can encode into a buffer and decode from it. */
export function isBufferCodec<C extends Codec>(
  codec: C,
): codec is C & BufferCodec {
  return "encodeInto" in codec && typeof codec.encodeInto === "function" &&
    "decodeAt" in codec && typeof codec.decodeAt === "function";
}

function countsViews(codec: object): codec is ViewCount {
  return "views" in codec;
}

function putText(bytes: Uint8Array, start: number, text: string): number {
  const { length } = text;
  if (length > SHORT) return start + encode(bytes, start, text);
  for (let i = 0; i < length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 0x80) return start + encode(bytes, start, text);
    bytes[start + i] = code;
  }
  return start + length;
}

function encode(bytes: Uint8Array, start: number, text: string): number {
  return encoder.encodeInto(text, bytes.subarray(start)).written;
}

/** Returns a text, or `null` if it is not UTF-8. */
function getText(bytes: Uint8Array, start: number, end: number): string | null {
  const length = end - start;
  const codes = units[length];
  if (codes === undefined) return decode(bytes, start, end);
  for (let i = 0; i < length; i++) {
    const code = bytes[start + i] ?? 0;
    if (code >= 0x80) return decode(bytes, start, end);
    codes[i] = code;
  }
  return String.fromCharCode.apply(null, codes);
}

function decode(bytes: Uint8Array, start: number, end: number): string | null {
  try {
    return decoder.decode(bytes.subarray(start, end));
  } catch {
    return null;
  }
}
