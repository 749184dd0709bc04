import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { virtualWorld } from "../tests/_world.ts";
import { hybridClock } from "./clock.ts";
import { compareStamps, HybridClock, type Stamp } from "./hlc.ts";

testSeeds(
  "HybridClock.now() always increases, and is never before the time of day",
  1,
  async (seed) => {
    const times = fc.array(fc.integer({ min: 0, max: 100 }), { maxLength: 50 });
    await fc.assert(
      fc.property(times, (all) => {
        let wall = 0;
        const clock = new HybridClock(() => wall);
        let last: Stamp = { time: -1, counter: 0 };
        for (wall of all) {
          const stamp = clock.now();
          assert(compareStamps(stamp, last) > 0);
          assert(stamp.time >= wall);
          last = stamp;
        }
      }),
      { seed },
    );
  },
);

testSeeds(
  "HybridClock.now() is after all received timestamps",
  1,
  async (seed) => {
    const stamps = fc.array(
      fc.record({
        time: fc.integer({ min: 0, max: 20 }),
        counter: fc.integer({ min: 0, max: 65_535 }),
      }),
      { maxLength: 20 },
    );
    await fc.assert(
      fc.property(stamps, (all) => {
        const clock = new HybridClock(() => 10);
        for (const { time, counter } of all) clock.witness(time, counter);
        const stamp = clock.now();
        for (const other of all) assert(compareStamps(stamp, other) > 0);
      }),
      { seed },
    );
  },
);

Deno.test("HybridClock continues after the last timestamp of an earlier run", () => {
  const clock = new HybridClock(() => 5);
  clock.witness(100, 65_535);
  assertEquals(clock.now(), { time: 101, counter: 0 });
});

Deno.test("hybridClock() rejects timestamps that are too far ahead or malformed", async () => {
  await using world = virtualWorld();
  const clock = world.add("a").node.use("clock", hybridClock());
  const { time } = clock.now();
  const ahead = { time: time + 59_000, counter: 7 };
  clock.receive(ahead);
  assertEquals(clock.now(), { ...ahead, counter: 8 });
  assertThrows(
    () => clock.receive({ time: time + 3_600_000, counter: 0 }),
    RangeError,
    "3600 s ahead: at most 60 s",
  );
  for (const bad of [{ time: NaN, counter: 0 }, { time: 1, counter: 65_536 }]) {
    assertThrows(() => clock.receive(bad), RangeError, "it is malformed");
  }
});
