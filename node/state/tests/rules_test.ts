/** A deleted key must not return, and the only copy of a value must not be deleted. Each rule has a planted fault. */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { pass, passFor, passUntil, START } from "../../tests/_support.ts";
import {
  delayed,
  incarnationsFrom,
  virtualWorld,
  type World,
} from "../../tests/_world.ts";
import { memoryStorage } from "../../storage/memory.ts";
import type { Storage } from "../../storage/types.ts";
import { map as soundMap } from "../map.ts";

const MINUTE = 60_000;
/** Time after which a tombstone is collected, with a margin. */
const FORGOTTEN = 17 * MINUTE;
/** Time after which the last run of a node is retired, with a margin. */
const RETIRED = 26 * 60 * MINUTE;

type MapOf = typeof soundMap;
type Check = (map: MapOf) => Promise<void>;

/** A node is cut off for `cut` ms as it joins, while another deletes its value of `size` bytes. */
async function cutOffAtJoin(
  map: MapOf,
  size: number,
  cut: number,
  hasOthers = true,
): Promise<void> {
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
  if (hasOthers) second.set("milk", 1);
  await pass(clock, 5);
  world.cut("b");
  await passUntil(clock, () => first.has("tea"));
  if (hasOthers) second.set("coffee", 2);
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
    assertEquals(
      [...prices.keys()].sort(),
      hasOthers ? ["coffee", "milk"] : [],
    );
  }
  assertEquals(removed, ["tea"]);
}

/** A node first joins one that does not accept its old value. */
async function joinLowerLimit(map: MapOf): Promise<void> {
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
}

/** A node compares its entries with one that does not accept its value. */
async function compareWithLowerLimit(map: MapOf): Promise<void> {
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
}

/** A node writes values while a command and then a server with a lower limit are members. */
async function writeBesideLowerLimit(map: MapOf): Promise<void> {
  await using world = virtualWorld();
  const add = async (id: string, limits = {}) => {
    const { node } = world.add(id, { limits });
    const pages = node.use("pages", map<string>());
    await passFor(world.clock, node.listen(`memory://${id}`));
    if (id !== "a") await passFor(world.clock, node.join("memory://a"));
    await pass(world.clock, 5_000);
    return pages;
  };
  const low = { maxMessage: 2 ** 18 };
  const large = "x".repeat(400_000);
  const pages = await add("a");
  await add("cli-0123abcd", low);
  pages.set("manual", large);
  pages.delete("manual");
  await add("b", low);
  assertThrows(() => pages.set("manual", large), RangeError, "another node");
}

/** Returns a function that starts a run of a node with a map, and joins "a". */
function runsIn(world: World, map: MapOf, replicas = 2) {
  return async (
    id: string,
    first: number,
    storage?: Storage,
    early?: string,
  ) => {
    const incarnations = incarnationsFrom(first);
    const { node } = world.add(id, {
      incarnations,
      // With a fault, its transfers can repeat without end, during which time must pass.
      ...id === "b" &&
        { transport: delayed(world.network, world.clock, () => 20) },
    });
    const state = node.use(
      "tags",
      map({ ...replicas > 0 && { replicas }, ...storage && { storage } }),
    );
    if (early) state.set(early, 1);
    await passFor(world.clock, node.listen(`memory://${id}`));
    if (id !== "a") await passFor(world.clock, node.join("memory://a"));
    await passFor(world.clock, state.sync());
    const stop = async (): Promise<void> => {
      await passFor(world.clock, node.close());
      await pass(world.clock, MINUTE);
    };
    return { node, state, stop };
  };
}

/** A node restarts without a storage, and with the lower incarnation `first`. */
async function restartEarlier(map: MapOf, first: number): Promise<void> {
  await using world = virtualWorld();
  const start = runsIn(world, map);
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
}

/** A node restarts with a lower incarnation, after its earlier run was retired without entries. */
async function restartAfterRetired(map: MapOf): Promise<void> {
  await using world = virtualWorld();
  const start = runsIn(world, map, 0);
  const a = await start("a", START);
  let b = await start("b", START + 2 ** 20);
  b.state.set("tea", 1);
  await b.stop();
  a.state.set("tea", 2);
  await pass(world.clock, RETIRED);
  b = await start("b", START);
  b.state.set("late", 1);
  await pass(world.clock, MINUTE);
  assertEquals([...a.state.keys()].sort(), ["late", "tea"]);
}

