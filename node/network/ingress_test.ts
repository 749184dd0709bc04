import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { ChunkedCopier } from "./ingress.ts";

testSeeds(
  "ChunkedCopier.copy() returns copies that do not share bytes",
  1,
  async (seed) => {
    const lengths = fc.array(fc.oneof(fc.nat(40), fc.nat(1_000)), {
      minLength: 50,
      maxLength: 200,
    });
    await fc.assert(
      fc.property(lengths, (lengths) => {
        const copier = new ChunkedCopier();
        const source = new Uint8Array(1_000);
        const kept = lengths.map((length, i) => {
          const message = source.subarray(0, length).fill(i);
          return copier.copy(message);
        });
        for (const [i, copy] of kept.entries()) {
          assertEquals(copy, new Uint8Array(lengths[i] ?? 0).fill(i));
          copy.fill(0xff);
        }
      }),
      { seed },
    );
  },
);

Deno.test("ChunkedCopier.copy() works after the memory of a copy was transferred", () => {
  const copier = new ChunkedCopier();
  const { buffer } = copier.copy(new Uint8Array(10));
  structuredClone(buffer, { transfer: [buffer as ArrayBuffer] });
  assertEquals(
    copier.copy(new Uint8Array(3).fill(7)),
    new Uint8Array([7, 7, 7]),
  );
});
