import { assertEquals, assertThrows } from "@std/assert";
import { seededRandom } from "@devts/routing/testing";
import { HistoryError } from "./oracles.ts";
import { findContradiction, linearizable } from "./linearizable.ts";
import type { Operation, OperationKind, OperationOutcome } from "./history.ts";

function operation(
  kind: OperationKind,
  value: string | undefined,
  invoked: number,
  returned: number | null,
  outcome: OperationOutcome = returned === null ? "unknown" : "ok",
): Operation {
  return {
    kind,
    node: "n1",
    session: "n1 1",
    key: "k",
    value,
    invoked,
    returned,
    outcome,
    version: undefined,
    isFinal: false,
  };
}

Deno.test("linearizable() accepts overlapping operations in any order that explains them", () => {
  linearizable([]);
  linearizable([
    operation("write", "a", 0, 10),
    operation("write", "b", 0, 10),
    operation("read", "b", 2, 3),
    operation("read", "a", 4, 5),
    operation("delete", undefined, 11, 12),
    operation("read", undefined, 13, 14),
  ]);
});

Deno.test("linearizable() accepts that an operation without a result happened late or never", () => {
  const write = operation("write", "b", 2, null);
  linearizable([write, operation("read", undefined, 3, 4)]);
  linearizable([
    write,
    operation("read", undefined, 3, 4),
    operation("read", "b", 50, 51),
  ]);
  linearizable([operation("write", "a", 0, 1, "fail"), write]);
});

Deno.test("linearizable() finds an old value that is read after a newer one", () => {
  const history = [
    operation("write", "a", 0, 1),
    operation("write", "b", 2, 9),
    operation("read", "b", 3, 4),
    operation("read", "a", 5, 6),
  ];
  assertThrows(
    () => linearizable(history),
    HistoryError,
    `No order of the operations on "k" explains the read of "a" on "n1"`,
  );
});

Deno.test("linearizable() finds a lost write and a value that came back", () => {
  const wrong = [
    [operation("write", "a", 0, 1), operation("read", undefined, 2, 3)],
    [
      operation("write", "a", 0, 1),
      operation("delete", undefined, 2, 3),
      operation("read", "a", 4, 5),
    ],
    // A write takes effect once, however late.
    [
      operation("write", "a", 0, null),
      operation("read", "a", 1, 2),
      operation("write", "b", 3, 4),
      operation("read", "b", 5, 6),
      operation("read", "a", 7, 8),
    ],
  ];
  for (const history of wrong) {
    assertThrows(() => linearizable(history), HistoryError);
  }
});

Deno.test("findContradiction() agrees with trying all orders", () => {
  const random = seededRandom(5);
  const below = (limit: number): number => Math.floor(random() * limit);
  const model = {
    initial: 0,
    apply: (state: number, { by, sum }: { by: number; sum: number | null }) =>
      sum === null || state + by === sum ? state + by : null,
    idOf: String,
  };
  let wrong = 0;
  for (let round = 0; round < 2_000; round++) {
    const calls = Array.from({ length: 5 }, () => {
      const invoked = below(12);
      const isKnown = random() < 0.8;
      return {
        by: 1 + below(2),
        sum: isKnown ? 1 + below(8) : null,
        invoked,
        returned: isKnown ? invoked + 1 + below(12) : null,
      };
    });
    const search = (left: typeof calls, state: number): boolean =>
      left.every(({ returned }) => returned === null) ||
      left.some((call) => {
        const after = model.apply(state, call);
        return after !== null &&
          left.every(({ returned }) =>
            returned === null || returned >= call.invoked
          ) && search(
            left.filter((other) => other !== call),
            after,
          );
      });
    const isRight = search(calls, 0);
    if (!isRight) wrong++;
    assertEquals(
      findContradiction(calls, model) === null,
      isRight,
      JSON.stringify(calls),
    );
  }
  assertEquals(wrong > 100 && wrong < 1_990, true, `${wrong} were wrong`);
});

Deno.test("findContradiction() checks thousands of calls", () => {
  const calls = Array.from({ length: 5_000 }, (_, i) => ({
    sum: i + 1,
    invoked: i,
    returned: i + 6,
  }));
  const model = {
    initial: 0,
    apply: (state: number, { sum }: { sum: number }) =>
      state + 1 === sum ? sum : null,
    idOf: String,
  };
  assertEquals(findContradiction(calls, model), null);
  const swapped = calls.with(4_000, {
    sum: 4_020,
    invoked: 4_000,
    returned: 4_001,
  });
  assertEquals(findContradiction(swapped, model) === null, false);
});
