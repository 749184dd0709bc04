import { assert, assertEquals, assertThrows } from "@std/assert";
import vm from "node:vm";
import { json } from "./json.ts";
import { msgpack } from "./msgpack.ts";
import { msgpackr } from "./msgpackr.ts";

const codecs = { msgpackr: msgpackr(), msgpack: msgpack(), json: json() };

const values: Readonly<Record<string, unknown>> = {
  "a date": new Date(1_700_000_000_123),
  "a map": new Map<unknown, unknown>([["a", 1], [2, { at: new Date(0) }]]),
  "a set": new Set<unknown>([1, "two", [3]]),
  "an empty map": { all: new Map() },
  "maps in maps": new Map([["in", new Map([["deep", new Set([null])]])]]),
  "a long map": new Map(Array.from({ length: 2_000 }, (_, i) => [i, `${i}`])),
};
const binary: Readonly<Record<string, unknown>> = {
  "typed arrays": [
    Int8Array.of(-1),
    Uint8ClampedArray.of(7),
    Int16Array.of(-300),
    Uint16Array.of(60_000),
    Int32Array.of(-70_000),
    Uint32Array.of(2 ** 32 - 1),
    Float32Array.of(0.5),
    Float64Array.of(0.1, NaN),
    BigInt64Array.of(-(2n ** 63n)),
    BigUint64Array.of(2n ** 64n - 1n),
  ],
  "a part of a buffer": new Float64Array(new ArrayBuffer(64), 8, 2).fill(3),
  "an ArrayBuffer": Uint8Array.of(1, 2, 3).buffer,
  "a DataView": new DataView(Uint8Array.of(1, 2, 3).buffer),
  "an invalid date": new Date(NaN),
};

for (const [name, codec] of Object.entries(codecs)) {
  const carried = name === "json" ? values : { ...values, ...binary };
  for (const [title, value] of Object.entries(carried)) {
    Deno.test(`${name}() encodes and decodes ${title}`, () => {
      for (const one of [value, [value], { a: value, b: 1 }]) {
        const decoded = codec.decode(codec.encode(one));
        assertEquals(decoded, one);
      }
    });
  }

  Deno.test(`${name}() leaves out fields that are undefined`, () => {
    const user = { name: "Ada", email: undefined, at: { x: undefined } };
    assertEquals(codec.decode(codec.encode(user)), { name: "Ada", at: {} });
  });

  Deno.test(`${name}() encodes data of another realm`, () => {
    const code = `({ a: 1, nested: { list: [1, "x", null] },
      at: new Date(5), all: new Map([[1, new Set([2])]]) })`;
    assertEquals(codec.decode(codec.encode(vm.runInNewContext(code))), {
      a: 1,
      nested: { list: [1, "x", null] },
      at: new Date(5),
      all: new Map([[1, new Set([2])]]),
    });
    if (name === "json") return;
    const bytes = vm.runInNewContext("new Uint8Array([1, 2])");
    assertEquals(codec.decode(codec.encode({ bytes })), {
      bytes: Uint8Array.of(1, 2),
    });
  });

  Deno.test(`${name}() refuses instances of classes, also of subclasses`, () => {
    class Prices extends Map<string, number> {}
    class User {
      name = "Ada";
    }
    for (const value of [new Prices(), new User(), /x/, new Error("x")]) {
      const error = assertThrows(() => codec.encode({ value }), TypeError);
      assert(error.message.includes("$.value: an instance of "), error.message);
    }
  });

  Deno.test(`${name}() refuses a record that would arrive as another value`, () => {
    for (const record of [{ __Date__: 5 }, [{ __Set__: [] }]]) {
      assertThrows(() => codec.encode(record), TypeError, "__");
    }
    const plain = [{ __Date__: 5, more: 1 }, { __typename: "User" }];
    assertEquals(codec.decode(codec.encode(plain)), plain);
  });
}

Deno.test("Codecs decode malformed stand-ins as the records that they are", () => {
  const codec = msgpackr();
  const released = (key: string, data: unknown): Uint8Array => {
    // As version 0.2.0 encodes such a record.
    const bytes = codec.encode({ [`x${key.slice(1)}`]: data });
    bytes[4] = 0x5f;
    return bytes;
  };
  for (const data of ["x", null, [1], { a: 1 }]) {
    for (const name of ["Date", "Map", "Float64Array", "Unknown"]) {
      const key = `__${name}__`;
      assertEquals(codec.decode(released(key, data)), { [key]: data });
    }
  }
  assertEquals(codec.decode(released("__Date__", 7)), new Date(7));
});
