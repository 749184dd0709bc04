import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { parseExactly } from "./exact_json.ts";

const CASES = 1_000;

testSeeds("every integer of 64 bits keeps its digits", 1, async (seed) => {
  const integer = fc.bigInt(-(2n ** 63n), 2n ** 64n - 1n);
  await fc.assert(
    fc.property(integer, fc.constantFrom("", ".00"), (n, zeros) => {
      const expected = Number.isSafeInteger(Number(n)) ? Number(n) : n;
      assertEquals(parseExactly(`{"id": [${n}${zeros}]}`), { id: [expected] });
    }),
    { seed, numRuns: CASES },
  );
});

Deno.test("a larger integer is a number only if that prints the same digits", () => {
  assertEquals(
    parseExactly(
      `[15${"0".repeat(30)}, -1${"0".repeat(29)}1, 1${"0".repeat(400)}]`,
    ),
    [1.5e31, -(10n ** 30n) - 1n, 10n ** 400n],
  );
});

Deno.test("a float just outside of 64 bits stays a number", () => {
  assertEquals(
    parseExactly("[-10000000000000000000, 18446744073709552000]"),
    [-1e19, 2 ** 64],
  );
});

testSeeds("all other JSON is read as usual", 1, async (seed) => {
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      const text = JSON.stringify([
        value,
        "1234567890123456789",
        0.1234567890123456,
      ]);
      fc.pre(!/[[,:]-?\d{16}/.test(text));
      assertEquals(parseExactly(text), JSON.parse(text));
    }),
    { seed, numRuns: CASES },
  );
});
