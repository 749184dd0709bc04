/** Entries of a map that expire. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { nextIncarnation } from "@devts/routing";
import { pass, passFor, passUntil, START } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import { simulateStore } from "../../testing.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { Replicated } from "../replicated.ts";
import { map, type ReplicatedMap } from "../map.ts";
import type { StateOptions } from "../types.ts";

let runs = 0;

interface Started {
  readonly sessions: ReplicatedMap<string>;
  readonly changes: unknown[];
  close(): Promise<void>;
}

async function start(
  world: World,
  id: string,
  options: StateOptions = {},
  ahead: number | (() => number) = 0,
): Promise<Started> {
  const lead = typeof ahead === "number" ? () => ahead : ahead;
  const { node } = world.add(id, {
    wallClock: () => Date.UTC(2026, 0, 1) + world.clock.now() + lead(),
    incarnations: {
      first: START + 4_096 * ++runs,
      next: nextIncarnation,
      above: nextIncarnation,
    },
  });
  const sessions = node.use("sessions", map<string>(options));
  const changes: unknown[] = [];
  sessions.watch(({ key, value }) => void changes.push([key, value]));
  await passFor(world.clock, node.listen(`memory://${id}`));
  if (id !== "a") await passFor(world.clock, node.join("memory://a"));
  await pass(world.clock, 100);
  return { sessions, changes, close: () => passFor(world.clock, node.close()) };
}

/** Checks that the keys are there for 15 s less a second, and gone a second after that. */
async function livesFor15s(
  { clock }: World,
  nodes: readonly Started[],
  keys: readonly string[],
): Promise<void> {
  const here = (): unknown[] =>
    nodes.map(({ sessions }) => keys.filter((key) => sessions.has(key)));
  await pass(clock, 14_000);
  assertEquals(here(), nodes.map(() => keys));
  await pass(clock, 2_000);
  assertEquals(here(), nodes.map(() => []));
}

function slots(state: unknown): number {
  assert(state instanceof Replicated);
  const { live, tombstones } = state.replication.store.entries;
  return live.size + tombstones;
}

Deno.test("map() deletes an entry on all nodes when its ttl is over", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const a = await start(world, "a");
  const b = await start(world, "b");
  a.sessions.set("ann", "1", { ttl: 10_000 });
  b.sessions.set("bob", "1", {
    expires: new Date(Date.UTC(2026, 0, 1) + clock.now() + 10_000),
  });
  a.sessions.set("eve", "1");
  await pass(clock, 9_990);
  for (const { sessions } of [a, b]) assertEquals(sessions.size, 3);
  await pass(clock, 10);
  for (const { sessions } of [a, b]) {
    assertEquals(
      [sessions.get("ann"), sessions.has("bob")],
      [undefined, false],
    );
    assertEquals([...sessions.entries()], [["eve", "1"]]);
    assertEquals([...sessions.entries({ prefix: "" })], [["eve", "1"]]);
    assertEquals([...sessions.keys()], ["eve"]);
  }
  await pass(clock, 2_000);
  for (const { sessions, changes } of [a, b]) {
    assertEquals(sessions.size, 1);
    assertEquals(changes.filter((change) => `${change}`.endsWith(",")).sort(), [
      ["ann", undefined],
      ["bob", undefined],
    ]);
  }
  assertEquals(a.sessions.hash(), b.sessions.hash());
  await pass(clock, 90_000);
  assertEquals([slots(a.sessions), slots(b.sessions)], [1, 1]);
  assertEquals(a.sessions.counters.divergences, 0);
});

Deno.test("map() keeps an entry that was renewed, also if a node has missed the renewal", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const a = await start(world, "a");
  const b = await start(world, "b");
  for (let i = 0; i < 100; i++) {
    (i % 2 ? a : b).sessions.set(`user ${i}`, "old", { ttl: 5_000 });
  }
  await pass(clock, 1_000);
  world.cut("b");
  for (let i = 0; i < 100; i++) {
    a.sessions.set(`user ${i}`, "new", i % 3 ? { ttl: 60_000 } : undefined);
  }
  await pass(clock, 20_000);
  // This node deletes the entries, because they have expired by its clock.
  assertEquals(b.sessions.size, 0);
  world.mend("b");
  await passUntil(clock, () => b.sessions.size === 100);
  await pass(clock, 5_000);
  for (const { sessions } of [a, b]) {
    for (const [, value] of sessions.entries()) assertEquals(value, "new");
  }
  assertEquals(a.changes.length, 200);
  await pass(clock, 60_000);
  // An entry never expires if its last write had no `ttl`.
  assertEquals([a.sessions.size, b.sessions.size], [34, 34]);
  assertEquals(a.sessions.hash(), b.sessions.hash());
});

