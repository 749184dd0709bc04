/**
 * The MessagePack codec that depends only on JSR packages: it uses `@std/msgpack`.
 *
 * It is compatible with `@devts/protocol/msgpackr`, which is about thirty times faster.
 * Both decode the same bytes to the same value.
 *
 * ```ts
 * import { msgpack } from "@devts/protocol/msgpack";
 * import { assertEquals } from "@std/assert";
 *
 * const codec = msgpack();
 * assertEquals(codec.decode(codec.encode({ text: "hello" })), { text: "hello" });
 * ```
 *
 * @module
 */

import {
  decode as decodeValue,
  encode as encodeValue,
  type ValueType,
} from "@std/msgpack";
import { fromPlain } from "./built_ins.ts";
import { checkedData } from "./checked_data.ts";
import { read } from "./decode.ts";
import { judge, view } from "./msgpack_rules.ts";
import { scan } from "./scan.ts";
import type { Codec } from "./types.ts";

/**
 * Creates a MessagePack codec that uses `@std/msgpack`.
 *
 * It encodes the same values as `@devts/protocol/msgpackr`, in the same way. For everything else it throws a `TypeError` with the path:
 * `Cannot encode value at $.user.tags[2]: a function is not data`.
 *
 * - **Bytes.** Decoded byte fields are views of the source, so even a short one keeps the
 *   whole source in memory. Subclasses of `Uint8Array` are decoded as `Uint8Array`.
 * - **Numbers.** Numbers remain numbers and bigints remain bigints. Integers that any
 *   encoder wrote with 64 bits are decoded as bigints. `-0` is decoded as `0`.
 * - **Strings.** An unpaired surrogate or malformed UTF-8 is decoded as one or more
 *   U+FFFD. A byte order mark is kept.
 * - **Objects.** Keys are decoded as strings. Symbols and inherited properties are
 *   omitted. The prototype is always `Object.prototype`.
 *
 * @returns The codec. It has no state and can be shared.
 */
export function msgpack(): Codec {
  return { name: "msgpack", encode, decode };
}

function encode(value: unknown): Uint8Array {
  const plain = checkedData(value, judge);
  checkValue(plain);
  return encodeValue(plain);
}

function decode(bytes: Uint8Array): unknown {
  scan(bytes, 0, bytes.length);
  // `@std/msgpack` drops the mark at the start of a string.
  if (hasByteOrderMark(bytes)) return read(bytes, 0);
  try {
    return fromPlain(decodeValue(view(bytes, 0, bytes.length)));
  } catch (cause) {
    throw new SyntaxError("Cannot decode MessagePack", { cause });
  }
}

function hasByteOrderMark(bytes: Uint8Array): boolean {
  for (let at = 0; (at = bytes.indexOf(0xef, at) + 1) > 0;) {
    if (bytes[at] === 0xbb && bytes[at + 1] === 0xbf) return true;
  }
  return false;
}

/** The caller has checked it. */
function checkValue(_value: unknown): asserts _value is ValueType {}
