import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { Packr } from "msgpackr/pack";
import { Buffer } from "node:buffer";
import { testSeeds } from "../tests/harness/seeds.ts";
import { plainData } from "./suites/plain_data.ts";
import { msgpack } from "./msgpack.ts";
import { msgpackr } from "./msgpackr.ts";
import { testCodec, testMessagePack, vectors } from "./testing.ts";

testCodec("msgpackr()", { codec: msgpackr });
testMessagePack("msgpackr()", msgpackr);

Deno.test("msgpackr() and msgpack() have the same format", () => {
  assertEquals(msgpackr().name, msgpack().name);
});

testSeeds(
  "msgpackr() and msgpack() decode each other's bytes",
  1,
  async (seed) => {
    const fast = msgpackr();
    const plain = msgpack();
    for (const { value } of vectors) {
      assertEquals(plain.decode(fast.encode(value)), value);
      assertEquals(fast.decode(plain.encode(value)), value);
    }
    const property = fc.property(plainData(), (value) => {
      assertEquals(plain.decode(fast.encode(value)), value);
      assertEquals(fast.decode(plain.encode(value)), value);
    });
    await fc.assert(property, { seed, numRuns: 2000 });
  },
);

testSeeds(
  "msgpackr() returns the bytes of the package that released nodes use",
  1,
  async (seed) => {
    const released = new Packr({ useRecords: false });
    const codec = msgpackr();
    const property = fc.property(plainData(), (value) => {
      assertEquals(codec.encode(value), new Uint8Array(released.pack(value)));
    });
    await fc.assert(property, { seed, numRuns: 500 });
  },
);

Deno.test("msgpackr() encodes texts and numbers at the limits of each header", () => {
  const codec = msgpackr();
  const released = new Packr({ useRecords: false });
  const texts = [0, 10, 11, 31, 32, 85, 86, 127, 128, 255, 256, 21_845, 65_536]
    .flatMap((length) => ["a", "é", "語"].map((one) => one.repeat(length)));
  const powers = [5, 7, 8, 15, 16, 31, 32, 53].map((power) => 2 ** power);
  const numbers = powers.flatMap((
    power,
  ) => [power - 1, power, -power, -power - 1]);
  for (const value of [...texts, ...numbers]) {
    const expected = new Uint8Array(released.pack(value));
    assert(isSame(codec.encode(value), expected));
    assertEquals(codec.decode(expected), value);
    if (expected.length > 1) assertIntoFits(value, expected);
  }
});

testSeeds(
  "msgpackr() and msgpack() decode any bytes to the same value, or both refuse them",
  1,
  async (seed) => {
    const fast = msgpackr();
    const plain = msgpack();
    // Mostly headers and malformed UTF-8, so that many of them can be decoded.
    const byte = fc.oneof(fc.nat(255), fc.integer({ min: 0x80, max: 0xbf }));
    const text = fc.array(byte, { maxLength: 31 })
      .map((bytes) => Uint8Array.of(0xa0 | bytes.length, ...bytes));
    const longText = fc.array(byte, { minLength: 60, maxLength: 120 })
      .map((bytes) => Uint8Array.of(0xd9, bytes.length, ...bytes));
    const anything = fc.array(byte, { maxLength: 60 }).map((bytes) =>
      Uint8Array.from(bytes)
    );
    await fc.assert(
      fc.property(fc.oneof(text, longText, anything), (bytes) => {
        assertEquals(
          outcome(() => fast.decode(bytes)),
          outcome(() => plain.decode(bytes)),
        );
      }),
      { seed, numRuns: 20_000 },
    );
  },
);

Deno.test("msgpackr() decodes byte fields as plain views of the source", () => {
  const codec = msgpackr();
  const source = codec.encode({ bytes: Uint8Array.of(1, 2, 3) });
  const { bytes } = fields(codec.decode(source));
  assert(bytes instanceof Uint8Array);
  assertEquals(bytes.constructor, Uint8Array);
  assertEquals(bytes.buffer, source.buffer);
});

Deno.test("msgpackr().views counts the byte fields that share memory with their source", () => {
  const codec = msgpackr();
  const bytes = Uint8Array.of(1, 2, 3);
  const cases: readonly [value: unknown, views: number][] = [
    [null, 0],
    ["text", 0],
    [{ a: 1, b: "two", c: null }, 0],
    [{ a: [1, { b: "two" }], c: "x".repeat(300) }, 0],
    [bytes, 1],
    [new Uint8Array(0), 1],
    [new Uint8Array(70_000), 1],
    [{ bytes }, 1],
    [{ a: 1, bytes: new Uint8Array(0) }, 1],
    [[bytes, [bytes, { bytes, other: new Uint8Array(300) }]], 4],
  ];
  for (const [value, views] of cases) {
    const source = codec.encode(value);
    for (const at of [0, 3]) {
      const inside = new Uint8Array(source.length + 2 * at).fill(0xc4);
      inside.set(source, at);
      const before = codec.views;
      const decoded = codec.decodeAt(inside, at, at + source.length);
      assertEquals(codec.views - before, views);
      assertEquals(countViews(decoded, inside.buffer), views);
    }
    const before = codec.views;
    codec.decode(source);
    assertEquals(codec.views - before, views);
  }
});

