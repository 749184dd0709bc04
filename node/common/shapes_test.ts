import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import {
  arrayOf,
  isBoolean,
  isCount,
  isString,
  oneOf,
  orMissing,
  orNull,
  shape,
  stringUpTo,
  tupleOf,
} from "./shapes.ts";

const ORDER = { id: "ab", kind: "sale", lines: [["tea", 2]], isPaid: null };
const isOrder = shape<typeof ORDER & { note?: string }>({
  id: stringUpTo(2),
  kind: oneOf("sale", "refund"),
  lines: arrayOf(tupleOf(isString, isCount), 1),
  isPaid: orNull(isBoolean),
  note: orMissing(isString),
});

Deno.test("a shape accepts further fields, and refuses each malformed one", () => {
  assert(isOrder({ ...ORDER, later: 1 }));
  const lines = [
    [["tea"]],
    [["tea", 2, 3]],
    [["tea", -1]],
    [["tea", 0.5]],
    [["a", 1], ["b", 1]],
    "x",
  ];
  const changes = [
    { id: "abc" },
    { kind: "gift" },
    { isPaid: undefined },
    { note: null },
    ...lines.map((lines) => ({ lines })),
  ];
  assertEquals(changes.filter((one) => isOrder({ ...ORDER, ...one })), []);
});

testSeeds(
  "a shape refuses arbitrary values without throwing",
  1,
  async (seed) => {
    await fc.assert(
      fc.property(
        fc.anything(),
        (value) => !isOrder(value) && !isOrder({ ...ORDER, lines: [[value]] }),
      ),
      { seed },
    );
  },
);
