/** Counters by key. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { pass, passFor } from "../tests/_support.ts";
import { virtualWorld, type World } from "../tests/_world.ts";
import { memoryStorage } from "../storage/memory.ts";
import { Replicated } from "./replicated.ts";
import {
  counters,
  type CountersOptions,
  type ReplicatedCounters,
} from "./counters.ts";

async function start(
  world: World,
  id: string,
  options: CountersOptions = {},
): Promise<ReplicatedCounters> {
  const { node } = world.add(id);
  const carts = node.use("carts", counters(options));
  await passFor(world.clock, node.listen(`memory://${id}`));
  if (id !== "a") await passFor(world.clock, node.join("memory://a"));
  await pass(world.clock, 1_000);
  return carts;
}

async function cluster(
  world: World,
  options?: CountersOptions,
): Promise<ReplicatedCounters[]> {
  const all: ReplicatedCounters[] = [];
  for (const id of ["a", "b", "c"]) all.push(await start(world, id, options));
  return all;
}

Deno.test("counters() count all additions, also during a partition, and find them by a prefix", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const all = await cluster(world);
  world.cut("c");
  for (let i = 0; i < 10; i++) {
    for (const carts of all) {
      await passFor(clock, carts.add("ann/apples", 2));
      await passFor(clock, carts.add("ann/pears", -1));
      await passFor(clock, carts.add("bob/apples"));
    }
  }
  world.mend("c");
  await pass(clock, 10_000);
  for (const carts of all) {
    assertEquals(
      [...carts.entries({ prefix: "ann/" })],
      [["ann/apples", 60], ["ann/pears", -30]],
    );
    assertEquals(carts.get("eve"), 0);
    assertEquals(carts.hash(), all[0]?.hash());
  }
  const [a] = all;
  assert(a);
  assertEquals(await passFor(clock, a.add("ann/pears", 30)), 0);
  assertEquals([...a.entries()].map(([key]) => key), [
    "ann/apples",
    "bob/apples",
  ]);
  assertThrows(() => a.add("x", 0.5), RangeError, "safe integer");
  assertThrows(() => counters({ ttl: -1 }), RangeError, "out of range");
});

Deno.test("counters({ ttl }) expire as a whole, and begin again at 0", async () => {
  for (const isStored of [false, true]) {
    await using world = virtualWorld();
    const { clock } = world;
    const all: ReplicatedCounters[] = [];
    for (const id of ["a", "b", "c"]) {
      const stored = {
        storage: memoryStorage(),
        durability: "fsync",
      } as const;
      const options = { ttl: 60_000, ...isStored && stored };
      all.push(await start(world, id, options));
    }
    const [a, b, c] = all;
    assert(a && b && c);
    const values = (): number[] => all.map((carts) => carts.get("x"));
    b.add("x", 5);
    c.add("x", 5);
    // Only one node goes on to add, for longer than the ttl.
    for (let i = 0; i < 10; i++) {
      await pass(clock, 20_000);
      await passFor(clock, a.add("x"));
    }
    await pass(clock, 58_000);
    assertEquals(values(), [20, 20, 20]);
    await pass(clock, 4_000);
    assertEquals(values(), [0, 0, 0]);
    // All begin again at once, while some of the entries are still there.
    await passFor(clock, Promise.all(all.map((carts) => carts.add("x"))));
    await Promise.all(
      [a.add("x"), a.add("x")].map((one) => passFor(clock, one)),
    );
    await pass(clock, 5_000);
    assertEquals(values(), [5, 5, 5]);
    await pass(clock, 180_000);
    for (const carts of all) {
      assert(carts instanceof Replicated);
      const { live, tombstones } = carts.replication.store.entries;
      assertEquals([live.size, tombstones], [0, 0]);
    }
  }
});

Deno.test("counters() have the right values after many nodes have left", async () => {
  await using world = virtualWorld();
  const { node } = world.add("a");
  const visits = node.use("visits", counters());
  assert(visits instanceof Replicated);
  const { replication } = visits;
  for (let i = 0; i < 100; i++) {
    replication.change(`page\nnode ${i}@1`, [2, 0], false);
    assertEquals(visits.get("page"), 2 * i + 2);
  }
  assertEquals(await visits.add("page", 5), 205);
  assertEquals(await visits.add("page", -1), 204);
  replication.change("page\nnode 7@1", undefined, true);
  assertEquals(visits.get("page"), 202);
  assertEquals(await visits.add("page"), 203);
});

Deno.test("counters().watch() reports the counters that are there, and each change", async () => {
  await using world = virtualWorld();
  const [a, b] = await cluster(world);
  assert(a && b);
  a.add("ann/apples", 2);
  await pass(world.clock, 100);
  const seen = new Map<string, number>();
  using _watching = b.watch(({ key, value }) => void seen.set(key, value), {
    prefix: "ann/",
  });
  await pass(world.clock, 100);
  assertEquals([...seen], [["ann/apples", 2]]);
  a.add("ann/apples");
  b.add("ann/pears");
  a.add("bob/pears");
  await pass(world.clock, 100);
  assertEquals([...seen], [["ann/apples", 3], ["ann/pears", 1]]);
});
