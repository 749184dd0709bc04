/** State whose storage cannot be read when its node starts. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { nextIncarnation } from "@devts/routing";
import {
  type Log,
  pass,
  passFor,
  passUntil,
  START,
} from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { type Storage, StorageError } from "../../storage/types.ts";
import { WriteError } from "../errors.ts";
import { map, type ReplicatedMap } from "../map.ts";
import type { StateOptions } from "../types.ts";

let runs = 0;

/** A storage that cannot be opened while it has a fault. */
class Locked implements Storage {
  readonly #inner = memoryStorage();
  fault: Error | null = null;
  attempts = 0;

  open(identity: Parameters<Storage["open"]>[0]) {
    this.attempts++;
    return this.fault ? Promise.reject(this.fault) : this.#inner.open(identity);
  }
}

interface Started {
  readonly cart: ReplicatedMap<number>;
  readonly log: Log;
  close(): Promise<void>;
}

async function start(
  world: World,
  id: string,
  options: StateOptions,
): Promise<Started> {
  const { node, log } = world.add(id, {
    incarnations: {
      first: START + 4_096 * ++runs,
      next: nextIncarnation,
      above: nextIncarnation,
    },
  });
  const cart = node.use("cart", map<number>(options));
  await passFor(world.clock, node.listen(`memory://${id}`));
  if (id !== "a") await passFor(world.clock, node.join("memory://a"));
  await pass(world.clock, 10);
  return { cart, log, close: () => passFor(world.clock, node.close()) };
}

const isLogged = (log: Log, text: string): boolean =>
  log.of("error").some((line) => line.includes(text));

Deno.test("map() leaves no timer behind if it closes before it has read entries that expire", async () => {
  const world = virtualWorld();
  const storage = memoryStorage();
  const before = await start(world, "a", { storage, durability: "fsync" });
  await passFor(world.clock, before.cart.set("apples", 3, { ttl: 60_000 }));
  await before.close();
  const { node, log } = world.add("a");
  node.use("cart", map<number>({ storage }));
  await passFor(world.clock, node.close());
  assertEquals(log.of("error"), []);
  assertEquals(world.clock.pending, 0);
});

Deno.test("map() waits for a storage that is in use or full, and then has its entries", async () => {
  for (const reason of ["busy", "full"] as const) {
    await using world = virtualWorld();
    const { clock } = world;
    const storage = new Locked();
    const before = await start(world, "a", { storage, durability: "fsync" });
    await passFor(clock, before.cart.set("apples", 3));
    await before.close();
    storage.fault = new StorageError(reason, "Cannot open it: not now");
    const { cart, log, close } = await start(world, "a", { storage });
    const write = cart.set("pears", 1, { durability: "fsync" });
    await pass(clock, 5_000);
    assert(isLogged(log, "takes no writes: Cannot open it: not now"));
    storage.fault = null;
    await passFor(clock, cart.ready);
    await passFor(clock, write);
    assertEquals([...cart.entries()], [["apples", 3], ["pears", 1]]);
    await close();
  }
});

Deno.test("map().ready rejects after 30 s if the storage is in use, which is opened later", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const storage = new Locked();
  storage.fault = new StorageError("busy", "Cannot open it: not now");
  const { cart } = await start(world, "a", { storage });
  let isOver = false;
  cart.ready.catch(() => isOver = true);
  await pass(clock, 29_000);
  assert(!isOver);
  await pass(clock, 3_000);
  await assertRejects(() => cart.ready, StorageError, "not now");
  await assertRejects(() => cart.set("x", 1), WriteError, "not now");
  storage.fault = null;
  await pass(clock, 30_000);
  await passFor(clock, cart.set("x", 1, { durability: "fsync" }));
});

