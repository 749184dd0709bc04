import { assertEquals, assertLess } from "@std/assert";
import { SortedKeys } from "./sorted_keys.ts";

Deno.test("a query after a few changes compares a few keys, however many there are", () => {
  const map = new Map<string, true>();
  let comparisons = 0;
  const keys = new SortedKeys(map, (a, b) => {
    comparisons++;
    return a < b ? -1 : Number(a > b);
  });
  const nameOf = (n: number): string => String(n).padStart(6, "0");
  for (let n = 0; n < 50_000; n++) map.set(nameOf(n), true);
  map.set("topic", true);
  keys.from(() => false).next();
  comparisons = 0;
  for (let n = 0; n < 2_000; n++) {
    map.delete(nameOf(n));
    map.set(nameOf(n + 50_000), true);
    for (const changed of [n, n + 50_000]) keys.changed(nameOf(changed));
    const [first] = keys.from(() => false);
    const [last] = keys.before((key) => key < "topic");
    assertEquals([first, last], [nameOf(n + 1), nameOf(n + 50_000)]);
  }
  assertLess(comparisons / 2_000, 50);
});
