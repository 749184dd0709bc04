import { assertEquals } from "@std/assert";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { KeyOrder } from "./key_order.ts";

/** Returns numbers that look random but are the same each time. */
function random(seed: number): () => number {
  let state = seed;
  return () => (state = (state * 48_271) % 2_147_483_647) / 2_147_483_647;
}

testSeeds(
  "KeyOrder agrees with a sorted array after random changes",
  5,
  (seed) => {
    const next = random(seed);
    const key = (): string => Math.floor(next() * 4_000).toString(20);
    const model = new Set(Array.from({ length: 1_500 }, key));
    const order = new KeyOrder(model);
    for (let i = 0; i < 20_000; i++) {
      const one = key();
      // It grows at first, and is almost empty at the end.
      if (next() < 0.9 - i / 20_000) {
        model.add(one);
        order.add(one);
      } else {
        model.delete(one);
        order.delete(one);
      }
      if (i % 1_000 > 0 && i < 19_990) continue;
      const sorted = [...model].sort();
      assertEquals(order.size, sorted.length);
      assertEquals(order.after(one), sorted.find((other) => other > one));
      for (const prefix of ["", "1", "a", "1a", "zz", one]) {
        const expected = sorted.filter((one) => one.startsWith(prefix));
        assertEquals([...order.withPrefix(prefix)], expected);
      }
    }
    for (const one of model) order.delete(one);
    assertEquals([...order.withPrefix("")], []);
    order.add("b");
    assertEquals([...order.withPrefix("")], ["b"]);
  },
);

Deno.test("KeyOrder continues an iteration during which keys are added and removed", () => {
  const keys = Array.from({ length: 2_000 }, (_, i) => `k${i + 1_000}`);
  const order = new KeyOrder(keys);
  const seen: string[] = [];
  for (const key of order.withPrefix("k")) {
    seen.push(key);
    order.delete(key);
    order.add(`j${key}`);
  }
  assertEquals(seen, keys);
});