Deno.test("map() deletes the expired entries of nodes that have left", async () => {
  await using world = virtualWorld();
  const a = await start(world, "a");
  const b = await start(world, "b");
  const c = await start(world, "c");
  c.sessions.set("ann", "1", { ttl: 30_000 });
  await pass(world.clock, 1_000);
  await c.close();
  await pass(world.clock, 31_000);
  assertEquals([a.sessions.size, b.sessions.size], [0, 0]);
});

Deno.test("map() drops what has expired while no node ran, and keeps the time of the rest", async () => {
  for (const durability of ["memory", "fsync"] as const) {
    await using world = virtualWorld();
    const { clock } = world;
    const storage = memoryStorage();
    const before = await start(world, "a", { storage, durability });
    await passFor(clock, before.sessions.set("ann", "1", { ttl: 10_000 }));
    await passFor(clock, before.sessions.set("bob", "1", { ttl: 90_000 }));
    await passFor(clock, before.sessions.set("eve", "1"));
    await before.close();
    await pass(clock, 20_000);
    const after = await start(world, "a", { storage });
    await passFor(clock, after.sessions.ready);
    assertEquals([...after.sessions.keys()].sort(), ["bob", "eve"]);
    await pass(clock, 100_000);
    assertEquals([...after.sessions.keys()], ["eve"]);
    await pass(clock, 100_000);
    await after.close();
    const table = await storage.open({ cluster: "test", name: "sessions" });
    const rows = (await Array.fromAsync(table.read())).flat();
    assertEquals(rows.map(({ key }) => key), ["", "eeve"]);
    await table.close();
  }
});

Deno.test("map() rejects times at which an entry cannot expire", async () => {
  await using world = virtualWorld();
  const { sessions } = await start(world, "a");
  for (const ttl of [-1, NaN, Infinity]) {
    assertThrows(() => sessions.set("x", "1", { ttl }), RangeError, "its ttl");
  }
  const expires = new Date(NaN);
  assertThrows(() => sessions.set("x", "1", { expires }), RangeError, "expire");
  assertThrows(() => sessions.set("x", "1", { ttl: 1, expires: 1 }), TypeError);
  assertEquals(sessions.size, 0);
});

Deno.test("map() deletes 20,000 entries that expire at once", async () => {
  await using world = virtualWorld();
  const a = await start(world, "a");
  const b = await start(world, "b");
  for (let i = 0; i < 20_000; i++) a.sessions.set(`${i}`, "1", { ttl: 5_000 });
  await pass(world.clock, 1_000);
  assertEquals(b.sessions.size, 20_000);
  await pass(world.clock, 6_000);
  assertEquals([a.sessions.size, b.sessions.size], [0, 0]);
  await pass(world.clock, 90_000);
  assertEquals([slots(a.sessions), slots(b.sessions)], [0, 0]);
});

Deno.test("map() keeps an entry that expires early by the wrong clock of another node", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const a = await start(world, "a");
  const b = await start(world, "b", {}, 3_600_000);
  a.sessions.set("ann", "1", { ttl: 600_000 });
  await pass(clock, 60_000);
  assertEquals([a.sessions.get("ann"), b.sessions.get("ann")], ["1", "1"]);
  await pass(clock, 600_000);
  assertEquals([a.sessions.size, b.sessions.size], [0, 0]);
});

Deno.test("map() reports no expiry of entries that were renewed while a node was paused", async () => {
  const seen: string[] = [];
  const write = (seconds: number, node: string) =>
    ({ at: 1_000 * seconds, do: "write", node, key: "ann" }) as const;
  const report = await simulateStore<ReplicatedMap<string>>({
    seed: 1,
    settle: 60_000,
    script: [
      write(1, "n1"),
      { at: 2_000, do: "stall", node: "n1", for: 40_000 },
      ...[5, 12, 19, 26, 33, 40, 47].map((seconds) => write(seconds, "n0")),
    ],
  }, {
    start({ createNode, id, parts }) {
      const sessions = createNode().use("sessions", map<string>());
      sessions.watch(({ value }) => {
        const isEarly = value === undefined && parts.clock.now() < 50_000;
        if (isEarly) seen.push(id);
      });
      return sessions;
    },
    write: (sessions, key, value) => sessions.set(key, value, { ttl: 10_000 }),
    read: (sessions, key) => sessions.get(key),
    hash: (sessions) => sessions.hash(),
    check: () => {},
  });
  assertEquals([report.failure, seen], [null, []]);
});

