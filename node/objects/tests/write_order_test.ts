import { assertThrows } from "@std/assert";
import type { Operation } from "../../testing.ts";
import { checkWriteOrder } from "./_write_order.ts";

/** Returns a write, or a read, from one time to another one. Without an end, its result is unknown. */
function operation(
  kind: "write" | "read",
  value: string,
  invoked: number,
  returned: number | null,
): Operation {
  return {
    kind,
    value,
    invoked,
    returned,
    key: "k",
    node: "a",
    session: "a",
    outcome: returned === null ? "unknown" : "ok",
    version: undefined,
    isFinal: false,
  };
}

const one = operation("write", "1", 0, 1);
const two = operation("write", "2", 2, 3);

Deno.test("checkWriteOrder() accepts results that one order explains", () => {
  const before = new Map([["1", ""], ["2", "1"], ["4", "3"]]);
  const lost = operation("write", "3", 2, null);
  const four = operation("write", "4", 5, 6);
  const read = operation("read", "2", 1, 3);
  checkWriteOrder([one, two, lost, read, four], before);
});

const WRONG: Readonly<Record<string, readonly [Operation[], string[][]]>> = {
  "each write replaces another value": [[one, two], [["1", ""], ["2", ""]]],
  "each write runs once": [[one], [["1", "1"]]],
  "each value was written": [[operation("read", "9", 0, 1)], []],
  "no operation precedes one that had ended": [
    [one, two, operation("read", "1", 4, 5)],
    [["1", ""], ["2", "1"]],
  ],
  "the writes have an order": [[one, two], [["1", "2"], ["2", "1"]]],
  "writes follow each other": [
    [
      operation("write", "5", 0, null),
      operation("write", "6", 0, null),
      ...[operation("read", "5", 1, 2), operation("read", "6", 3, 4)],
      ...[operation("read", "5", 5, 6), operation("read", "6", 7, 8)],
    ],
    [],
  ],
};

for (const [rule, [operations, before]] of Object.entries(WRONG)) {
  Deno.test(`checkWriteOrder() finds results that break a rule: ${rule}`, () => {
    const values = new Map(
      before.map(([value = "", old = ""]) => [value, old]),
    );
    assertThrows(() => checkWriteOrder(operations, values), Error, rule);
  });
}
