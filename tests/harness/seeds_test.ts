import { assertEquals } from "@std/assert";
import { batchStart } from "./seeds.ts";

Deno.test("batchStart() begins with seed 1, and leaves no gap between batches", () => {
  assertEquals([1, 2, 3].map((seed) => batchStart(seed, 20)), [1, 21, 41]);
});

Deno.test("batchStart() wraps around at 2³¹, so a search's large seeds fit into 32 bits", () => {
  assertEquals(batchStart(2 ** 30, 2), 2 ** 31 - 1);
  assertEquals(batchStart(2 ** 30 + 1, 2), 1);
  assertEquals(batchStart(1e9, 20), 672_647_149);
});
