/** Counters on nodes that leave and restart. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { heartbeat } from "@devts/routing/heartbeat";
import { pass, passFor, SleepingClock, START } from "../tests/_support.ts";
import {
  incarnationsFrom,
  type Tested,
  virtualWorld,
  type World,
} from "../tests/_world.ts";
import { memoryStorage } from "../storage/memory.ts";
import { Replicated } from "./replicated.ts";
import { counter, type ReplicatedCounter, upDownCounter } from "./counter.ts";
import type { StateOptions } from "./types.ts";

const MINUTE = 60_000;
const DAY = 86_400_000;

interface Counting {
  readonly tested: Tested<object>;
  readonly visits: ReplicatedCounter;
}

let runs = 0;
const clocks = new WeakMap<World, SleepingClock>();

/** Returns the clock of all nodes in a test. */
function clockOf(world: World): SleepingClock {
  const clock = clocks.get(world) ?? new SleepingClock(world.clock);
  clocks.set(world, clock);
  return clock;
}

/** Lets the nodes notice who is gone, sleep for a day, and clean up. */
async function passDay(world: World): Promise<void> {
  await pass(world.clock, 5 * MINUTE);
  clockOf(world).sleep(DAY);
  await pass(world.clock, 20 * MINUTE);
}

/** Starts another run of a node. */
async function start(
  world: World,
  id: string,
  options: StateOptions = {},
): Promise<Counting> {
  const clock = clockOf(world);
  const tested = world.add<object>(id, {
    clock,
    wallClock: () => Date.UTC(2026, 0, 1) + clock.now(),
    membership: heartbeat({ interval: 30_000, timeout: 120_000 }),
    incarnations: incarnationsFrom(START + 4_096_000 * ++runs),
  });
  const visits = tested.node.use("visits", upDownCounter(options));
  await passFor(world.clock, tested.node.listen(`memory://${id}`));
  if (id !== "a") await passFor(world.clock, tested.node.join("memory://a"));
  await pass(world.clock, 5_000);
  return { tested, visits };
}

async function end(world: World, { tested }: Counting): Promise<void> {
  // Time for the other nodes to fetch its count.
  await pass(world.clock, 5_000);
  await passFor(world.clock, tested.node.close());
}

/** Returns the number of entries of a counter. */
function entries(visits: ReplicatedCounter): number {
  assert(visits instanceof Replicated);
  return visits.replication.store.entries.live.size;
}

function assertSame(all: readonly ReplicatedCounter[], value: number): void {
  for (const visits of all) {
    assertEquals(visits.value, value);
    assertEquals(visits.hash(), all[0]?.hash());
  }
}

Deno.test("counter() merges the entries of all runs of a node", async () => {
  await using world = virtualWorld();
  const options = { replicas: 2 };
  const a = await start(world, "a", options);
  const reported: number[] = [];
  a.visits.watch((value) => reported.push(value));
  let b = await start(world, "b", options);
  for (let run = 0; run < 5; run++) {
    await b.visits.add(3);
    await b.visits.add(-1);
    await end(world, b);
    b = await start(world, "b", options);
  }
  await a.visits.add(5);
  await pass(world.clock, 10_000);
  assertEquals(entries(a.visits), 6);
  await pass(world.clock, 20 * MINUTE);
  assertSame([a.visits, b.visits], 15);
  assertEquals([entries(a.visits), entries(b.visits)], [2, 2]);
  assertEquals(a.visits.counters.replicas, 2);
  assertEquals(reported, [3, 2, 5, 4, 7, 6, 9, 8, 11, 10, 15]);
  await b.visits.add(1);
  await pass(world.clock, 5_000);
  const c = await start(world, "c");
  assertSame([a.visits, b.visits, c.visits], 16);
});

Deno.test("counter() keeps the counts of earlier runs until all replicas know them", async () => {
  await using world = virtualWorld();
  const options = { replicas: 3 };
  const a = await start(world, "a", options);
  const b = await start(world, "b", options);
  let c = await start(world, "c", options);
  await c.visits.add(1);
  await pass(world.clock, 5_000);
  world.cut("b");
  await c.visits.add(2);
  await pass(world.clock, 5_000);
  world.cut("a");
  world.mend("b");
  await passFor(world.clock, c.tested.node.close());
  // The new run of c and b know a count of 1. Only a knows 3.
  c = await start(world, "c", options);
  await passFor(world.clock, c.tested.node.join("memory://b"));
  await pass(world.clock, 30 * MINUTE);
  assertSame([b.visits, c.visits], 1);
  world.mend("a");
  await pass(world.clock, 5 * MINUTE);
  assertSame([a.visits, b.visits, c.visits], 3);
  await pass(world.clock, 20 * MINUTE);
  assertSame([a.visits, b.visits, c.visits], 3);
  assertEquals(entries(a.visits), 1);
});

