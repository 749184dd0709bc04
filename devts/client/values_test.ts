import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { tagged, untagged } from "./values.ts";

const { value } = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { depthSize: "small" },
    fc.constantFrom(null, true, "$", "a\uFFFDb", -0),
    fc.string(),
    fc.double(),
    fc.bigInt(),
    fc.date(),
    fc.uint8Array(),
    fc.float64Array({ noNaN: true }),
    fc.array(fc.oneof(tie("value"), fc.constant(undefined)), { maxLength: 3 }),
    fc.dictionary(fc.constantFrom("$", "a", "toJSON"), tie("value"), {
      noNullPrototype: true,
    }),
    fc.array(tie("value"), { maxLength: 3 }).map((all) =>
      new Map(all.entries())
    ),
    fc.array(fc.string()).map((all) => new Set(all)),
  ),
}));

testSeeds("a tagged value passes JSON unchanged", 1, async (seed) => {
  await fc.assert(
    fc.property(
      value,
      (value) =>
        assertEquals(
          untagged(JSON.parse(JSON.stringify(tagged(value))), true),
          value,
        ),
    ),
    { seed, numRuns: 1_000 },
  );
});

testSeeds(
  "a malformed tag throws, and constructs nothing but data",
  1,
  async (seed) => {
    const type = fc.constantFrom(
      "Date",
      "Map",
      "Set",
      "bigint",
      "Int32Array",
      "Function",
      "Worker",
      "Array",
    );
    await fc.assert(
      fc.property(
        type,
        fc.oneof(fc.jsonValue(), fc.base64String()),
        (type, content) => {
          let value: unknown;
          try {
            value = untagged({ $: [type, content] }, true);
          } catch (error) {
            return assert(error instanceof Error);
          }
          assert(
            !["Function", "Worker", "Array"].includes(type),
            String(value),
          );
        },
      ),
      { seed, numRuns: 1_000 },
    );
  },
);
