import { assertEquals } from "@std/assert";
import { HeapGuard } from "./heap_guard.ts";

/** The use of the heap after each full collection, those at which objects are evicted, and the pages, in percent. */
const COURSES: Record<
  string,
  [shares: number[], evictions: number[], pages?: number[]]
> = {
  "a tight but steady heap evicts nothing": [[10, 82, 84, 83, 85, 84], []],
  "nor does one that grows fast, and has room": [[10, 40, 75, 76], []],
  "evictions that free memory go on, and begin earlier": [
    [60, 72, 84, 60, 70, 77],
    [84, 77],
  ],
  "an eviction that frees nothing is the last": [[91, 91, 92, 91, 92], [91]],
  "unless the heap grows further": [[91, 91, 92, 94], [91, 94]],
  "a large drop is a success": [[60, 72, 88, 72, 76, 80], [88, 80]],
  "but later peaks evict nothing": [[60, 72, 88, 60, 77, 60, 85, 60], [88]],
  "the end of a peak is no success": [[83, 92, 83, 83, 92, 83], [92]],
  "an eviction may show only in the second collection": [
    [88, 91, 94, 60],
    [91],
  ],
  "growth that uses up the pages evicts": [[47, 68, 75], [75], [61, 89, 97]],
  "and earlier the next time": [
    [41, 56, 70, 50, 65],
    [70, 65],
    [57, 79, 98, 79, 91],
  ],
  "pages full of garbage evict nothing": [[46, 54, 59], [], [61, 75, 95]],
  "nor those of a steady heap": [[76, 78, 79, 80], [], [98, 99, 99, 99]],
  "nor a single jump of the pages": [[71, 74, 77], [], [93, 87, 97]],
};

for (const [name, [shares, evictions, pages]] of Object.entries(COURSES)) {
  Deno.test(name, () => {
    const seen: number[] = [];
    let share = 0;
    const guard = new HeapGuard(() => seen.push(share) > 0);
    for (const [n, next] of shares.entries()) {
      share = next;
      guard.collected(share / 100, (pages?.[n] ?? share) / 100);
    }
    assertEquals(seen, evictions);
  });
}

Deno.test("garbage hides no later growth from loads, and a heap that stays the same evicts only at first", () => {
  const guard = new HeapGuard(() => true);
  const load = (...shares: number[]): string =>
    shares.map((share) => guard.isFilling(share) ? "x" : "-").join("");
  assertEquals(load(0, 0.65, 0.78), "-xx");
  assertEquals(load(0.63, 0.66, 0.75), "xxx");
  assertEquals(load(0.63, 0.66, 0.74), "---");
  assertEquals(load(0.7, 0.72), "xx");
});
