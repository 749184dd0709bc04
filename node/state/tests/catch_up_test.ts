/** Fetching missed writes: after a pause, and by `sync()`. */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import type { Protocol } from "@devts/protocol";
import { v1 } from "@devts/protocol/v1";
import { pass, passFor, passUntil, START } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { type Storage, StorageError } from "../../storage/types.ts";
import { SyncError, WriteError } from "../errors.ts";
import {
  boundedCounters,
  counter,
  log,
  map,
  multiRegister,
  type Presence,
  presence,
  register,
  type ReplicatedMap,
  set,
} from "../mod.ts";

/** Starts nodes "a" and "b" with a shared map. `pause` moves the clock of "a" as sleep does. */
async function pair(world: World): Promise<{
  maps: [ReplicatedMap<number>, ReplicatedMap<number>];
  users: Presence<string>;
  pauses: number[];
  pause(duration: number): void;
}> {
  let slept = 0;
  const wallClock = (): number => START + world.clock.now() + slept;
  const one = world.add("a", { wallClock }).node;
  const two = world.add("b", { wallClock: () => START + world.clock.now() });
  const pauses: number[] = [];
  one.onSystem("resume", ({ pausedFor }) => pauses.push(pausedFor));
  const maps: [ReplicatedMap<number>, ReplicatedMap<number>] = [
    one.use("times", map<number>()),
    two.node.use("times", map<number>()),
  ];
  const users = one.use("users", presence("ann"));
  await passFor(world.clock, one.listen("memory://a"));
  await passFor(world.clock, two.node.join("memory://a"));
  await pass(world.clock, 1_000);
  return { maps, users, pauses, pause: (duration) => void (slept += duration) };
}

Deno.test("isStale is true after a pause until the node has fetched the writes it missed", async () => {
  await using world = virtualWorld();
  const { maps: [a, b], users, pauses, pause } = await pair(world);
  assert(!a.isStale && !b.isStale && !users.isStale);
  world.cut("a");
  b.set("x", 1);
  await pass(world.clock, 100);
  pause(20_000);
  assert(a.isStale && users.isStale);
  assertEquals(a.get("x"), undefined);
  await pass(world.clock, 1_000);
  assertEquals(pauses.length, 1);
  assert(a.isStale && (pauses[0] ?? 0) >= 20_000);
  world.mend("a");
  await passFor(world.clock, a.sync());
  assertEquals(a.get("x"), 1);
  assert(!a.isStale);
});

Deno.test("a pause is logged and fires resume before a read returns an old value", async () => {
  await using world = virtualWorld();
  let slept = 0;
  const wallClock = (): number => START + world.clock.now() + slept;
  const { node, log: lines } = world.add("a", {
    wallClock,
    storage: memoryStorage(),
  });
  const pauses: number[] = [];
  node.onSystem("resume", ({ pausedFor }) => pauses.push(pausedFor));
  const times = node.use("times", map<number>());
  const tags = node.use("tags", set());
  const theme = node.use("theme", register<string>());
  const drafts = node.use("drafts", multiRegister<string>());
  const visits = node.use("visits", counter());
  const chat = node.use("chat", log<string>());
  const users = node.use("users", presence("ann"));
  const tickets = node.use("tickets", boundedCounters());
  const reads: readonly (() => unknown)[] = [
    () => times.get("x"),
    () => times.has("x"),
    () => times.size,
    () => times.version("x"),
    () => [...times.keys()],
    () => [...times.entries()],
    () => tags.has("x"),
    () => tags.size,
    () => [...tags.values()],
    () => theme.get(),
    () => drafts.get(),
    () => visits.value,
    () => chat.size,
    () => [...chat.entries()],
    () => users.all(),
    () => tickets.get("x"),
  ];
  for (const [i, read] of reads.entries()) {
    await pass(world.clock, 0);
    read();
    assertEquals(pauses.length, i, `${read}`);
    slept += 20_000;
    await pass(world.clock, 0);
    read();
    read();
    assertEquals(pauses.length, i + 1, `${read}`);
  }
  assertEquals(
    lines.of("warn")[0],
    'node "a": was paused for 20 s: it may have missed events, and its replicated state may be old',
  );
});

Deno.test("sync() after a pause waits until another node answers", async () => {
  await using world = virtualWorld();
  const { maps: [a, b], pause } = await pair(world);
  world.cut("a");
  b.set("x", 1);
  pause(20_000);
  // In this time, both nodes declare each other failed.
  await pass(world.clock, 30_000);
  assert(a.isStale);
  const synced = a.sync();
  await pass(world.clock, 10_000);
  assertEquals(a.get("x"), undefined);
  world.mend("a");
  await passFor(world.clock, synced);
  assertEquals(a.get("x"), 1);
});

