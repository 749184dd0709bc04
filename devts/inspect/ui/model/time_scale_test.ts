import { assertAlmostEquals, assertEquals } from "@std/assert";
import { duration, timeScale } from "./time_scale.ts";

const DAY = 86_400_000;

Deno.test("a timeline folds a long wait, and keeps the rest to scale", () => {
  const { stretches, placeOf } = timeScale([0, 100, DAY + 100, DAY + 400, 100]);
  assertEquals(stretches.map(({ isFolded }) => isFolded), [false, true, false]);
  assertAlmostEquals(stretches[2]?.width ?? 0, 3 * placeOf(100));
  assertAlmostEquals(placeOf(DAY + 400), 1);
  assertEquals(timeScale([5, 5]).placeOf(5), 0);
  assertEquals(timeScale([0, DAY]).placeOf(DAY), 1);
  // A gap of 1 ms must not take the axis from the step behind it.
  assertAlmostEquals(timeScale([0, 1, 20_000]).placeOf(1), 0, 0.01);
});

Deno.test("durations have at most two units", () => {
  assertEquals(
    [0, 999, 1_250, 59_990, 3_599_999, 3 * DAY + 7_200_000].map(duration),
    ["0 ms", "999 ms", "1.3 s", "1 min", "1 h", "3 d 2 h"],
  );
});
