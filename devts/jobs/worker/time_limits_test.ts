import { VirtualNetwork } from "@devts/routing/testing";
import { systemClock } from "@devts/routing/clock";
import { assertEquals, fail } from "@std/assert";
import { TimeLimits } from "./time_limits.ts";

Deno.test("each time limit expires at its own time, unless it is cancelled", async () => {
  const { clock } = new VirtualNetwork({ seed: 1 });
  const limits = new TimeLimits({
    clock,
    signal: new AbortController().signal,
  });
  const start = clock.now();
  const times: number[] = [];
  const note = (): void => void times.push(clock.now() - start);
  limits.after(500, note);
  limits.after(100, note)();
  limits.after(200, () => limits.after(50, note));
  await clock.pass(150);
  limits.after(10, note);
  await clock.pass(1_000);
  assertEquals(times, [160, 250, 500]);
});

// The sanitizer fails this test if a timer is left.
Deno.test("the timer of time limits ends with its queue and its last attempt", () => {
  for (const isClosedFirst of [true, false]) {
    const closing = new AbortController();
    const limits = new TimeLimits({
      clock: systemClock(),
      signal: closing.signal,
    });
    const cancel = limits.after(60_000, () => fail("it has expired"));
    if (isClosedFirst) closing.abort();
    cancel();
    closing.abort();
  }
});

Deno.test("the timer of a first time limit has exactly its delay", () => {
  const delays: number[] = [];
  const after = (delay: number): () => void => {
    delays.push(delay);
    return () => {};
  };
  // At this time, `now + delay - now` has a rounding error.
  const clock = { ...systemClock(), now: () => 60_000.2, after };
  new TimeLimits({ clock, signal: new AbortController().signal }).after(
    77_777,
    () => {},
  );
  assertEquals(delays, [77_777]);
});
