import { assertEquals, assertThrows } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { pass } from "../tests/_support.ts";
import { sharedTimers } from "./shared_timers.ts";

/** Timers that fire when the test says so. */
class ManualTimers {
  readonly pending = new Set<() => void>();
  readonly delays: number[] = [];

  now(): number {
    return 0;
  }

  after(delay: number, callback: () => void): () => void {
    this.delays.push(delay);
    this.pending.add(callback);
    return () => void this.pending.delete(callback);
  }

  fire(): void {
    const due = [...this.pending];
    this.pending.clear();
    for (const callback of due) callback();
  }
}

Deno.test("an interval does not grow if timers fire while the time stands still", () => {
  const clock = new ManualTimers();
  const repeat = (): void => void sharedTimers(clock).after(100, repeat);
  repeat();
  clock.fire();
  clock.fire();
  assertEquals(clock.delays, [100, 100, 100]);
});

Deno.test("periodic work runs at the multiples of its interval", async () => {
  const clock = new VirtualClock();
  const times: string[] = [];
  const repeat = (name: string, interval: number): void =>
    void sharedTimers(clock).after(interval, () => {
      times.push(`${name} ${clock.now()}`);
      repeat(name, interval);
    });
  repeat("a", 100);
  await pass(clock, 30);
  repeat("b", 100);
  repeat("c", 150);
  await pass(clock, 200);
  assertEquals(times, ["a 100", "b 100", "c 150", "a 200", "b 200"]);
});

Deno.test("a shared timer ends with its last callback", () => {
  const clock = new ManualTimers();
  const callback = (): void => {};
  const [first, second] = [1, 2]
    .map(() => sharedTimers(clock).after(100, callback));
  first?.();
  assertEquals(clock.pending.size, 1);
  second?.();
  assertEquals(clock.pending.size, 0);
  sharedTimers(clock).after(100, callback);
  second?.();
  assertEquals(clock.pending.size, 1);
});

Deno.test("a callback can cancel another of its timer, and may throw without harm to the rest", () => {
  const clock = new ManualTimers();
  const timers = sharedTimers(clock);
  const called: string[] = [];
  timers.after(100, () => {
    cancel();
    throw new RangeError();
  });
  const cancel = timers.after(100, () => called.push("cancelled"));
  timers.after(100, () => called.push("last"));
  assertThrows(() => clock.fire(), RangeError);
  clock.fire();
  assertEquals([called, clock.pending.size], [["last"], 0]);
});
