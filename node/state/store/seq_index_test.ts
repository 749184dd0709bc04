import { assert, assertEquals } from "@std/assert";
import { seededRandom } from "@devts/routing/testing";
import * as fc from "fast-check";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { SeqIndex } from "./seq_index.ts";

testSeeds(
  "SeqIndex.after() finds the first higher number, in any order of additions",
  1,
  async (seed) => {
    const number = fc.oneof(
      fc.nat(50),
      fc.nat(2 ** 20),
      fc.integer({ min: 2 ** 44, max: 2 ** 48 }),
    );
    await fc.assert(
      fc.property(
        fc.array(number, { maxLength: 400 }),
        number,
        (numbers, at) => {
          const log = new SeqIndex();
          numbers.forEach((one, slot) => log.add(one, slot));
          const found: [number, number][] = [];
          for (let i = log.after(-1); i < log.length; i++) {
            found.push([log.number(i), log.slot(i)]);
          }
          const sorted = numbers.map((
            one,
            slot,
          ): [number, number] => [one, slot])
            .sort(([a, i], [b, j]) => a - b || i - j);
          assertEquals(found, sorted);
          assertEquals(
            log.after(at),
            numbers.filter((one) => one <= at).length,
          );
        },
      ),
      { seed },
    );
  },
);

Deno.test("SeqIndex.sweep() and shift() keep the order", () => {
  const log = new SeqIndex();
  for (let i = 0; i < 1_000; i++) log.add((i * 617) % 1_000, i);
  log.sweep((number) => number % 2 === 0);
  assertEquals([log.length, log.after(99)], [500, 50]);
  log.shift(50);
  assertEquals([log.length, log.number(0)], [450, 100]);
});

Deno.test("SeqIndex.sweep() visits pairs in several calls, while others are added and removed", () => {
  const random = seededRandom(3);
  for (let round = 0; round < 30; round++) {
    const log = new SeqIndex();
    let pairs: [number, number][] = [];
    const stale = new Set<number>();
    let last = 0;
    for (let slot = 0; slot < 20_000; slot++) {
      const number = last + Math.floor(random() * 5) -
        (random() < 0.01 ? 1 + Math.floor(random() * (round % 3) * 100) : 0);
      last = Math.max(last, number);
      log.add(number, slot);
      pairs.push([number, slot]);
      if (random() < 0.7) {
        stale.add(slot);
        log.stale++;
      }
      if (slot % 8 === 0 && log.wasteful) {
        log.sweep((_, slot) => !stale.has(slot));
      }
      if (random() > 0.001) continue;
      pairs.sort(([a, i], [b, j]) => a - b || i - j);
      const count = log.after(number - 3_000);
      const end = log.number(count - 1);
      log.shift(count);
      if (count > 0) pairs = pairs.filter(([number]) => number > end);
    }
    const found: [number, number][] = [];
    for (let i = log.after(-Infinity); i < log.length; i++) {
      found.push([log.number(i), log.slot(i)]);
    }
    const isLive = ([, slot]: [number, number]) => !stale.has(slot);
    assertEquals(
      found.filter(isLive),
      pairs.filter(isLive).sort(([a, i], [b, j]) => a - b || i - j),
    );
    assert(found.length < 3 * found.filter(isLive).length + 5_000);
  }
});
