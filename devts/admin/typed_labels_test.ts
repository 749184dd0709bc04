import { printable } from "@devts/node/internal";
import { assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { labelsIn, labelsText, searchOf, whereOf } from "./typed_labels.ts";
import { UsageError } from "./usage_error.ts";

const TEXTS = fc.oneof(
  fc.string({ unit: "binary" }),
  fc.string({ unit: fc.constantFrom(..."a =\"'\\,“”\n", " b=") }),
);
const LABELS = fc.dictionary(
  fc.stringMatching(/^[a-z]\w{0,5}$/),
  fc.oneof(TEXTS, fc.double(), fc.boolean()).filter((one) =>
    JSON.stringify(one) !== "null"
  ),
  { minKeys: 1, maxKeys: 4 },
);

testSeeds(
  "the dashboard reads the labels that `devts find` takes or prints as the command does",
  1,
  async (seed) => {
    await fc.assert(
      fc.property(LABELS, (labels) => {
        const pairs = Object.entries(labels).map((pair) => pair.join("="));
        const where = labelsIn(pairs);
        const printed = printable(labelsText(labels));
        const typed = pairs.map((one) =>
          one.includes("'") ? JSON.stringify(one) : `'${one}'`
        ).join(" ");
        assertEquals(searchOf(printed), { feature: undefined, where });
        for (const text of [printed, typed]) {
          assertEquals(whereOf(`\uFEFF${text}\r\n`), where);
          assertEquals(searchOf(`devts find orders ${text}`), {
            feature: "orders",
            where,
          });
        }
      }),
      { seed, numRuns: 500 },
    );
  },
);

Deno.test("labels are read as people type them, or refused", () => {
  for (
    const text of [
      "a=Ada L b=",
      "a = Ada L\tb =",
      'a="Ada L", b=""',
      "b= a=“Ada L”",
      "a='Ada L'\u00a0b=",
    ]
  ) {
    assertEquals(searchOf(text), {
      feature: undefined,
      where: { a: "Ada L", b: "" },
    });
  }
  for (
    const text of [
      "o 1",
      '"o 1"',
      "devts find 'o 1'",
      'object  orders   o 1    a="b"',
    ]
  ) {
    assertEquals(searchOf(text), "o 1");
  }
  for (const text of ["a=1 a=2", "=1", "a", "a!=1"]) {
    assertThrows(() => whereOf(text), UsageError);
  }
});
