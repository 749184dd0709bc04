/** A node that has entries before its first transfer. */
import { assert, assertEquals } from "@std/assert";
import { pass, passFor, passUntil, START } from "../../tests/_support.ts";
import {
  delayed,
  incarnationsFrom,
  virtualWorld,
  type World,
} from "../../tests/_world.ts";
import { memoryStorage } from "../../storage/memory.ts";
import type { Storage } from "../../storage/types.ts";
import { map } from "../map.ts";

const MINUTE = 60_000;
/** Time after which a tombstone is collected, with a margin. */
const FORGOTTEN = 17 * MINUTE;

for (
  const [size, cut] of [
    [10, FORGOTTEN],
    [40_000, FORGOTTEN],
    [10, 26 * 60 * MINUTE],
  ] as const
) {
  Deno.test(`map() brings no deleted key of ${size} bytes back through a node that was cut off for ${cut} ms as it joined`, async () => {
    await using world = virtualWorld();
    const { clock, network } = world;
    const a =
      world.add("a", { transport: delayed(network, clock, () => 20) }).node;
    const b = world.add("b").node;
    const first = a.use("prices", map<number | string>());
    const second = b.use("prices", map<number | string>());
    await passFor(clock, a.listen("memory://a"));
    await passFor(clock, b.join("memory://a"));
    second.set("tea", "x".repeat(size));
    second.set("milk", 1);
    await pass(clock, 5);
    world.cut("b");
    await passUntil(clock, () => first.has("tea"));
    second.set("coffee", 2);
    first.delete("tea");
    await pass(clock, cut);
    const removed: string[] = [];
    second.watch(({ key, value }) => {
      if (value === undefined) removed.push(key);
    });
    world.mend("b");
    await passFor(clock, b.join("memory://a"));
    await pass(clock, 2 * MINUTE);
    for (const prices of [first, second]) {
      assertEquals([...prices.keys()].sort(), ["coffee", "milk"]);
    }
    assertEquals(removed, ["tea"]);
  });
}

Deno.test("map() keeps an old value when its node first joins one that accepts only smaller ones", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const a = world.add("a", { limits: { maxMessage: 2 ** 18 } }).node;
  const b = world.add("b").node;
  const first = a.use("pages", map<string>());
  const second = b.use("pages", map<string>());
  await passFor(clock, first.set("draft", ""));
  first.delete("draft");
  second.set("manual", "x".repeat(400_000));
  await pass(clock, FORGOTTEN);
  await passFor(clock, a.listen("memory://a"));
  await passFor(clock, b.join("memory://a"));
  await pass(clock, 2 * MINUTE);
  assert(second.has("manual") && !first.has("manual"));
});

Deno.test("map() keeps a value that a comparison with a node of a lower limit does not find there", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const a = world.add("a", { limits: { maxMessage: 2 ** 18 } }).node;
  const b = world.add("b").node;
  const first = a.use("pages", map<string>());
  const second = b.use("pages", map<string>());
  second.set("manual", "x".repeat(400_000));
  first.set("draft", "");
  await passFor(clock, a.listen("memory://a"));
  await passFor(clock, b.join("memory://a"));
  await pass(clock, MINUTE);
  world.cut("b");
  first.delete("draft");
  await pass(clock, FORGOTTEN);
  world.mend("b");
  await passFor(clock, b.join("memory://a"));
  await pass(clock, 2 * MINUTE);
  assertEquals([...second.keys()], ["manual"]);
});

/** Returns a function that starts a run of a node with a map, and joins "a". */
function runsIn(world: World) {
  return async (
    id: string,
    first: number,
    storage?: Storage,
    early?: string,
  ) => {
    const incarnations = incarnationsFrom(first);
    const { node } = world.add(id, { incarnations });
    const state = node.use(
      "tags",
      map({ replicas: 2, ...storage && { storage } }),
    );
    if (early) state.set(early, 1);
    await passFor(world.clock, node.listen(`memory://${id}`));
    if (id !== "a") await passFor(world.clock, node.join("memory://a"));
    await passFor(world.clock, state.sync());
    const stop = async (): Promise<void> => {
      await passFor(world.clock, node.close());
      await pass(world.clock, MINUTE);
    };
    return { state, stop };
  };
}

for (const first of [START, 35]) {
  Deno.test(`map() keeps the writes of a node that restarts with the lower incarnation ${first}`, async () => {
    await using world = virtualWorld();
    const start = runsIn(world);
    const a = await start("a", START);
    for (const run of [1, 2]) {
      const b = await start("b", START + run * 2 ** 20);
      await passFor(
        world.clock,
        b.state.set(`${run}`, 1, { durability: "all" }),
      );
      await pass(world.clock, 6 * MINUTE);
      await b.stop();
    }
    const b = await start("b", first, undefined, "early");
    await passFor(world.clock, b.state.set("late", 1, { durability: "all" }));
    await pass(world.clock, 6 * MINUTE);
    for (const { state } of [a, b]) {
      assertEquals([...state.keys()].sort(), ["1", "2", "early", "late"]);
      assertEquals(state.counters.divergences, 0);
    }
  });
}

Deno.test("map() brings no deleted key back from a storage whose entries are all of retired runs", async () => {
  await using world = virtualWorld();
  const start = runsIn(world);
  const [ofA, ofB] = [memoryStorage(), memoryStorage()];
  let a = await start("a", START, ofA);
  await passFor(world.clock, a.state.set("tea", 1));
  await a.stop();
  a = await start("a", START + 2 ** 20, ofA);
  let b = await start("b", START, ofB);
  await pass(world.clock, 6 * MINUTE);
  await b.stop();
  a.state.delete("tea");
  await pass(world.clock, FORGOTTEN);
  b = await start("b", START + 2 ** 20, ofB);
  await pass(world.clock, MINUTE);
  assertEquals([a.state.size, b.state.size], [0, 0]);
});
