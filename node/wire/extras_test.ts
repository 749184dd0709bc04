import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import {
  areExtras,
  EXTRA_CODEC,
  EXTRA_GROUPS,
  EXTRA_HEADERS,
  extraIn,
  MAX_EXTRAS,
  readHeaders,
  writeExtras,
  writeHeaders,
} from "./extras.ts";

Deno.test("writeExtras() writes the documented bytes", () => {
  const written = writeExtras([
    [EXTRA_HEADERS, Uint8Array.of(7, 8)],
    [EXTRA_GROUPS, new Uint8Array(0)],
    [200, new Uint8Array(258).fill(9)],
  ]);
  assertEquals(
    [...written.subarray(0, 12)],
    [1, 0, 2, 7, 8, 2, 0, 0, 200, 1, 2, 9],
  );
  assertEquals(written.length, 5 + 3 + 3 + 258);
});

Deno.test("extraIn() finds the first extra with a tag at any offset", () => {
  const written = writeExtras([
    [EXTRA_HEADERS, Uint8Array.of(1)],
    [77, Uint8Array.of(2, 2)],
    [EXTRA_CODEC, Uint8Array.of(3)],
    [EXTRA_HEADERS, Uint8Array.of(4)],
  ]);
  const payload = new Uint8Array(5 + written.length + 5).fill(EXTRA_CODEC);
  payload.set(written, 5);
  const end = 5 + written.length;
  assert(areExtras(payload, 5, end));
  assertEquals(extraIn(payload, 5, end, EXTRA_HEADERS), Uint8Array.of(1));
  assertEquals(extraIn(payload, 5, end, 77), Uint8Array.of(2, 2));
  assertEquals(extraIn(payload, 5, end, EXTRA_CODEC), Uint8Array.of(3));
  assertEquals(extraIn(payload, 5, end, EXTRA_GROUPS), null);
  assertEquals(extraIn(payload, 5, 5, EXTRA_HEADERS), null);
});

Deno.test("writeExtras() throws above the maximum length", () => {
  const max = new Uint8Array(MAX_EXTRAS - 3);
  assertEquals(writeExtras([[1, max]]).length, MAX_EXTRAS);
  assertThrows(
    () => writeExtras([[1, max], [2, new Uint8Array(0)]]),
    RangeError,
    `take ${MAX_EXTRAS + 3} bytes, more than the maximum of ${MAX_EXTRAS}`,
  );
});

testSeeds(
  "areExtras() returns true for exactly those bytes that extraIn() can read",
  1,
  async (seed) => {
    const small = fc.uint8Array({ maxLength: 12 });
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.nat(255), small), { maxLength: 5 }),
        fc.nat(80),
        fc.nat(255),
        (extras, at, byte) => {
          const written = writeExtras(extras);
          assert(areExtras(written, 0, written.length));
          for (const [tag] of extras) {
            const [, bytes] = extras.find(([other]) => other === tag) ?? [];
            assertEquals(extraIn(written, 0, written.length, tag), bytes);
          }
          if (at < written.length) written[at] = byte;
          let end = 0;
          while (end + 3 <= written.length) {
            end += 3 + (written[end + 1] ?? 0) * 256 + (written[end + 2] ?? 0);
          }
          const fits = end === written.length;
          assertEquals(areExtras(written, 0, written.length), fits);
          // Searching for an extra ends for any bytes.
          extraIn(written, 0, written.length, 1);
        },
      ),
      { seed, numRuns: 2_000 },
    );
  },
);

testSeeds(
  "readHeaders() decodes the output of writeHeaders()",
  1,
  async (seed) => {
    const text = fc.string({ unit: "grapheme", maxLength: 10 });
    const name = text.filter((one) => one !== "");
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(name, text), { minLength: 1, maxLength: 20 }),
        (entries) => {
          const headers = new Map(entries);
          const extras = writeHeaders(headers);
          if (extras === null) throw new Error("nothing was written");
          assertEquals(areExtras(extras, 0, extras.length), true);
          assertEquals(readHeaders(extras, 0, extras.length), headers);
        },
      ),
      { seed },
    );
  },
);

testSeeds(
  "readHeaders() accepts any bytes, and returns at most 64 headers",
  1,
  async (seed) => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 2_000 }), (bytes) => {
        const extras = writeExtras([[EXTRA_HEADERS, bytes]]);
        assertEquals(readHeaders(extras, 0, extras.length).size <= 64, true);
      }),
      { seed },
    );
  },
);
