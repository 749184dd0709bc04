/**
 * Conformance tests for codecs, also for custom ones, and attacks on the handshake with
 * proofs.
 *
 * ```ts
 * import { json } from "@devts/protocol/json";
 * import { testCodec } from "@devts/protocol/testing";
 *
 * // In my_codec_test.ts; not called here, because tests cannot be nested.
 * function register(): void {
 *   testCodec("json()", {
 *     codec: json,
 *     skip: {
 *       bytes: "JSON has no bytes",
 *       bigint: "JSON has no bigint",
 *       "non-finite": "JSON has neither NaN nor infinities",
 *     },
 *   });
 * }
 * console.assert(typeof register === "function");
 * ```
 *
 * @module
 */

import {
  assert,
  assertEquals,
  assertInstanceOf,
  assertThrows,
} from "@std/assert";
import * as fc from "fast-check";
import { plainData, type ValueKind } from "./suites/plain_data.ts";
import { hostileVectors, vectors } from "./suites/vectors.ts";
import type { BufferCodec, Codec } from "./types.ts";

export type { ValueKind };
export { hostileVectors, type Vector, vectors } from "./suites/vectors.ts";
export {
  attackHandshake,
  type AttackReport,
  type Victims,
} from "./suites/attack.ts";

/** Options of {@linkcode testCodec}. */
export interface CodecSetup {
  /** Creates the codec under test. */
  readonly codec: () => Codec | BufferCodec;
  /**
   * Kinds of values that the codec cannot encode, each with the reason. The codec must
   * refuse them.
   */
  readonly skip?: Readonly<Partial<Record<ValueKind, string>>>;
}

const SEED = 20_260_401;
const values: readonly [name: string, value: unknown, kind?: ValueKind][] = [
  ["null", null],
  ["booleans", [true, false]],
  ["integers", [
    0,
    1,
    -1,
    127,
    128,
    255,
    256,
    65535,
    65536,
    2 ** 31,
    2 ** 32 - 1,
    2 ** 32,
  ]],
  ["negative integers", [
    -32,
    -33,
    -128,
    -129,
    -32768,
    -32769,
    -(2 ** 31),
    -(2 ** 31) - 1,
  ]],
  ["safe integers", [Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER]],
  ["floats", [0.1, -1.5, Number.MAX_VALUE, Number.MIN_VALUE, 2 ** 70]],
  ["strings", [
    "",
    "a",
    "größer ≥ 😀",
    "\u0000",
    "x".repeat(31),
    "x".repeat(32),
  ]],
  ["long strings", ["y".repeat(255), "é".repeat(256), "z".repeat(70_000)]],
  ["nested containers", { a: [{ b: [[], {}] }], "": { "a b": null } }],
  [
    "containers of 15 to 17 entries",
    [15, 16, 17].map((n) => new Array(n).fill(n)),
  ],
  ["names of Object.prototype", {
    constructor: 1,
    toString: "x",
    hasOwnProperty: null,
  }],
  ["32 levels", nest(32)],
  ["100,000 numbers", Array.from({ length: 100_000 }, (_, i) => i)],
  [
    "30,000 objects",
    Array.from({ length: 30_000 }, (_, id) => ({ id, at: [id, -id] })),
  ],
  [
    "20,000 keys",
    Object.fromEntries(Array.from({ length: 20_000 }, (_, i) => [`k${i}`, i])),
  ],
  ["60,000 empty arrays", new Array(60_000).fill([])],
  ["bytes", { none: new Uint8Array(), some: Uint8Array.of(0, 255) }, "bytes"],
  ["long bytes", new Uint8Array(70_000).fill(7), "bytes"],
  ["bigints", [0n, 1n, -1n, 2n ** 63n, 2n ** 64n - 1n, -(2n ** 63n)], "bigint"],
  ["NaN and infinities", [NaN, Infinity, -Infinity], "non-finite"],
];
const refusedValues: readonly [
  name: string,
  make: () => unknown,
  path: string,
][] = [
  ["undefined", () => undefined, "$"],
  [
    "an undefined field",
    () => ({ user: { tags: [1, undefined] } }),
    "$.user.tags[1]",
  ],
  // deno-lint-ignore no-sparse-arrays -- the hole is what must be refused
  ["a hole", () => [1, , 2], "$[1]"],
  ["a function", () => ({ "a b": [() => 1] }), '$["a b"][0]'],
  ["a method", () => ({ toJSON: () => 1 }), "$.toJSON"],
  ["a symbol", () => [Symbol("s")], "$[0]"],
  ["a cycle", cycle, "$.self[0]"],
  ["a RegExp", () => [/x/], "$[0]"],
  ["an Error", () => [new Error("x", { cause: 1 })], "$[0]"],
  ["a class", () => ({ at: new URL("a:b") }), "$.at"],
  ["a boxed number", () => [new Number(1)], "$[0]"],
  ["a bigint over 64 bits", () => [2n ** 64n], "$[0]"],
  ["a bigint below 64 bits", () => [-(2n ** 63n) - 1n], "$[0]"],
  [
    "the key __proto__",
    () => JSON.parse('{"a":{"__proto__":{}}}'),
    "$.a.__proto__",
  ],
  ["33 levels", () => nest(33), "$" + "[0]".repeat(32)],
  ["70,000 empty arrays", () => new Array(70_000).fill([]), "$"],
  [
    "two million arrays",
    () => [new Array(2 ** 21).fill([1])],
    `$[0][${2 ** 20 - 2}]`,
  ],
];
/** Values that a codec may refuse. */
const optionalValues: readonly [
  name: string,
  make: () => unknown,
  path: string,
][] = [
  ["a Date", () => ({ at: new Date(0) }), "$.at"],
  ["a Map", () => [new Map([[1, 2]])], "$[0]"],
  ["a Set", () => [new Set([1])], "$[0]"],
  ["another typed array", () => [Float64Array.of(1, 2)], "$[0]"],
  ["an ArrayBuffer", () => [new ArrayBuffer(2)], "$[0]"],
  ["a DataView", () => [new DataView(new ArrayBuffer(2))], "$[0]"],
];

