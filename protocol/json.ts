/**
 * The JSON codec. It is larger and slower than MessagePack, but readable on the wire.
 *
 * ```ts
 * import { json } from "@devts/protocol/json";
 * import { assertEquals, assertThrows } from "@std/assert";
 *
 * const codec = json();
 * assertEquals(codec.decode(codec.encode({ text: "hello" })), { text: "hello" });
 * assertThrows(() => codec.encode({ at: [/x/] }), TypeError, "$.at[0]");
 * ```
 *
 * @module
 */

import { fromPlain } from "./built_ins.ts";
import { checkedData } from "./checked_data.ts";
import { findFault } from "./data.ts";
import { findHollow } from "./hollow.ts";
import { DEFAULT_LIMITS } from "./scan.ts";
import type { Codec } from "./types.ts";

/**
 * Creates a codec for JSON in UTF-8.
 *
 * It encodes `null`, booleans, finite numbers, strings, arrays, objects without a class, `Date`,
 * `Map` and `Set`. The last three become objects with a single key, such as `{ "__Date__": 0 }`.
 * Fields that are `undefined` are left out. For everything else, including
 * NaN, infinities, bigints and bytes, it throws a `TypeError` with the path: `Cannot
 * encode value at $.user.tags[2]: a function is not data`.
 *
 * - **Limits** for both directions are those of `@devts/protocol/scan`: 32 levels, 2^20
 *   arrays and objects, and not mostly empty ones.
 * - **Decoding** refuses malformed UTF-8, a leading byte order mark and the key
 *   `__proto__`. If a key occurs twice, the last value wins.
 * - `-0` is decoded as `0`, and the prototype of objects is always `Object.prototype`.
 *
 * @example
 * ```ts
 * import { json } from "@devts/protocol/json";
 * import { assertEquals } from "@std/assert";
 *
 * const codec = json(); // pass it to `createNode({ codec })`
 * assertEquals(codec.decode(codec.encode({ id: 7 })), { id: 7 });
 * ```
 *
 * @returns The codec. It has no state and can be shared.
 */
export function json(): Codec {
  return { name: "json", encode, decode };
}

/** Begins each record that stands for a `Date` or another built-in object. */
const STAND_IN = '{"__';
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

function encode(value: unknown): Uint8Array {
  if (findFault(value, judge) === null) {
    const text = JSON.stringify(value);
    if (!text.includes(STAND_IN)) return encoder.encode(text);
  }
  return encoder.encode(JSON.stringify(checkedData(value, judge)));
}

function judge(value: number | bigint | string | Uint8Array): string | null {
  if (typeof value === "string") return null;
  if (typeof value === "bigint") return "JSON has no bigint";
  if (typeof value !== "number") return "JSON has no bytes";
  return Number.isFinite(value) ? null : `JSON has no ${value}`;
}

function decode(bytes: Uint8Array): unknown {
  checkSize(bytes);
  const text = read(bytes);
  const value = parse(text);
  // This also finds an escaped `__proto__` and a number that overflows.
  const fault = findFault(value, judge);
  if (fault !== null) throw new SyntaxError(`Cannot decode ${fault}`);
  return text.includes(STAND_IN) ? fromPlain(value) : value;
}

function read(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes);
  } catch (cause) {
    throw new SyntaxError("Cannot decode JSON: malformed", { cause });
  }
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new SyntaxError("Cannot decode JSON: malformed", { cause });
  }
}

const QUOTE = 0x22;
const BACKSLASH = 0x5c;

/**
 * Limits the depth and the number of objects before decoding. Its result may be wrong for
 * malformed bytes, which `JSON.parse` then refuses.
 */
function checkSize(bytes: Uint8Array): void {
  let depth = 0;
  let items = 1;
  let containers = 0;
  for (let i = 0; i < bytes.length; i++) {
    switch (bytes[i]) {
      case QUOTE:
        i = endOfString(bytes, i);
        break;
      case 0x5b: // [
      case 0x7b: // {
        containers++;
        // The next value is an entry, unless the container is empty.
        if (bytes[i + 1] !== 0x5d && bytes[i + 1] !== 0x7d) items++;
        if (++depth > DEFAULT_LIMITS.depth) {
          throw refused(`nested deeper than ${DEFAULT_LIMITS.depth} levels`);
        }
        break;
      case 0x5d: // ]
      case 0x7d: // }
        depth--;
        break;
      case 0x2c: // ,
      case 0x3a: // :
        items++;
        break;
    }
  }
  // `findFault` counts exactly. Here, a container with only spaces has one entry.
  if (containers > DEFAULT_LIMITS.objects) {
    throw refused(`it has more than ${DEFAULT_LIMITS.objects} objects`);
  }
  const hollow = findHollow(items, containers);
  if (hollow !== null) throw refused(hollow);
}

function endOfString(bytes: Uint8Array, start: number): number {
  let i = start + 1;
  while (i < bytes.length && bytes[i] !== QUOTE) {
    i += bytes[i] === BACKSLASH ? 2 : 1;
  }
  return i;
}

function refused(why: string): SyntaxError {
  return new SyntaxError(`Cannot decode JSON: ${why}`);
}