Deno.test("sync() rejects if a member does not answer in time", async () => {
  await using world = virtualWorld();
  const { maps: [a, b] } = await pair(world);
  world.cut("b");
  await assertRejects(
    () => passFor(world.clock, a.sync({ timeout: 100 })),
    SyncError,
    'Cannot sync "times": node "b" did not send everything: ',
  );
  world.mend("b");
  await passFor(world.clock, b.sync());
  // The rest of a time limit can be less than 1 ms.
  await passFor(world.clock, b.sync({ timeout: 0.5 }));
  for (const timeout of [-1, NaN, 2 ** 31]) {
    assertThrows(() => a.sync({ timeout }), RangeError, `${timeout}`);
  }
});

Deno.test("sync() and writes for others resolve at a member, and reject at a guest without a right to the state", async () => {
  await using world = virtualWorld();
  const inner = v1();
  const rights = { emit: ["say"], handle: ["say"] };
  const protocol: Protocol = {
    ...inner,
    async introduce(channel, options) {
      const introduced = await inner.introduce(channel, {
        ...options,
        admit: (peer) => options.admit(peer, { rights }),
      });
      return "peer" in introduced
        ? { ...introduced, proven: { rights } }
        : introduced;
    },
  };
  const { node } = world.add("a", { protocol });
  const guest = world.add("g");
  const state = node.use("times", map<number>());
  const refused = guest.node.use("times", map<number>({ replicas: 2 }));
  node.use("notes", map<number>());
  const own = guest.node.use("notes", map<number>({ replicas: 1 }));
  await passFor(world.clock, node.listen("memory://a"));
  await passFor(world.clock, guest.node.join("memory://a"));
  const early = refused.set("x", 1, { durability: "members" });
  early.catch(() => {}); // It is awaited below, and logged otherwise.
  await pass(world.clock, 1_000);
  assertEquals(node.members.size, 1);
  assert(!state.isStale);
  await passFor(world.clock, state.sync({ timeout: 0 }));
  await state.set("x", 1, { durability: "members" });
  // The guest itself learns why it has no entries.
  const why = "this node is a guest without a right to it";
  const sync = assertRejects(() => refused.sync(), SyncError, why);
  await passFor(world.clock, sync);
  const writes = [
    early,
    refused.set("x", 2, { durability: "members" }),
    refused.delete("x", { durability: "quorum" }),
  ];
  for (const write of writes) {
    const { reason } = await assertRejects(() => write, WriteError, why);
    assertEquals(reason, "replicas");
  }
  await own.set("x", 1, { durability: "quorum" });
  await refused.set("x", 3);
  assertEquals(refused.get("x"), 3);
  assertEquals(guest.log.of("warn"), [
    `node "g": "times": shares nothing with other nodes: ${why}`,
    `node "g": "notes": shares nothing with other nodes: ${why}`,
  ]);
});

Deno.test("sync() waits for a member whose storage is in use", async () => {
  const stored = memoryStorage();
  let isInUse = false;
  const storage: Storage = {
    open: (identity) =>
      isInUse
        ? Promise.reject(new StorageError("busy", "it is in use"))
        : stored.open(identity),
  };
  {
    await using world = virtualWorld();
    const before = world.add("b").node.use("times", map<number>({ storage }));
    await passFor(world.clock, before.set("x", 1, { durability: "fsync" }));
  }
  isInUse = true;
  await using world = virtualWorld();
  const a = world.add("a").node;
  const state = a.use("times", map<number>());
  const b = world.add("b").node;
  b.use("times", map<number>({ storage }));
  await passFor(world.clock, a.listen("memory://a"));
  await passFor(world.clock, b.join("memory://a"));
  const synced = state.sync();
  await pass(world.clock, 20_000);
  assert(state.isStale && !state.has("x"));
  isInUse = false;
  await passFor(world.clock, synced);
  assertEquals(state.get("x"), 1);
});

Deno.test("isStale becomes true on a node that is cut off alone, when the others notice that", async () => {
  for (const size of [2, 3, 10]) {
    await using world = virtualWorld();
    const nodes = Array.from({ length: size }, (_, i) => {
      const { node } = world.add(`n${i}`);
      return { node, prices: node.use("prices", map<number>()) };
    });
    for (const { node } of nodes) {
      await passFor(world.clock, node.listen(`memory://${node.id}`));
      if (node.id !== "n0") {
        await passFor(world.clock, node.join("memory://n0"));
      }
    }
    await pass(world.clock, 1_000);
    const [alone, other] = nodes;
    assert(alone && other && !alone.prices.isStale);
    world.cut("n0");
    await pass(world.clock, size === 2 ? 60_000 : 7_000);
    assertEquals(alone.node.members.size, 0);
    // Neither of two nodes knows which one is cut off.
    assertEquals(alone.prices.isStale, size > 2);
    assertEquals(other.prices.isStale, false);
    if (size === 2) continue;

    await passFor(world.clock, other.prices.set("tea", 3));
    world.mend("n0");
    await passUntil(world.clock, () => !alone.prices.isStale, 120_000);
    assertEquals(alone.prices.get("tea"), 3);
  }
});
