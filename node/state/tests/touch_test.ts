/** Entries of a map that are kept while they are in use. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { pass, passFor } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { renew } from "../store/renewals.ts";
import { map, type ReplicatedMap } from "../map.ts";
import type { StateOptions } from "../types.ts";

async function start(
  world: World,
  id: string,
  ahead = 0,
  options: StateOptions = {},
): Promise<ReplicatedMap<string>> {
  const { node } = world.add(id, {
    wallClock: () => Date.UTC(2026, 0, 1) + world.clock.now() + ahead,
  });
  const sessions = node.use("sessions", map<string>(options));
  await passFor(world.clock, node.listen(`memory://${id}`));
  if (id !== "a") await passFor(world.clock, node.join("memory://a"));
  await pass(world.clock, 1_000);
  return sessions;
}

Deno.test("touch() keeps an entry on all nodes for as long as it is in use", async () => {
  for (const ahead of [0, 40_000]) {
    await using world = virtualWorld();
    const { clock } = world;
    const a = await start(world, "a");
    const b = await start(world, "b", ahead);
    const hasBoth = (): boolean => a.has("ann") && b.has("ann");
    a.set("ann", "1", { ttl: 60_000 });
    await pass(clock, 100);
    for (let i = 0; i < 60; i++) {
      const [one] = i % 2 ? [a] : [b];
      assert(await passFor(clock, one.touch("ann", { ttl: 60_000 })));
      await pass(clock, 30_000);
    }
    assertEquals([a.get("ann"), b.get("ann")], ["1", "1"]);
    assertEquals(a.hash(), b.hash());
    await pass(clock, 29_000);
    assert(hasBoth());
    await pass(clock, 10_000);
    assertEquals([a.size, b.size], [0, 0]);
    assertEquals(await passFor(clock, a.touch("ann", { ttl: 1 })), false);
    assertEquals(a.counters.divergences, 0);
  }
});

Deno.test("a deletion wins over touch() on a node that has not received it, and so does set()", async () => {
  for (const ahead of [-30_000, 0, 30_000]) {
    await using world = virtualWorld();
    const { clock } = world;
    const a = await start(world, "a", 0, { storage: memoryStorage() });
    const b = await start(world, "b", ahead);
    for (const user of ["ann", "bob"]) a.set(user, "1", { ttl: 60_000 });
    await pass(clock, 1_000);
    world.cut("b");
    a.delete("ann");
    a.set("bob", "2", { ttl: 60_000 });
    await pass(clock, 5_000);
    for (const user of ["ann", "bob"]) {
      assert(await passFor(clock, b.touch(user, { ttl: 600_000 })));
    }
    await pass(clock, 5_000);
    world.mend("b");
    await pass(clock, 30_000);
    for (const one of [a, b]) {
      assertEquals([one.get("ann"), one.get("bob")], [undefined, "2"]);
    }
    assertEquals(a.hash(), b.hash());
  }
});

Deno.test("a deletion right after set() wins over touch() of another node", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  // The clock of "a" is behind all timestamps, so it does not order its writes.
  const a = await start(world, "a");
  const b = await start(world, "b", 50_000);
  for (let i = 0; i < 10; i++) {
    b.set("time", `${i}`);
    await pass(clock, 100);
    a.set("ann", "1", { ttl: 60_000 });
    await pass(clock, 100);
    const touched = b.touch("ann", { ttl: 600_000 });
    a.delete("ann");
    assert(await passFor(clock, touched));
    await pass(clock, 1_000);
    assertEquals([a.has("ann"), b.has("ann")], [false, false]);
  }
});

Deno.test("touch() neither shortens the life of an entry nor ends one without a time", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const a = await start(world, "a");
  a.set("ann", "1", { ttl: 60_000 });
  a.set("eve", "1");
  for (const user of ["ann", "eve"]) {
    assert(await passFor(clock, a.touch(user, { ttl: 10 })));
  }
  assertEquals(await passFor(clock, a.touch("bob", { ttl: 10 })), false);
  await pass(clock, 59_000);
  assert(a.has("ann"));
  await pass(clock, 100_000);
  assertEquals([...a.keys()], ["eve"]);
  assertThrows(() => a.touch("eve", { ttl: -1 }), RangeError, 'touch "eve"');
});

Deno.test("renewals are exact to a second at first, and to 1/2,200 of the time later", () => {
  const begin = 1_000_000;
  let counter = 6;
  let expires = begin;
  for (let age = 100; age < 10 * 365 * 86_400_000; age *= 1.01) {
    if (begin + age <= expires) continue;
    const next = renew(counter, expires, begin + age);
    assert(next);
    assert(next.counter > counter && next.counter % 2 === 0);
    const extra = next.expires - begin - age;
    assert(extra >= 0 && extra <= 1_001 + age / 2_000, `${extra} after ${age}`);
    ({ counter, expires } = next);
  }
  assertEquals(renew(65_534, 1, 2), null);
});