/**
 * Registers the tests that every codec must pass. Encoding and decoding returns the same
 * value. Values that cannot be encoded cause a `TypeError` with the path. Arbitrary bytes
 * cause a value or a `SyntaxError`. Results share no memory with the codec. A
 * `BufferCodec` must also stay within its part of a larger buffer.
 *
 * The random values are the same in every run. A failure prints the smallest one.
 *
 * @param name Prefix of the test names: `"msgpackr()"`.
 * @param setup The codec, and the kinds of values that it cannot encode.
 */
export function testCodec(name: string, setup: CodecSetup): void {
  const { codec: make, skip = {} } = setup;
  testValues(name, make, skip);
  testRefusals(name, make);
  testOptional(name, make);
  testDecoding(name, make, skip);
  testOwnership(name, make);
  const codec = make();
  if (isBufferCodec(codec)) testPlaces(name, codec, skip);
}

/**
 * Registers the tests of a codec for the format `"msgpack"`: it must decode the
 * {@linkcode vectors} and refuse the {@linkcode hostileVectors}.
 *
 * @param name Prefix of the test names: `"msgpackr()"`.
 * @param make Creates the codec under test.
 */
export function testMessagePack(
  name: string,
  make: () => Codec | BufferCodec,
): void {
  for (const vector of vectors) {
    Deno.test(`${name} decodes ${vector.name}`, () => {
      const codec = make();
      assertEquals(codec.decode(Uint8Array.fromHex(vector.hex)), vector.value);
      assertEquals(codec.decode(codec.encode(vector.value)), vector.value);
    });
  }
  for (const vector of hostileVectors) {
    Deno.test(`${name} refuses to decode ${vector.name}`, () => {
      assertThrows(
        () => make().decode(Uint8Array.fromHex(vector.hex)),
        SyntaxError,
      );
    });
  }
}

type Make = CodecSetup["codec"];
type Skip = NonNullable<CodecSetup["skip"]>;

