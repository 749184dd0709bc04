/**
 * Encodes and decodes the arguments and results of calls. Short ones share a buffer: an array for each
 * would take longer than all other steps of a call together.
 */
import type { Codec } from "@devts/protocol";
import {
  encodeExact,
  needsLongHeader,
  restoreExact,
} from "../../wire/exact_data.ts";
import type { Logger } from "../../types.ts";
import { isBuffer } from "../../wire/buffers.ts";
import { type Reader, ValueCodec, Writer } from "../../wire/bytes.ts";

/** Length of a buffer that encoded values share, in bytes. */
const BUFFER = 8_192;
/** Room that a buffer needs for another value, in bytes. */
const MIN_ROOM = 64;
/** Length up to which a loop copies faster than the runtime, in bytes. */
const SHORT = 32;

/** An encoded value: a part of a buffer, which is not written again. */
export interface Encoded {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** First byte of encoded arguments. */
const SINGLE = 1;
const SEVERAL = 2;
/** First bytes of arguments with marks for `undefined`. Outboxes store them. */
const MARKED = [3, 0xc1] as const;
const NOTHING = encodedIn(new Uint8Array(0));
const NO_LIST: readonly unknown[] = [];

/** Encodes and decodes values. */
export class Encoder {
  readonly #codec: Codec;
  readonly #values: ValueCodec;
  readonly #logger: Logger | undefined;
  #writer: Writer | null = null;

  constructor(codec: Codec, logger?: Logger) {
    this.#logger = logger;
    this.#codec = codec;
    this.#values = new ValueCodec(codec);
  }

  /** Encodes a value, with a byte in front of it unless `first` is -1. */
  encode(value: unknown, first = -1): Encoded {
    return this.#encodePlain(value, first) ??
      this.#encodeExact(value, first < 0 ? [] : [first]);
  }

  #encodeExact(value: unknown, front: readonly number[]): Encoded {
    const exact = encodeExact(this.#codec, value, this.#logger);
    const bytes = new Uint8Array(front.length + exact.length);
    bytes.set(front);
    bytes.set(exact, front.length);
    return encodedIn(bytes);
  }

  /** Returns `null` if the codec refuses the value, which may only need marks. */
  #encodePlain(value: unknown, first: number): Encoded | null {
    const known = this.#writer;
    const writer = known !== null && known.at + MIN_ROOM <= BUFFER
      ? known
      : new Writer(BUFFER);
    // A getter of the value may call an object.
    this.#writer = null;
    const start = writer.at;
    const from = first < 0 ? start : start + 1;
    let end: number;
    try {
      end = this.#values.encodeInto(value, writer, from);
    } catch {
      return null;
    }
    if (needsLongHeader(this.#codec, value)) {
      return this.#encodeExact(value, first < 0 ? [] : [first]);
    }
    const { bytes } = writer;
    if (first >= 0) bytes[start] = first;
    writer.at = end;
    if (bytes.length === BUFFER) this.#writer = writer;
    return { bytes, start, end };
  }

  /** Decodes a value, which shares no memory with the bytes. `skip` is the number of bytes in front. */
  decode({ bytes, start, end }: Encoded, skip = 0): unknown {
    const value = this.#values.decode(bytes, start + skip, end);
    return restoreExact(this.#codec, value, bytes, start + skip);
  }

  /** Encodes the arguments of a call. A single one is not in a list, as that takes longer. */
  encodeList(list: readonly unknown[]): Encoded {
    if (list.length === 0) return NOTHING;
    // Only a list can tell that a long byte string is a `Buffer`.
    const isSingle = list.length === 1 && !isBuffer(list[0]);
    const encoded = isSingle
      ? this.#encodePlain(list[0], SINGLE)
      : this.#encodePlain(list, SEVERAL);
    if (encoded) return encoded;
    // The error for a single argument has no index in its path.
    if (isSingle) encodeExact(this.#codec, list[0] ?? null);
    return this.#encodeExact(list, MARKED);
  }

  /** Decodes the arguments of a call. */
  decodeList(encoded: Encoded): readonly unknown[] {
    if (encoded.start === encoded.end) return NO_LIST;
    const first = encoded.bytes[encoded.start];
    const value = this.decode(encoded, first === MARKED[0] ? MARKED.length : 1);
    if (first === SINGLE) return [value];
    return Array.isArray(value) ? value : NO_LIST;
  }
}

/** Returns the length of an encoded value, in bytes. */
export function lengthOf({ start, end }: Encoded): number {
  return end - start;
}

/** Returns the FNV-1a hash of an encoded value, in 32 bits. */
export function hashOf({ bytes, start, end }: Encoded): number {
  let hash = 0x811c9dc5;
  for (let at = start; at < end; at++) {
    hash = Math.imul(hash ^ (bytes[at] ?? 0), 0x01000193);
  }
  return hash >>> 0;
}

/** Returns an array of an encoded value alone. */
export function bytesOf({ bytes, start, end }: Encoded): Uint8Array {
  return bytes.slice(start, end);
}

/** Returns the encoded value that an array contains. */
export function encodedIn(bytes: Uint8Array): Encoded {
  return { bytes, start: 0, end: bytes.length };
}

/** Writes an encoded value after its length. */
export function writeEncoded(writer: Writer, encoded: Encoded): void {
  writer.number(lengthOf(encoded));
  appendEncoded(writer, encoded);
}

/** Writes an encoded value alone. */
export function appendEncoded(
  writer: Writer,
  { bytes, start, end }: Encoded,
): void {
  const length = end - start;
  if (length > SHORT) return writer.append(bytes.subarray(start, end));
  writer.room(length);
  const { bytes: target, at } = writer;
  for (let i = 0; i < length; i++) target[at + i] = bytes[start + i] ?? 0;
  writer.at = at + length;
}

/** Reads an encoded value from a message, and does not copy it. */
export function readEncoded(reader: Reader): Encoded {
  const length = reader.number();
  const end = reader.skip(length);
  return { bytes: reader.source, start: end - length, end };
}
