import { assert, assertAlmostEquals } from "@std/assert";
import { seededRandom, VirtualClock } from "@devts/routing/testing";
import { LeaseClock } from "./lease_clock.ts";

/** A machine whose clocks a test moves. Its time of day has whole ms, as that of `Date.now`. */
class Machine extends VirtualClock {
  monotonic = 0;
  wall = Date.UTC(2026, 0, 1);
  readonly leases = new LeaseClock({
    clock: this,
    wallClock: () => Math.floor(this.wall),
  });

  override now(): number {
    return this.monotonic;
  }

  elapse(time: number): void {
    this.monotonic += time;
    this.wall += time;
  }
}

Deno.test("a lease clock counts a pause during which the time of day was set back", () => {
  const machine = new Machine();
  machine.elapse(5_000);
  machine.wall -= 20_000;
  assertAlmostEquals(machine.leases.now(), 5_000, 3);
});

Deno.test("a lease clock does not run fast if it is read many times per ms", () => {
  const machine = new Machine();
  for (let i = 0; i < 100_000; i++) {
    machine.elapse(0.01);
    machine.leases.now();
  }
  assertAlmostEquals(machine.leases.now(), 1_000, 3);
});

Deno.test("a lease clock never runs slow, whatever sleeps and steps follow each other", () => {
  const random = seededRandom(1);
  const machine = new Machine();
  for (let i = 0; i < 10_000; i++) {
    const before = machine.leases.now();
    const time = 5_000 * random() ** 4;
    if (random() < 0.3) machine.wall += time;
    else {
      machine.elapse(time);
      if (random() < 0.5) machine.wall += 60_000 * (2 * random() - 1);
    }
    assert(machine.leases.now() - before >= Math.max(0, time - 6), `step ${i}`);
  }
});
