import { assertEquals, assertThrows } from "@std/assert";
import { readValue, writeMap } from "./map_file.ts";
import { parseJson } from "./typed_data.ts";

Deno.test("readValue() restores what writeMap() has written", () => {
  const entries = {
    plain: { a: [1, "x", null, true] },
    date: new Date(5),
    nested: new Map<unknown, unknown>([
      ["a", new Set([1n, 2])],
      [3, {
        bytes: Uint8Array.of(1, 255),
        at: new Date(0),
      }],
    ]),
    large: 2n ** 70n,
    numbers: [NaN, -Infinity, 2 ** 60, 1e30, 0.5],
  };
  const written = parseJson(writeMap(Object.entries(entries)));
  const read = Object.entries(written ?? {}).map(([key, data]) => [
    key,
    readValue(data),
  ]);
  assertEquals(Object.fromEntries(read), entries);
});

Deno.test("writeMap() refuses what it could not restore", () => {
  for (const value of [new Float32Array(1), [{ __BigInt__: "1" }]]) {
    assertThrows(() => writeMap([["a", value]]), TypeError, 'key "a"');
  }
});