function testValues(name: string, make: Make, skip: Skip): void {
  for (const [title, value, kind] of values) {
    const reason = kind && skip[kind];
    if (reason !== undefined) {
      Deno.test(`${name} refuses ${title}: ${reason}`, () => {
        assertThrows(() => make().encode(value), TypeError, "$");
      });
      continue;
    }
    Deno.test(`${name} encodes and decodes ${title}`, () => {
      const codec = make();
      assertEquals(codec.decode(codec.encode(value)), value);
    });
  }

  Deno.test(`${name} encodes and decodes random plain data`, async () => {
    const codec = make();
    await check(plainData(skip), 2000, (value) => {
      assertEquals(codec.decode(codec.encode(value)), value);
    });
  });

  Deno.test(`${name} encodes an object without a prototype`, () => {
    const codec = make();
    const value = Object.assign(Object.create(null), { a: [1] });
    assertEquals(codec.decode(codec.encode(value)), { a: [1] });
  });

  Deno.test(`${name} decodes -0 as 0`, () => {
    const codec = make();
    assertEquals(codec.decode(codec.encode([-0])), [0]);
  });

  Deno.test(`${name} has a name of 1 to 64 characters`, () => {
    assert(/^[!-~]{1,64}$/.test(make().name));
  });
}

function testRefusals(name: string, make: Make): void {
  for (const [title, value, path] of refusedValues) {
    Deno.test(`${name} refuses to encode ${title}, with the path in the error`, () => {
      const codec = make();
      assertThrows(
        () => codec.encode(value()),
        TypeError,
        `Cannot encode value at ${path}: `,
      );
      assertEquals(codec.decode(codec.encode({ still: "works" })), {
        still: "works",
      });
    });
  }
}

function testOptional(name: string, make: Make): void {
  for (const [title, value, path] of optionalValues) {
    Deno.test(`${name} encodes and decodes ${title}, or refuses it with the path in the error`, () => {
      const codec = make();
      let bytes: Uint8Array;
      try {
        bytes = codec.encode(value());
      } catch (error) {
        assert(error instanceof TypeError);
        assert(error.message.startsWith(`Cannot encode value at ${path}`));
        return;
      }
      assertEquals(codec.decode(bytes), value());
    });
  }
}

function testDecoding(name: string, make: Make, skip: Skip): void {
  Deno.test(`${name} decodes random bytes to a value or throws a SyntaxError`, async () => {
    const codec = make();
    await check(
      fc.uint8Array({ maxLength: 200 }),
      10_000,
      (bytes) => tryDecode(codec, bytes),
    );
  });

  Deno.test(`${name} decodes changed bytes to a value or throws a SyntaxError`, async () => {
    const codec = make();
    const change = fc.tuple(fc.nat(), fc.nat(255));
    const changes = fc.array(change, { minLength: 1, maxLength: 4 });
    await check(fc.tuple(plainData(skip), changes), 10_000, ([value, list]) => {
      const bytes = codec.encode(value);
      for (const [at, byte] of list) bytes[at % bytes.length] = byte;
      tryDecode(codec, bytes);
    });
  });

  Deno.test(`${name} refuses truncated bytes and additional bytes`, () => {
    const codec = make();
    const bytes = codec.encode({
      text: "hello",
      list: [1, { deep: null }],
      flag: true,
    });
    for (let length = 0; length < bytes.length; length++) {
      assertThrows(() => codec.decode(bytes.slice(0, length)), SyntaxError);
    }
    const longer = new Uint8Array(bytes.length + 1);
    longer.set(bytes);
    assertThrows(() => codec.decode(longer), SyntaxError);
  });
}

function testOwnership(name: string, make: Make): void {
  Deno.test(`${name}.encode() returns bytes that it never reuses`, () => {
    const codec = make();
    const first = codec.encode({ text: "first" });
    const second = codec.encode({ text: "second" });
    assert(first.buffer !== second.buffer);
    second.fill(0);
    for (let i = 0; i < 1000; i++) codec.encode({ text: "other", i });
    assertEquals(codec.decode(first), { text: "first" });
  });

  Deno.test(`${name}.encode() may be called by a getter of the value`, () => {
    const codec = make();
    const inner: unknown[] = [];
    const value = {
      before: "x".repeat(50),
      get now(): string {
        inner.push(codec.decode(codec.encode({ inner: [1, 2, 3] })));
        return "here";
      },
      after: "y".repeat(50),
    };
    assertEquals(codec.decode(codec.encode(value)), {
      before: "x".repeat(50),
      now: "here",
      after: "y".repeat(50),
    });
    assertEquals(inner[0], { inner: [1, 2, 3] });
  });

  Deno.test(`${name}.decode() does not change its source`, () => {
    const codec = make();
    const bytes = codec.encode({ text: "hello", list: [1, 2] });
    const copy = bytes.slice();
    codec.decode(bytes);
    assertEquals(bytes, copy);
    assertEquals(Object.keys(bytes), Object.keys(copy));
  });
}