/** A node restarts with a lower incarnation and writes, while a third one is cut off and retires its earlier run. */
async function restartBeforeRetired(map: MapOf): Promise<void> {
  await using world = virtualWorld();
  const start = runsIn(world, map, 0);
  await start("a", START);
  const c = await start("c", START);
  let b = await start("b", START + 2 ** 20);
  b.state.set("tea", 1);
  await b.stop();
  world.cut("c");
  b = await start("b", START);
  b.state.set("late", 1);
  await b.stop();
  await pass(world.clock, RETIRED);
  world.mend("c");
  await passFor(world.clock, c.node.join("memory://a"));
  await pass(world.clock, MINUTE);
  assertEquals([...c.state.keys()].sort(), ["late", "tea"]);
  assertEquals(c.state.counters.divergences, 0);
}

/** A node restarts with a storage whose entries are all of retired runs. */
async function restartWithRetired(map: MapOf): Promise<void> {
  await using world = virtualWorld();
  const start = runsIn(world, map);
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
}

/** Each rule, its check, and faults that the check must find, each with a part of the resulting error. */
const RULES: Readonly<
  Record<string, readonly [Check, ...(Mutation & { error: string })[]]>
> = {
  "brings no deleted key back through a node that was cut off as it joined": [
    (map) => cutOffAtJoin(map, 10, FORGOTTEN),
    {
      file: "old_writes.ts",
      code: "entries.dropDeleted(entries.find(key), known)",
      fault: "false",
      error: "tea",
    },
  ],
  "brings no large value back that way": [
    (map) => cutOffAtJoin(map, 40_000, FORGOTTEN),
    {
      file: "old_writes.ts",
      code: "for (const key of this.unseen) {",
      fault:
        "for (const key of this.unseen) { if (entries.isLarger(key, 32_768)) continue;",
      error: "tea",
    },
  ],
  "brings no key of a retired run back that way": [
    (map) => cutOffAtJoin(map, 10, RETIRED),
  ],
  "brings none back if that run has no other key": [
    (map) => cutOffAtJoin(map, 10, RETIRED, false),
    {
      file: "old_writes.ts",
      code: "KnownWrites.of(first)",
      fault: "KnownWrites.of({ ...first, retired: [] })",
      error: "tea",
    },
  ],
  "brings no deleted key back from a storage whose entries are all of retired runs":
    [
      restartWithRetired,
      {
        file: "anti_entropy.ts",
        code: "if (replicas.retired.size > 0) return false;",
        fault: "",
        error: "not equal",
      },
    ],
  "keeps an old value when its node first joins one that accepts only smaller ones":
    [joinLowerLimit],
  "keeps a value that a comparison with a node of a lower limit does not find there":
    [
      compareWithLowerLimit,
      {
        file: "transfer_server.ts",
        code: "if (entries.isLarger(key, maxValue)) {",
        fault: "if (entries.isLarger(key, maxValue)) { return true;",
        error: "manual",
      },
    ],
  "refuses a value that a server does not accept, but not for a command": [
    writeBesideLowerLimit,
    {
      file: "write_log.ts",
      code: "Math.min(maxValue, maxOfOthers())",
      fault: "maxValue",
      error: "Expected function to throw",
    },
    {
      file: "peer_progress.ts",
      code: "!isCommandId(id)",
      fault: "true",
      error: "by another node",
    },
  ],
  "keeps the writes of a node that restarts with a lower incarnation": [
    (map) => restartEarlier(map, START),
    {
      file: "replication.ts",
      code: "latest === store.self.incarnation",
      fault: "true",
      error: "late",
    },
    {
      file: "later_runs.ts",
      code: "before.log.live > 0",
      fault: "false",
      error: "not equal",
    },
  ],
  "keeps them if only the list of retired runs names its earlier run": [
    restartAfterRetired,
    {
      file: "later_runs.ts",
      code: "if (node === self.node)",
      fault: "if (false)",
      error: "late",
    },
  ],
  "keeps them if its earlier run is retired only later": [
    restartBeforeRetired,
    {
      file: "later_runs.ts",
      code: "run?.node === self.node",
      fault: "false",
      error: "not equal",
    },
  ],
  "keeps them if the id of that run is shorter": [
    (map) => restartEarlier(map, 35),
    {
      file: "later_runs.ts",
      code: "if (log.adopt(slot)) continue;",
      fault: "log.adopt(slot); continue;",
      error: "not equal",
    },
  ],
};

for (const [rule, [check, ...faults]] of Object.entries(RULES)) {
  Deno.test(`map() ${rule}`, () => check(soundMap));
  for (const { error, ...mutation } of faults) {
    Deno.test(mutantTest(
      `a fault in \`${mutation.code}\` breaks the rule: map() ${rule}`,
      { ...mutation, folder: "node/state/" },
      ["map.ts"],
      // It is a copy of that module.
      ({ map }) => assertRejects(() => check(map as MapOf), Error, error),
    ));
  }
}
