import { assertEquals, assertStrictEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { StringCache } from "./string_cache.ts";

const malformed = (): Error => new SyntaxError("malformed");

testSeeds(
  "StringCache decodes correctly, whatever it has cached",
  1,
  async (seed) => {
    const texts = new StringCache(malformed);
    const encoder = new TextEncoder();
    const text = fc.oneof(
      fc.constantFrom("order.created", "order.deleted", "\ufeffa", "größe"),
      fc.string({ unit: "binary", maxLength: 80 }),
    );
    await fc.assert(
      fc.property(text, fc.nat(5), (text, start) => {
        const bytes = encoder.encode("#".repeat(start) + text + "#");
        const expected = new TextDecoder("utf-8", { ignoreBOM: true })
          .decode(encoder.encode(text));
        const end = bytes.length - 1;
        assertEquals(texts.read(bytes, start, end), expected);
        // The cache must have copied the bytes.
        bytes.fill(0);
        encoder.encodeInto(text, bytes);
        const length = encoder.encode(text).length;
        assertStrictEquals(texts.read(bytes, 0, length), expected);
      }),
      { seed, numRuns: 500 },
    );
  },
);

Deno.test("StringCache rejects malformed UTF-8 each time", () => {
  const texts = new StringCache(malformed);
  for (const length of [1, 1, 100]) {
    const bytes = new Uint8Array(length).fill(0xff);
    assertThrows(() => texts.read(bytes, 0, length), SyntaxError, "malformed");
  }
});