function testPlaces(name: string, codec: BufferCodec, skip: Skip): void {
  Deno.test(`${name}.encodeInto() writes only from the offset to the returned end`, async () => {
    await check(
      fc.tuple(plainData(skip), fc.nat(50)),
      2000,
      ([value, offset]) => {
        const target = new Uint8Array(offset + codec.encode(value).length + 64)
          .fill(0xaa);
        const end = codec.encodeInto(value, target, offset);
        assert(end > offset && end <= target.length);
        assert(target.subarray(0, offset).every((byte) => byte === 0xaa));
        assert(target.subarray(end).every((byte) => byte === 0xaa));
        assertEquals(codec.decodeAt(target, offset, end), value);
      },
    );
  });

  Deno.test(`${name}.encodeInto() returns -1 exactly if the value does not fit`, () => {
    for (
      const value of [7, "text", {
        a: ["x".repeat(100), { b: 1.5 }],
        c: "é".repeat(90),
      }]
    ) {
      const size = codec.encodeInto(value, new Uint8Array(1000), 0);
      for (let room = 0; room <= size; room++) {
        const around = new Uint8Array(20 + size).fill(0xaa);
        const target = around.subarray(0, 10 + room);
        const end = codec.encodeInto(value, target, 10);
        assertEquals(end, room === size ? 10 + size : -1);
        assert(around.subarray(0, 10).every((byte) => byte === 0xaa));
        assert(around.subarray(10 + room).every((byte) => byte === 0xaa));
      }
    }
  });

  Deno.test(`${name}.encodeInto() returns -1 for an offset at or after the end of the target`, () => {
    assertEquals(codec.encodeInto(1, new Uint8Array(8), 8), -1);
    assertEquals(codec.encodeInto(1, new Uint8Array(8), 9), -1);
  });

  Deno.test(`${name}.encodeInto() refuses what encode() refuses`, () => {
    const target = new Uint8Array(100);
    assertThrows(
      () => codec.encodeInto({ a: [undefined] }, target, 3),
      TypeError,
      "Cannot encode value at $.a[0]: ",
    );
  });

  Deno.test(`${name}.decodeAt() accepts only the exact range`, () => {
    const target = new Uint8Array(100);
    const end = codec.encodeInto({ a: "text", b: [1, 2] }, target, 20);
    assertEquals(codec.decodeAt(target, 20, end), { a: "text", b: [1, 2] });
    for (
      const [from, to] of [
        [20, 20],
        [20, end - 1],
        [20, end + 1],
        [20, 21],
      ] as const
    ) {
      assertThrows(() => codec.decodeAt(target, from, to), SyntaxError);
    }
  });
}

// For any bytes, the only error is a SyntaxError, and a decoded value is plain data.
function tryDecode(codec: Codec, bytes: Uint8Array): void {
  let value: unknown;
  try {
    value = codec.decode(bytes);
  } catch (error) {
    assertInstanceOf(error, SyntaxError);
    return;
  }
  codec.encode(value);
}

function check<T>(
  arbitrary: fc.Arbitrary<T>,
  numRuns: number,
  property: (value: T) => void,
): Promise<void> {
  return fc.assert(fc.property(arbitrary, property), { seed: SEED, numRuns });
}

function isBufferCodec(codec: Codec | BufferCodec): codec is BufferCodec {
  return "encodeInto" in codec && "decodeAt" in codec;
}

function nest(levels: number): unknown {
  return levels === 0 ? 1 : [nest(levels - 1)];
}

function cycle(): unknown {
  const value: { self: unknown[] } = { self: [] };
  value.self.push(value);
  return value;
}
