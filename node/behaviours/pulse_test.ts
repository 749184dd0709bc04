import { assertEquals } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { pass } from "../tests/_support.ts";
import { Pulse } from "./pulse.ts";

Deno.test("the pulse calls back after a delay or a step of the time of day, until its last user ends", async () => {
  const clock = new VirtualClock();
  let lead = 0;
  const pulse = new Pulse({ clock, wallClock: () => clock.now() + lead });
  const [first, last] = [new AbortController(), new AbortController()];
  for (const { signal } of [first, last]) pulse.beatUntil(signal);
  first.abort();
  const times: number[] = [];
  for (const step of [0, 60_000, -60_000, 300, 300]) {
    const start = clock.now();
    pulse.after(2_500, () => times.push(clock.now() - start));
    lead += step;
    await pass(clock, 4_000);
  }
  assertEquals(times, [3_000, 1_000, 1_000, 3_000, 1_000]);
  // The step back does not hide the sleep before it.
  assertEquals(pulse.leaseClock.now(), 80_600);
  last.abort();
  await pass(clock, 4_000);
  assertEquals(pulse.now, 20_000);
});
