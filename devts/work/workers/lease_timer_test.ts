import { assertEquals } from "@std/assert";
import { LeaseTimer } from "./lease_timer.ts";

/** Returns the time at which a lease is lost if each check is on time. */
function endOf(timer: LeaseTimer): number {
  let now = timer.nextCheck;
  while (timer.check(now)) now = timer.nextCheck;
  return now;
}

Deno.test("a lease continues after its stored silence, until it is renewed", () => {
  assertEquals(endOf(new LeaseTimer(30_000, 0, 27_000, () => {})), 5_000);
  const stored: number[] = [];
  const timer: LeaseTimer = new LeaseTimer(
    30_000,
    0,
    27_000,
    () => stored.push(timer.silence),
  );
  timer.renew(500);
  timer.renew(1_000);
  assertEquals(stored, [0]);
  assertEquals(endOf(timer), 33_000);
});

Deno.test("a pause of the owner neither ends a lease, nor is it stored as silence", () => {
  const timer = new LeaseTimer(30_000, 0, 0, () => {});
  assertEquals([timer.check(60_000), timer.silence], [true, 3_000]);
});
