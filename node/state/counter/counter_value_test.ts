/** The value of a counter after any changes of its entries. */
import { assert, assertEquals } from "@std/assert";
import { seededRandom } from "@devts/routing/testing";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import {
  CounterSum,
  CounterValue,
  countOf,
  entryOf,
  ledgerOf,
} from "./counter_value.ts";

testSeeds(
  "CounterSum agrees with CounterValue after each change",
  300,
  (seed) => {
    const random = seededRandom(seed);
    const below = (end: number): number => Math.floor(random() * end);
    const runs = ["a@1", "a@2", "a@3", "b@1", "b@2", "c@1"];
    const count = () => {
      const base = below(4) === 0 ? below(3) : -1;
      return { up: below(9), down: below(9), base };
    };
    const live = new Map<string, unknown>();
    let sum = new CounterSum(live);
    for (let change = 0; change < 40; change++) {
      const id = runs[below(runs.length)] ?? "";
      const key = below(5) === 0 ? `${id}#0` : id;
      if (below(6) === 0) live.delete(key);
      else if (key !== id) {
        const records = runs.filter(() => below(2) === 0);
        live.set(key, ledgerOf(records.map((id) => ({ id, ...count() }))));
      } else if (below(3) === 0) live.set(key, entryOf(count()));
      else {
        const { up, down, base } = countOf(live.get(key));
        live.set(key, entryOf({ up: up + below(3), down, base }));
      }
      if (!sum.update(key, live.get(key))) sum = new CounterSum(live);
      const expected = new CounterValue(live).total;
      assertEquals(sum.total, expected, `seed ${seed}, change ${change}`);
    }
  },
);

Deno.test("CounterSum follows additions without the counts of nodes that have left", () => {
  const departed = Array.from(
    { length: 1_000 },
    (_, i) => ({ id: `${i}@1`, up: 1, down: 0, base: -1 }),
  );
  const sum = new CounterSum(
    new Map<string, unknown>([["a@1", [1, 0]], ["a@1#0", ledgerOf(departed)]]),
  );
  for (let up = 2; up < 10; up++) assert(sum.update("a@1", [up, 1]));
  assertEquals(sum.total, 1_008);
});
