/**
 * Optional fields of an event, such as headers or the groups it is for. Readers skip fields
 * with unknown tags.
 *
 * ```text
 * extras   (tag u8 · length u16 · bytes)…
 * headers  (name length u8 and bytes · value length u16 and bytes)…
 * ```
 *
 * Numbers are big-endian.
 */
import { Reader, Writer } from "./bytes.ts";

/** Tag of the headers set by middleware. */
export const EXTRA_HEADERS = 1;
/** Tag of the groups and members that an event is for. */
export const EXTRA_GROUPS = 2;
/** Tag of the id of a delivery. */
export const EXTRA_DELIVERY = 3;
/** Tag of the name of the data's codec, if it is not the node's own. */
export const EXTRA_CODEC = 4;
/** Tag of the name and the code of an error that a handler threw. */
export const EXTRA_ERROR = 5;
/** Tag of a copy of an event, which only observers handle. */
export const EXTRA_COPY = 6;

/** Maximum length of the extras of an event, in bytes. */
export const MAX_EXTRAS = 4_096;

/** Length of an extra without its bytes. */
export const EXTRAS_HEADER = 3;

/** Maximum number of headers of an event. */
const MAX_HEADERS = 64;
/** Maximum length of the name of a header, in bytes. */
const MAX_NAME = 255;

/** The headers of events that have none. */
export const NO_HEADERS: ReadonlyMap<string, string> = new Map();

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * Encodes extras.
 *
 * @throws {RangeError} If they take more than {@linkcode MAX_EXTRAS} bytes.
 */
export function writeExtras(
  extras: readonly (readonly [tag: number, bytes: Uint8Array])[],
): Uint8Array {
  let length = 0;
  for (const [, bytes] of extras) length += EXTRAS_HEADER + bytes.length;
  if (length > MAX_EXTRAS) {
    throw new RangeError(
      `its headers and groups take ${length} bytes, more than the maximum of ${MAX_EXTRAS}`,
    );
  }
  const written = new Uint8Array(length);
  let at = 0;
  for (const [tag, bytes] of extras) {
    written[at] = tag;
    written[at + 1] = bytes.length >>> 8;
    written[at + 2] = bytes.length;
    written.set(bytes, at + EXTRAS_HEADER);
    at += EXTRAS_HEADER + bytes.length;
  }
  return written;
}

/** Concatenates encoded extras. `null` stands for none. */
export function joinExtras(
  a: Uint8Array | null,
  b: Uint8Array | null,
): Uint8Array | null {
  if (a === null || b === null) return a ?? b;
  const both = new Uint8Array(a.length + b.length);
  both.set(a);
  both.set(b, a.length);
  return both;
}

/**
 * Returns true if extras are well-formed. {@linkcode extraIn} and {@linkcode extraAt} require
 * that.
 */
export function areExtras(
  source: Uint8Array,
  start: number,
  end: number,
): boolean {
  let at = start;
  while (at + EXTRAS_HEADER <= end) at += EXTRAS_HEADER + lengthAt(source, at);
  return at === end;
}

/** Returns the bytes of the first extra with a tag as a view, or `null`. */
export function extraIn(
  source: Uint8Array,
  start: number,
  end: number,
  tag: number,
): Uint8Array | null {
  const from = extraAt(source, start, end, tag);
  if (from < 0) return null;
  return source.subarray(from, from + lengthAt(source, from - EXTRAS_HEADER));
}

/** Returns the offset of the bytes of the first extra with a tag, or -1. */
export function extraAt(
  source: Uint8Array,
  start: number,
  end: number,
  tag: number,
): number {
  for (let at = start; at < end;) {
    const from = at + EXTRAS_HEADER;
    if (source[at] === tag) return from;
    at = from + lengthAt(source, at);
  }
  return -1;
}

/**
 * Encodes headers as extras, or returns `null` if there are none.
 *
 * @throws {TypeError} If a name or a value is not a string.
 * @throws {RangeError} If there are more than 64, or they take more than 4 KiB.
 */
export function writeHeaders(
  headers: ReadonlyMap<string, string>,
): Uint8Array | null {
  if (headers.size === 0) return null;
  if (headers.size > MAX_HEADERS) {
    throw new RangeError(
      `it has ${headers.size} headers, more than the maximum of ${MAX_HEADERS}`,
    );
  }
  const writer = new Writer(256);
  for (const [name, value] of headers) {
    if (typeof name !== "string" || typeof value !== "string") {
      throw new TypeError(`its header "${String(name)}" is not a string`);
    }
    const key = encoder.encode(name);
    const text = encoder.encode(value);
    if (key.length === 0 || key.length > MAX_NAME || text.length > 0xffff) {
      throw new RangeError(
        `its header "${name}" is too long, or its name is not 1 to ${MAX_NAME} bytes long`,
      );
    }
    writer.u8(key.length);
    writer.append(key);
    writer.u16(text.length);
    writer.append(text);
  }
  return writeExtras([[EXTRA_HEADERS, writer.view()]]);
}

/** Decodes the headers in extras, up to the first malformed one. */
export function readHeaders(
  payload: Uint8Array,
  start: number,
  end: number,
): ReadonlyMap<string, string> {
  const bytes = extraIn(payload, start, end, EXTRA_HEADERS);
  if (bytes === null) return NO_HEADERS;
  const headers = new Map<string, string>();
  const reader = new Reader(bytes);
  try {
    while (!reader.done && headers.size < MAX_HEADERS) {
      const name = reader.view(reader.u8());
      const value = reader.view(reader.u16());
      if (name.length === 0) break;
      headers.set(decoder.decode(name), decoder.decode(value));
    }
  } catch {
    // The rest is malformed.
  }
  return headers;
}

function lengthAt(source: Uint8Array, at: number): number {
  return (source[at + 1] ?? 0) << 8 | (source[at + 2] ?? 0);
}