Deno.test("map().watch() of a prefix reports the entries of a storage once it is read, even if late", async () => {
  for (const isLate of [false, true]) {
    await using world = virtualWorld();
    const { clock } = world;
    const storage = new Locked();
    const before = await start(world, "a", { storage, durability: "fsync" });
    await passFor(clock, before.cart.set("apples", 3));
    await before.close();
    storage.fault = new StorageError("busy", "Cannot open it: not now");
    const { cart, close } = await start(world, "a", { storage });
    const index = new Map<string, number | undefined>();
    cart.watch(({ key, value }) => index.set(key, value), { prefix: "" });
    await pass(clock, isLate ? 40_000 : 5_000);
    assertEquals(index, new Map());
    storage.fault = null;
    await pass(clock, 30_000);
    assertEquals(index, new Map([["apples", 3]]));
    await close();
  }
});

Deno.test("map() does not retry to open a storage with a permanent error, and closes while it waits", async () => {
  for (const reason of ["cluster", "version", "malformed", "busy"] as const) {
    await using world = virtualWorld();
    const storage = new Locked();
    storage.fault = new StorageError(reason, `it is ${reason}`);
    const { cart, close } = await start(world, "a", { storage });
    await pass(world.clock, reason === "busy" ? 4_000 : 100_000);
    assertEquals(storage.attempts, reason === "busy" ? 3 : 1);
    await close();
    await assertRejects(() => cart.ready, StorageError, `it is ${reason}`);
  }
});

Deno.test("map() merges a storage that is opened late with entries of other nodes", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const storage = new Locked();
  const a = await start(world, "a", {});
  const before = await start(world, "b", { storage });
  for (const key of ["kept", "changed", "deleted"]) before.cart.set(key, 1);
  a.cart.set("deleted at b", 1);
  await pass(clock, 5_000);
  before.cart.delete("deleted at b");
  await pass(clock, 5_000);
  await before.close();
  a.cart.set("changed", 2);
  a.cart.delete("deleted");
  // The tombstones are collected meanwhile.
  await pass(clock, 1_200_000);
  storage.fault = new Error("no luck");
  const b = await start(world, "b", { storage });
  await assertRejects(() => b.cart.ready, Error, "no luck");
  await assertRejects(() => b.cart.set("x", 1), WriteError, "no luck");
  await passUntil(clock, () => b.cart.get("changed") === 2);
  a.cart.set("new", 3);
  await pass(clock, 100);
  const changes: string[] = [];
  using _watch = b.cart.watch(({ key }) => changes.push(key));
  storage.fault = null;
  await pass(clock, 30_000);
  await passFor(clock, b.cart.set("again", 4, { durability: "fsync" }));
  await passFor(clock, a.cart.sync());
  const expected = [["again", 4], ["changed", 2], ["kept", 1], ["new", 3]];
  for (const { cart } of [a, b]) {
    assertEquals([...cart.entries()].sort(), expected);
    assertEquals(cart.counters.divergences, 0);
  }
  assertEquals(changes, ["again"]);
  assertEquals(a.cart.hash(), b.cart.hash());
  // The storage has all entries.
  await Promise.all([b.close(), a.close()]);
  const again = await start(world, "a", { storage });
  await passFor(clock, again.cart.ready);
  assertEquals([...again.cart.entries()].sort(), expected);
});

Deno.test("map() sends the entries of a storage that is opened late to other nodes", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const storage = new Locked();
  const alone = await start(world, "a", { storage });
  for (let i = 0; i < 300; i++) alone.cart.set(`key ${i}`, i);
  await alone.close();
  const a = await start(world, "a", {});
  for (let i = 0; i < 300; i++) a.cart.set(`other ${i}`, i);
  storage.fault = new Error("no luck");
  const b = await start(world, "b", { storage });
  await passUntil(clock, () => b.cart.size === 300);
  storage.fault = null;
  await passUntil(clock, () => a.cart.size === 600);
  assertEquals([b.cart.size, b.cart.hash()], [600, a.cart.hash()]);
  await pass(clock, 10_000);
  assertEquals(b.cart.counters.divergences, 0);
});
