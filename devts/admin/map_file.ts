/**
 * Replicated maps as JSON, from which each value can be restored: with the stand-ins of the codec
 * `json()`, and others for what that codec refuses.
 */
import { Buffer } from "node:buffer";
import { json } from "@devts/protocol/json";

const codec = json();
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Reads the stand-ins, which are objects with a single key and a string. */
const READERS: ReadonlyMap<string, (text: string) => unknown> = new Map<
  string,
  (text: string) => unknown
>([
  ["__BigInt__", (text) => BigInt(text)],
  ["__Number__", Number],
  ["__Uint8Array__", (text) => new Uint8Array(Buffer.from(text, "base64"))],
]);

/**
 * Returns the entries of a map as a JSON object.
 *
 * @throws {TypeError} If a value cannot be restored from JSON.
 */
export function writeMap(entries: Iterable<[string, unknown]>): string {
  const fields = Array.from(entries, ([key, value]) => {
    try {
      return `${JSON.stringify(key)}:${writeValue(value)}`;
    } catch (error) {
      const why = error instanceof Error ? error.message : error;
      throw new TypeError(`Cannot write key "${key}" as JSON: ${why}`);
    }
  });
  return `{${fields.join(",")}}`;
}

/**
 * Returns a value as JSON.
 *
 * @throws {TypeError} If it cannot be restored from JSON.
 */
export function writeValue(value: unknown): string {
  return decoder.decode(codec.encode(replaced(value)));
}

/** Restores a value of a parsed JSON object. */
export function readValue(data: unknown): unknown {
  return restored(codec.decode(encoder.encode(JSON.stringify(data))));
}

function replaced(value: unknown): unknown {
  if (typeof value === "bigint") return { __BigInt__: String(value) };
  // NaN, infinities, and integers of which `parseJson` makes strings
  if (typeof value === "number" && !(Math.abs(value) < 2 ** 53)) {
    return { __Number__: String(value) };
  }
  if (value instanceof Uint8Array) {
    return { __Uint8Array__: Buffer.from(value).toString("base64") };
  }
  if (value instanceof ArrayBuffer || ArrayBuffer.isView(value)) {
    throw new TypeError("of binary data, only a Uint8Array can be written");
  }
  if (standIn(value) !== null) {
    throw new TypeError("an object in it looks like another value");
  }
  return withEach(value, replaced);
}

function restored(value: unknown): unknown {
  const found = standIn(value);
  return found === null ? withEach(value, restored) : found.read(found.text);
}

function standIn(value: unknown) {
  if (!isRecord(value)) return null;
  const [[key, text] = ["", null], ...others] = Object.entries(value);
  const read = READERS.get(key);
  const isOne = read !== undefined && others.length === 0;
  return isOne && typeof text === "string" ? { read, text } : null;
}

/** Copies a value with a change of all that it contains. */
function withEach(value: unknown, change: (inner: unknown) => unknown) {
  if (Array.isArray(value)) return value.map(change);
  if (value instanceof Set) return new Set([...value].map(change));
  if (value instanceof Map) {
    return new Map([...value].map(([key, one]) => [change(key), change(one)]));
  }
  if (!isRecord(value)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, one]) => [key, change(one)]),
  );
}

function isRecord(value: unknown): value is Record<string, unknown> {
  if (typeof value !== "object" || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null;
}
