/** Storages of nodes that were started many times. */
import { assert, assertEquals } from "@std/assert";
import { msgpackr } from "@devts/protocol/msgpackr";
import { nextIncarnation } from "@devts/routing";
import { VirtualClock } from "@devts/routing/testing";
import { pass, passFor, START } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import type { Behaviour } from "../../behaviours/scope.ts";
import { memoryStorage } from "../../storage/memory.ts";
import type { Storage } from "../../storage/types.ts";
import { counter } from "../counter.ts";
import { map } from "../map.ts";
import { Persistence } from "../persistence/persistence.ts";
import { replicaId } from "../store/replicas.ts";
import { Store } from "../store/store.ts";
import type { ReplicatedState } from "../types.ts";

const FSYNC = { durability: "fsync" } as const;

/** Time of day at the start of a simulated world. */
const DAY = Date.UTC(2026, 0, 1);
/** Time between two runs, in ms. */
const PAUSE = 20_000;

let runs = 0;

/** Starts another run of a node. */
async function start<S extends ReplicatedState>(
  world: World,
  id: string,
  behaviour: Behaviour<S>,
  peer?: string,
): Promise<{ state: S; close(): Promise<void> }> {
  const { node } = world.add(id, {
    incarnations: {
      first: START + 4_096 * ++runs,
      next: nextIncarnation,
      above: nextIncarnation,
    },
  });
  const state = node.use("state", behaviour);
  await passFor(world.clock, state.ready);
  await passFor(world.clock, node.listen(`memory://${id}`));
  if (peer !== undefined) {
    await passFor(world.clock, node.join(`memory://${peer}`));
    await passFor(world.clock, state.sync());
  }
  return {
    state,
    async close() {
      await passFor(world.clock, node.close());
      // Nodes reject one whose links close too often.
      await pass(world.clock, PAUSE);
    },
  };
}

/** Returns the size of the row that each commit writes, in bytes. */
async function sizeOfAbout(storage: Storage): Promise<number> {
  const table = await storage.open({ cluster: "test", name: "state" });
  const rows = (await Array.fromAsync(table.read())).flat();
  await table.close();
  return rows[0]?.value?.length ?? 0;
}

/** Returns the storage of a node after `runs` starts. The first run wrote "x". */
async function storageOf(node: string, runs: number): Promise<Storage> {
  const storage = memoryStorage();
  const clock = new VirtualClock();
  const store = new Store({
    replica: replicaId(node, START - runs),
    codec: msgpackr(),
    wallClock: () => DAY,
    clusterTime: () => DAY,
    now: () => 0,
    maxValue: 10_000,
    secret: 0.5,
  });
  const persistence = new Persistence({
    store,
    codec: msgpackr(),
    clock,
    open: () => storage.open({ cluster: "test", name: "state" }),
    alone: (work) => work(),
    restored: () => {},
    durable: () => {},
    fault: () => {},
    failing: () => {},
  });
  await persistence.loaded;
  for (let i = 1; i < runs; i++) {
    store.replicas.intern(replicaId(node, START - i)).contiguousSeq = 1;
  }
  store.log.write("x", 1, false);
  persistence.touch();
  await passFor(clock, persistence.close());
  return storage;
}

Deno.test("map() opens a storage with 16,384 runs, and merges them", async () => {
  await using world = virtualWorld();
  const storage = await storageOf("a", 16_384);
  assert(await sizeOfAbout(storage) > 300_000);

  const { state, close } = await start(world, "a", map<number>({ storage }));
  assertEquals(state.get("x"), 1);
  await passFor(world.clock, state.set("y", 2, FSYNC));
  await close();
  assert(await sizeOfAbout(storage) < 4_096);
  const again = await start(world, "a", map<number>({ storage }));
  assertEquals([...again.state.entries()].sort(), [["x", 1], ["y", 2]]);
});

Deno.test("map() fetches deletions before it merges past runs", async () => {
  await using world = virtualWorld();
  const a = await start(world, "a", map<number>());
  const former = await storageOf("b", 1_000);
  let b = await start(world, "b", map<number>({ storage: former }), "a");
  await passFor(world.clock, a.state.sync());
  assertEquals(a.state.get("x"), 1);
  a.state.delete("x");
  await b.close();
  await pass(world.clock, 1_200_000);

  const backup = await storageOf("b", 1_000);
  b = await start(world, "b", map<number>({ storage: backup }), "a");
  await passFor(world.clock, a.state.sync());
  assertEquals([a.state.size, b.state.size], [0, 0]);
  assert(b.state.counters.replicas < 128);
});

Deno.test("map() keeps the entries of 160 runs, but not as many replicas", async () => {
  for (const isAlone of [true, false]) {
    await using world = virtualWorld();
    const storage = memoryStorage();
    const other = await start(world, "a", map<number>());
    for (let i = 0; i < 160; i++) {
      const peer = isAlone ? undefined : "a";
      const b = await start(world, "b", map<number>({ storage }), peer);
      assertEquals(b.state.size, i);
      await passFor(world.clock, b.state.set(`key ${i}`, i, FSYNC));
      await b.close();
    }
    const b = await start(world, "b", map<number>({ storage }), "a");
    await passFor(world.clock, other.state.sync());
    assertEquals([b.state.size, other.state.size], [160, 160]);
    assertEquals(b.state.hash(), other.state.hash());
    for (const { counters } of [b.state, other.state]) {
      assert(counters.replicas < 140, `${counters.replicas} replicas`);
      assertEquals(counters.divergences, 0);
    }
    await b.close();
    assert(await sizeOfAbout(storage) < 16_384);
  }
});

Deno.test("map() restores no deleted keys when it merges past runs", async () => {
  await using world = virtualWorld();
  const storage = memoryStorage();
  const a = await start(world, "a", map<number>());
  for (let i = 0; i < 140; i++) {
    const b = await start(world, "b", map<number>({ storage }), "a");
    await passFor(world.clock, b.state.set(`key ${i}`, i, FSYNC));
    await passFor(world.clock, a.state.sync());
    await b.close();
    if (i < 120) continue;
    // The tombstone is collected before the node returns.
    a.state.delete(`key ${i - 110}`);
    await pass(world.clock, 1_200_000);
  }
  const b = await start(world, "b", map<number>({ storage }), "a");
  await passFor(world.clock, a.state.sync());
  assertEquals([a.state.size, b.state.size], [120, 120]);
  assertEquals(a.state.hash(), b.state.hash());
  assert(b.state.counters.replicas < 128);
});

Deno.test("counter() adds the counts of 160 runs once", async () => {
  await using world = virtualWorld();
  const storage = memoryStorage();
  const a = await start(world, "a", counter());
  for (let i = 0; i < 160; i++) {
    const peer = i % 3 === 0 ? undefined : "a";
    const b = await start(world, "b", counter({ storage }), peer);
    await passFor(world.clock, b.state.add(1, FSYNC));
    await b.close();
  }
  const b = await start(world, "b", counter({ storage }), "a");
  await pass(world.clock, 60_000);
  assertEquals([a.state.value, b.state.value], [160, 160]);
});
