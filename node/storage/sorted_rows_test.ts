import { assertEquals } from "@std/assert";
import { compareText, SortedRows } from "./sorted_rows.ts";

const VALUE = new Uint8Array(1);

/** Returns the same numbers below `end` in each run. */
function numbers(): (end: number) => number {
  let state = 1;
  return (end) => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0;
    return Math.floor(state / 2 ** 32 * end);
  };
}

Deno.test("sorted rows return those with a prefix in order, after any changes", () => {
  const random = numbers();
  const rows = new SortedRows();
  const keys = new Set<string>();
  const anyKey = (): string =>
    `${"ab\u{1f600}\uffff"[random(5)]}${random(900)}`;
  for (let round = 0; round < 600; round++) {
    for (let left = random(60); left > 0; left--) {
      const key = anyKey();
      const isKept = random(round < 300 ? 4 : 2) > 0;
      rows.set(key, isKept ? VALUE : null);
      if (isKept) keys.add(key);
      else keys.delete(key);
    }
    const prefix = anyKey().slice(0, random(3));
    const after = random(2) > 0 ? anyKey() : undefined;
    const expected = [...keys].filter((key) =>
      key.startsWith(prefix) &&
      (after === undefined || compareText(key, after) > 0)
    ).sort(compareText);
    assertEquals(rows.list(prefix, after).map(({ key }) => key), expected);
  }
});