testSeeds("msgpackr().views never counts too few", 1, async (seed) => {
  const codec = msgpackr();
  const property = fc.property(plainData(), (value) => {
    const source = codec.encode(value);
    const before = codec.views;
    const decoded = codec.decodeAt(source, 0, source.length);
    assertEquals(codec.views - before, countViews(decoded, source.buffer));
  });
  await fc.assert(property, { seed, numRuns: 2_000 });
});

Deno.test("msgpackr() encodes a value of bytes with every size of header", () => {
  const codec = msgpackr();
  const headers: readonly [size: number, header: string][] = [
    [0, "c400"],
    [1, "c401"],
    [255, "c4ff"],
    [256, "c50100"],
    [65_535, "c5ffff"],
    [65_536, "c600010000"],
    [1_100_000, "c60010c8e0"],
  ];
  for (const [size, hex] of headers) {
    const value = new Uint8Array(size);
    for (let i = 0; i < size; i += 7) value[i] = i;
    const header = Uint8Array.fromHex(hex);
    const expected = new Uint8Array(header.length + size);
    expected.set(header);
    expected.set(value, header.length);
    const encoded = codec.encode(value);
    assert(isSame(encoded, expected), `${size} bytes are encoded otherwise`);
    assert(isSame(codec.decode(encoded), value));
    assert(isSame(msgpack().decode(encoded), value));
    assert(isSame(codec.decode(msgpack().encode(value)), value));
    assertIntoFits(value, expected);
  }
});

/**
 * Asserts that encodeInto() writes a value exactly at its place, and returns -1 if it
 * does not fit.
 */
function assertIntoFits(value: unknown, expected: Uint8Array): void {
  const codec = msgpackr();
  for (const offset of [0, 5]) {
    const end = offset + expected.length;
    for (const room of [end, end + 1]) {
      const target = new Uint8Array(room).fill(0xee);
      assertEquals(codec.encodeInto(value, target, offset), end);
      assert(isSame(target.subarray(offset, end), expected));
      assert(target.subarray(0, offset).every((byte) => byte === 0xee));
      assert(target.subarray(end).every((byte) => byte === 0xee));
    }
    for (const room of [end - 1, offset + 1, offset]) {
      const target = new Uint8Array(room).fill(0xee);
      assertEquals(codec.encodeInto(value, target, offset), -1);
      assert(target.subarray(0, offset).every((byte) => byte === 0xee));
    }
  }
}

Deno.test("msgpackr().encodeInto() returns -1 if a value of any kind does not fit", () => {
  const codec = msgpackr();
  for (
    const value of ["text", { a: 1 }, [1, [2]], 2n ** 40n, {
      b: new Uint8Array(9),
    }]
  ) {
    assertIntoFits(value, codec.encode(value));
  }
});

Deno.test("msgpackr() encodes maps and arrays with more than 65,535 entries", () => {
  const codec = msgpackr();
  const released = new Packr({ useRecords: false, variableMapSize: true });
  const list = Array.from({ length: 65_536 }, (_, i) => i & 0x7f);
  const map = Object.fromEntries(list.map((value, i) => [`${i}`, value]));
  for (const value of [map, list]) {
    const expected = new Uint8Array(released.pack(value));
    const target = new Uint8Array(expected.length);
    assertEquals(codec.encodeInto(value, target, 0), target.length);
    assert(isSame(target, expected));
    assertEquals(codec.encodeInto(value, target.subarray(1), 0), -1);
  }
});

Deno.test("msgpackr() omits properties that a library has added to all objects", () => {
  const codec = msgpackr();
  Object.defineProperty(Object.prototype, "added", {
    value: 1,
    configurable: true,
    enumerable: true,
  });
  try {
    assertEquals(codec.encode({ a: 1 }).toHex(), "de0001a16101");
  } finally {
    Reflect.deleteProperty(Object.prototype, "added");
  }
});

Deno.test("both codecs keep a byte order mark at the start of a string", () => {
  for (const length of [0, 4, 100, 70_000]) {
    const text = "\uFEFF" + "a".repeat(length);
    for (
      const value of [text, { text }, { [text]: 1 }, [[text], new Date(0)]]
    ) {
      for (const from of [msgpackr(), msgpack()]) {
        assertEquals(msgpackr().decode(from.encode(value)), value);
        assertEquals(msgpack().decode(from.encode(value)), value);
      }
    }
  }
});

