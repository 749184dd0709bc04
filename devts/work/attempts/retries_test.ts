import { assertEquals } from "@std/assert";
import { retryAfter } from "./retries.ts";

const HOUR = 3_600_000;

Deno.test("the backoff doubles up to an hour, and a longer one stays as it is", () => {
  const delayOf = (backoff: number, before: number): number | null =>
    retryAfter(
      { attempts: Infinity, backoff, backoffJitter: 0 },
      before,
      { isPermanent: false },
      () => 0,
    ).delay;
  const delays = [0, 1, 11, 12, 2_000].map((before) => delayOf(1_000, before));
  assertEquals(delays, [1_000, 2_000, 2_048_000, HOUR, HOUR]);
  assertEquals(delayOf(2 * HOUR, 3), 2 * HOUR);
});
