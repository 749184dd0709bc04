import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { Expiries } from "./expiries.ts";

testSeeds(
  "Expiries finds expired entries, also after their times have changed",
  1,
  async (seed) => {
    const step = fc.record({
      slot: fc.nat(40),
      time: fc.nat(60),
      now: fc.option(fc.nat(60)),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
        const expiries = new Expiries();
        const times = new Map<number, number>();
        let last = 0;
        for (const { slot, time, now } of steps) {
          // A time that has passed already is due at the next call.
          expiries.set(slot, last + time);
          times.set(slot, last + time);
          assertEquals(expiries.at(slot), last + time);
          if (now === null) continue;
          last += now;
          expiries.advance(last);
          const due = [...times].filter(([, time]) => time > 0 && time <= last);
          assertEquals(
            [...expiries.due].sort((a, b) => a - b),
            due.map(([slot]) => slot).sort((a, b) => a - b),
          );
        }
      }),
      { seed },
    );
  },
);