Deno.test("msgpackr() encodes subclasses of Uint8Array as bytes, and decodes plain ones", () => {
  const codec = msgpackr();
  const expected = Uint8Array.of(0xc4, 3, 1, 2, 3);
  const buffer = Buffer.from([1, 2, 3]);
  for (const value of [buffer, new Apart([1, 2, 3])]) {
    const encoded = codec.encode(value);
    assertEquals(encoded, expected);
    assertEquals(encoded.constructor, Uint8Array);
    assertEquals(
      codec.encode({ a: value }),
      codec.encode({ a: expected.slice(2) }),
    );
    const target = new Apart(8);
    assertEquals(codec.encodeInto(value, target, 3), 8);
    assertEquals([...target.subarray(3)], [...expected]);
  }
  for (const source of [Buffer.from(expected), new Apart(expected)]) {
    for (
      const decoded of [codec.decode(source), codec.decodeAt(source, 0, 5)]
    ) {
      assertEquals(decoded, Uint8Array.of(1, 2, 3));
      assertEquals(decoded?.constructor, Uint8Array);
      assert(decoded instanceof Uint8Array);
      assertEquals(decoded.buffer, source.buffer);
    }
  }
});

/** A subclass whose `slice` returns a view. */
class Apart extends Uint8Array {}

Deno.test("msgpackr() encodes a value longer than its scratch buffer, twice", () => {
  const codec = msgpackr();
  const long = new Uint8Array(20 << 20).fill(5);
  for (let i = 0; i < 2; i++) {
    const decoded = codec.decode(codec.encode({ long, text: "é".repeat(70) }));
    assertEquals(fields(decoded).long, long);
    assertEquals(codec.decode(codec.encode("é".repeat(70))), "é".repeat(70));
  }
});

Deno.test("msgpackr().encode() checks a value whose getter uses the encoder", () => {
  const codec = msgpackr();
  const value = {
    bytes: new WeakMap(),
    get other(): number {
      return codec.encode({ bytes: Uint8Array.of(1) }).length;
    },
  };
  assertThrows(
    () => codec.encode(value),
    TypeError,
    "Cannot encode value at $.bytes: ",
  );
});

Deno.test("msgpackr().decodeAt() refuses a range outside of the source", () => {
  const codec = msgpackr();
  assertThrows(() => codec.decodeAt(new Uint8Array(4), 2, 5), RangeError);
  assertThrows(() => codec.decodeAt(new Uint8Array(4), -1, 2), RangeError);
  // A value of bytes that ends outside of the source.
  for (const hex of ["c4020102", "c500020102", "c40102", "c5000102", "c400"]) {
    const all = Uint8Array.fromHex(hex);
    for (let length = 0; length < all.length; length++) {
      const source = all.subarray(0, length);
      assertThrows(() => codec.decodeAt(source, 0, all.length), RangeError);
    }
  }
});

Deno.test("msgpackr().decodeAt() refuses byte strings of the wrong length", () => {
  const codec = msgpackr();
  for (
    const hex of ["c4", "c402ff", "c40201", "c400ff", "c5", "c500", "c50002ff"]
  ) {
    const bytes = Uint8Array.fromHex(`${hex}0102030405`);
    const end = hex.length / 2;
    assertThrows(() => codec.decodeAt(bytes, 0, end), SyntaxError);
    assertThrows(() => codec.decode(bytes.subarray(0, end)), SyntaxError);
  }
});

Deno.test({
  name: "msgpackr() needs no permission",
  permissions: "none",
  fn(): void {
    const codec = msgpackr();
    assertEquals(codec.decode(codec.encode({ a: 1 })), { a: 1 });
  },
});

function outcome(decode: () => unknown): unknown {
  try {
    return { value: decode() };
  } catch (error) {
    return error instanceof SyntaxError ? "refused" : error;
  }
}

/** Returns the number of byte fields in a value that are views of a buffer. */
function countViews(value: unknown, buffer: ArrayBufferLike): number {
  if (value instanceof Uint8Array) return value.buffer === buffer ? 1 : 0;
  if (typeof value !== "object" || value === null) return 0;
  return Object.values(value)
    .reduce((sum: number, field) => sum + countViews(field, buffer), 0);
}

/** Compares long byte strings. */
function isSame(actual: unknown, expected: Uint8Array): boolean {
  return actual instanceof Uint8Array && actual.length === expected.length &&
    actual.every((byte, at) => byte === expected[at]);
}

function fields(value: unknown): Readonly<Record<string, unknown>> {
  assert(typeof value === "object" && value !== null);
  return Object.fromEntries(Object.entries(value));
}