Deno.test("counter() keeps the counts of nodes that have left, and continues when they return", async () => {
  await using world = virtualWorld();
  const a = await start(world, "a");
  const b = await start(world, "b");
  // A run without writes is known to some nodes only.
  await b.visits.add(1);
  const gone = [];
  for (const id of ["c", "d", "e"]) {
    const one = await start(world, id);
    await one.visits.add(10);
    gone.push(one);
  }
  const [c, d, e] = gone;
  assert(c && d && e);
  await end(world, d);
  await end(world, e);
  world.cut("c");
  await passDay(world);
  assertSame([a.visits, b.visits], 31);
  assertEquals([entries(a.visits), entries(b.visits)], [2, 2]);
  assertEquals(a.visits.counters.replicas, 2);
  // One of them has continued to count. Another one returns with a new run.
  await c.visits.add(1);
  world.mend("c");
  await pass(world.clock, 10 * MINUTE);
  await c.visits.add(2);
  const again = await start(world, "e");
  await again.visits.add(3);
  await pass(world.clock, 5 * MINUTE);
  assertSame([a, b, c, again].map(({ visits }) => visits), 37);
  // After the node that keeps the ledger has left, another one keeps it.
  await passFor(world.clock, a.tested.node.close());
  await passFor(world.clock, c.tested.node.close());
  await passDay(world);
  assertSame([b, again].map(({ visits }) => visits), 37);
});

Deno.test("counter() is exact after each side of a partition has retired the other one", async () => {
  await using world = virtualWorld();
  const a = await start(world, "a");
  const b = await start(world, "b");
  const c = await start(world, "c");
  await c.visits.add(100);
  await a.visits.add(1);
  await b.visits.add(10);
  await end(world, c);
  world.cut("b");
  await a.visits.add(1);
  await b.visits.add(10);
  await passDay(world);
  assertEquals([a.visits.value, b.visits.value], [112, 121]);
  await a.visits.add(1);
  await b.visits.add(10);
  world.mend("b");
  await pass(world.clock, 10 * MINUTE);
  assertSame([a.visits, b.visits], 133);
  await a.visits.add(1);
  await passDay(world);
  assertSame([a.visits, b.visits], 134);
});

Deno.test("counter() merges the entries of earlier runs in its storage", async () => {
  const storage = memoryStorage();
  await using world = virtualWorld();
  const options = { storage, replicas: 1, durability: "fsync" } as const;
  for (let run = 1; run <= 4; run++) {
    const a = await start(world, "a", options);
    await passFor(world.clock, a.visits.add(1));
    await pass(world.clock, 20 * MINUTE);
    assertEquals([a.visits.value, entries(a.visits)], [run, 1]);
    await passFor(world.clock, a.tested.node.close());
  }
});

Deno.test("counter() ignores malformed entries", async () => {
  await using world = virtualWorld();
  const { node } = world.add("a");
  const visits = node.use("visits", counter());
  assert(visits instanceof Replicated);
  await visits.add(2);
  const malformed: [string, unknown][] = [
    ["no run", [5, 0]],
    ["x@1", [-1, "2"]],
    ["x@2", { departed: ["x@1", 1] }],
    ["x@3", { departed: [null, 1, 1, 1, "y@1", 3, 0, 99] }],
    ["x@4", null],
  ];
  for (const [key, value] of malformed) {
    visits.replication.change(key, value, false);
  }
  assertEquals(visits.value, 5);
});

Deno.test("counter() rejects additions above its maximum", async () => {
  await using world = virtualWorld();
  const { node } = world.add("a");
  const visits = node.use("visits", counter());
  const balance = node.use("balance", upDownCounter());
  await visits.add(Number.MAX_SAFE_INTEGER - 1);
  await visits.add(1);
  assertThrows(() => visits.add(1), RangeError, "more than 2^53 - 1");
  assertEquals(visits.value, Number.MAX_SAFE_INTEGER);
  await balance.add(-Number.MAX_SAFE_INTEGER);
  assertThrows(() => balance.add(-1), RangeError, "more than 2^53 - 1");
  await balance.add(5);
  assertEquals(balance.value, 5 - Number.MAX_SAFE_INTEGER);
});