Deno.test("map() keeps each entry for its ttl although the clocks differ by a minute", async () => {
  await using world = virtualWorld();
  const nodes = [
    await start(world, "a"),
    await start(world, "b", {}, 30_000),
    await start(world, "c", {}, -30_000),
  ];
  const expires = new Date(Date.UTC(2026, 0, 1) + world.clock.now() + 15_000);
  for (const [i, { sessions }] of nodes.entries()) {
    sessions.set(`of ${i}`, "1", { ttl: 15_000 });
  }
  nodes[0]?.sessions.set("until", "1", { expires });
  await livesFor15s(world, nodes, ["of 0", "of 1", "of 2", "until"]);
});

Deno.test("map() keeps each entry for its ttl although clocks are set meanwhile", async () => {
  for (const step of [-40_000, 40_000]) {
    await using world = virtualWorld();
    let ahead = 0;
    const a = await start(world, "a", {}, () => ahead);
    const b = await start(world, "b");
    a.sessions.set("before", "1", { ttl: 20_000 });
    b.sessions.set("other", "1", { ttl: 20_000 });
    await pass(world.clock, 1_000);
    ahead = step;
    await pass(world.clock, 4_000);
    await passFor(world.clock, a.sessions.set("after", "1", { ttl: 15_000 }));
    // The entries reach a node that joins, too.
    const c = await start(world, "c");
    await livesFor15s(world, [a, b, c], ["before", "other", "after"]);
  }
});

Deno.test("map() keeps stored entries for their ttl on a node whose clock differs", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const storage = memoryStorage();
  const a = await start(world, "a");
  for (const ahead of [-50_000, 50_000]) {
    const b = await start(world, "b", { storage }, ahead);
    a.sessions.set("ann", "1", { ttl: 25_000 });
    b.sessions.set("bob", "1", { ttl: 25_000 });
    await pass(clock, 5_000);
    await b.close();
    await pass(clock, 5_000);
    const again = await start(world, "b", { storage }, ahead);
    await livesFor15s(world, [a, again], ["ann", "bob"]);
    await again.close();
  }
});

Deno.test("map() keeps entries if the clock of a node is set while it is down", async () => {
  for (const ahead of [-40_000, 40_000]) {
    await using world = virtualWorld();
    const { clock } = world;
    const storage = memoryStorage();
    const a = await start(world, "a");
    const b = await start(world, "b", { storage }, ahead);
    a.sessions.set("ann", "1", { ttl: 60_000 });
    b.sessions.set("bob", "1", { ttl: 60_000 });
    await pass(clock, 5_000);
    await b.close();
    await pass(clock, 5_000);
    await start(world, "b", { storage });
    await pass(clock, 48_000);
    assertEquals(a.sessions.size, 2);
    await pass(clock, 4_000);
    assertEquals([...a.sessions.keys()], []);
    await pass(clock, 6_000);
    assertEquals(a.sessions.size, 0);
  }
});

Deno.test("map() keeps entries if a clock that was far behind is set, but not over a sleep", async () => {
  for (const hasSlept of [false, true]) {
    await using world = virtualWorld();
    const { clock } = world;
    let jump = 0;
    const right = (): number => hasSlept ? jump : 0;
    const all = [
      await start(world, "a", {}, right),
      await start(world, "b", {}, right),
      await start(world, "c", {}, () => jump - (hasSlept ? 0 : 600_000)),
    ];
    const sizes = (): number[] => all.map(({ sessions }) => sessions.size);
    all[0]?.sessions.set("ann", "1", { ttl: 60_000 });
    await pass(clock, 10_000);
    assertEquals(sizes(), [1, 1, 1]);
    jump = 600_000;
    await pass(clock, 45_000);
    assertEquals(sizes(), hasSlept ? [0, 0, 0] : [1, 1, 1]);
    await pass(clock, 10_000);
    assertEquals(sizes(), [0, 0, 0]);
  }
});
