import { assert, assertEquals, assertStrictEquals } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { Slab, SlabPool } from "./slab.ts";

Deno.test("Slab is free after all users have released it, each time it is used", () => {
  const freed: Slab[] = [];
  const slab = new Slab(new Uint8Array(8), (slab) => freed.push(slab));
  for (let round = 1; round <= 2; round++) {
    for (let i = 0; i < 3; i++) slab.retain();
    slab.release();
    slab.release();
    assertEquals(freed.length, round - 1);
    slab.release();
    assertEquals(freed.length, round);
    assertStrictEquals(freed.at(-1), slab);
  }
});

Deno.test("Slab.release works without its object and never changes", () => {
  let freed = 0;
  const slab = new Slab(new Uint8Array(8), () => freed++);
  const { release } = slab;
  assertStrictEquals(slab.release, release);
  slab.retain();
  release();
  assertEquals(freed, 1);
});

Deno.test("SlabPool.take() reuses only free slabs of the requested size", () => {
  const pool = new SlabPool();
  const first = pool.take(100);
  assertEquals(first.bytes.length, 100);
  first.retain();
  assert(pool.take(100) !== first);
  first.release();
  assert(pool.take(100) !== first, "somebody has it still");
  first.release();
  assertEquals(pool.take(99).bytes.length, 99);
  assertStrictEquals(pool.take(100), first);
  assert(pool.take(100) !== first, "it was given twice");
});

testSeeds("SlabPool never returns a slab that is in use", 1, async (seed) => {
  const step = fc.oneof(
    {
      weight: 10,
      arbitrary: fc.record({ take: fc.constantFrom(10, 20, 30) }),
    },
    { weight: 12, arbitrary: fc.record({ release: fc.nat() }) },
    { weight: 3, arbitrary: fc.record({ retain: fc.nat() }) },
    { weight: 1, arbitrary: fc.constant({ clear: true }) },
  );
  let again = 0;
  await fc.assert(
    fc.property(fc.array(step, { minLength: 50, maxLength: 100 }), (steps) => {
      const pool = new SlabPool();
      // Holds a slab once for each of its users.
      const held: Slab[] = [];
      const seen = new Set<Slab>();
      for (const step of steps) {
        if ("take" in step) {
          const slab = pool.take(step.take);
          assertEquals(slab.bytes.length, step.take);
          assert(!held.includes(slab));
          if (seen.has(slab)) again++;
          seen.add(slab);
          held.push(slab);
        } else if ("clear" in step) pool.clear();
        else if (held.length > 0) {
          const index = ("release" in step ? step.release : step.retain) %
            held.length;
          const [slab] = held.slice(index, index + 1);
          assert(slab !== undefined);
          if ("retain" in step) {
            slab.retain();
            held.push(slab);
          } else {
            held.splice(index, 1);
            slab.release();
          }
        }
      }
    }),
    { seed, numRuns: 300 },
  );
  assert(again > 100, `only ${again} were used again`);
});

Deno.test("SlabPool keeps at most 4 MiB", () => {
  const pool = new SlabPool();
  const slabs = Array.from({ length: 6 }, () => pool.take(1_048_576));
  for (const slab of slabs) slab.release();
  const again = Array.from({ length: 6 }, () => pool.take(1_048_576));
  assertEquals(again.filter((slab) => slabs.includes(slab)).length, 4);
  // Slabs that are in use do not count towards the limit.
  for (const slab of again) slab.release();
  assert(again.slice(0, 4).includes(pool.take(1_048_576)));
});

Deno.test("SlabPool.clear() drops all slabs, and those that are released later", () => {
  const pool = new SlabPool();
  const early = pool.take(10);
  const late = pool.take(10);
  early.release();
  pool.clear();
  late.release();
  const next = pool.take(10);
  assert(next !== early && next !== late);
  // There is load again.
  next.release();
  assertStrictEquals(pool.take(10), next);
});
