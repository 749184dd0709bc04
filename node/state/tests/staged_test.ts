/** Writes at the level "fsync" and above, which become visible once they are stored. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { nextIncarnation } from "@devts/routing";
import { seededRandom } from "@devts/routing/testing";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { pass, passFor, passUntil, START } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import type { Behaviour } from "../../behaviours/scope.ts";
import { memoryStorage } from "../../storage/memory.ts";
import type { Storage, StoredRow } from "../../storage/types.ts";
import { upDownCounter } from "../counter.ts";
import { WriteError } from "../errors.ts";
import { map, type ReplicatedMap } from "../map.ts";
import { multiRegister } from "../register.ts";
import { set } from "../set.ts";
import type { ReplicatedState } from "../types.ts";

const FSYNC = { durability: "fsync" } as const;

/** A storage whose commits wait until the test completes them or lets them fail. */
class ManualStorage implements Storage {
  readonly #inner = memoryStorage();
  readonly #commits: { settle(error?: Error): Promise<void> }[] = [];
  /** `true` if commits do not wait. */
  isOpen = true;
  /** Error of all new commits. */
  fails: Error | null = null;

  async open(identity: Parameters<Storage["open"]>[0]) {
    const table = await this.#inner.open(identity);
    return {
      read: () => table.read(),
      close: () => table.close(),
      commit: (rows: readonly StoredRow[]) => this.#commit(table, rows),
    };
  }

  #commit(
    table: Awaited<ReturnType<Storage["open"]>>,
    rows: readonly StoredRow[],
  ): Promise<void> {
    if (this.fails) return Promise.reject(this.fails);
    if (this.isOpen) return table.commit(rows);
    const copies = rows.map(({ key, value }) => ({
      key,
      value: value?.slice() ?? null,
    }));
    const done = Promise.withResolvers<void>();
    this.#commits.push({
      async settle(error) {
        if (error) return done.reject(error);
        await table.commit(copies);
        done.resolve();
      },
    });
    return done.promise;
  }

  /** Number of waiting commits. */
  get waiting(): number {
    return this.#commits.length;
  }

  /** Completes the oldest commit. With an error, all waiting commits fail. */
  async next(error?: Error): Promise<void> {
    const count = error ? this.#commits.length : 1;
    for (const commit of this.#commits.splice(0, count)) {
      await commit.settle(error);
    }
  }
}

let runs = 0;

async function start<S extends ReplicatedState>(
  world: World,
  id: string,
  behaviour: Behaviour<S>,
): Promise<{ state: S; close(): Promise<void> }> {
  const { node } = world.add(id, {
    incarnations: {
      first: START + 4_096 * ++runs,
      next: nextIncarnation,
      above: nextIncarnation,
    },
  });
  const state = node.use("state", behaviour);
  await passFor(world.clock, node.listen(`memory://${id}`));
  if (id !== "a") await passFor(world.clock, node.join("memory://a"));
  await passFor(world.clock, state.ready);
  await pass(world.clock, 1_000);
  return { state, close: () => passFor(world.clock, node.close()) };
}

Deno.test("a write at level fsync becomes visible on all nodes once it is stored", async () => {
  await using world = virtualWorld();
  const storage = new ManualStorage();
  const { state: a } = await start(world, "a", map<number>({ storage }));
  const { state: b } = await start(world, "b", map<number>());
  storage.isOpen = false;
  const write = a.set("x", 1, FSYNC);
  await pass(world.clock, 1_000);
  assert(!a.has("x") && !b.has("x"));
  await storage.next();
  await write;
  assertEquals(a.get("x"), 1);
  await pass(world.clock, 10);
  assertEquals(b.get("x"), 1);
});

Deno.test("a write that the storage rejects is never visible, except at the level memory", async () => {
  for (const level of ["fsync", "quorum", "all"] as const) {
    await using world = virtualWorld();
    const storage = new ManualStorage();
    const options = { storage, replicas: 2 };
    const { state: a, close } = await start(world, "a", map<number>(options));
    const { state: b } = await start(world, "b", map<number>({ replicas: 2 }));
    await a.set("x", 0);
    await pass(world.clock, 100);
    storage.isOpen = false;
    const changes: unknown[] = [];
    using _watch = a.watch((change) => changes.push(change));
    const refused = [
      a.set("x", 1, { durability: level }),
      a.delete("x", { durability: level }),
    ];
    const meanwhile = a.set("y", 2); // does not wait for the storage
    await meanwhile;
    assertEquals(a.get("y"), 2);
    await pass(world.clock, 100);
    assert(storage.waiting > 0);
    await storage.next(new Error("no luck"));
    for (const write of refused) {
      const error = await assertRejects(() => write, WriteError, "no luck");
      assertEquals(error.reason, "storage");
    }
    await pass(world.clock, 10_000);
    assertEquals([a.get("x"), b.get("x"), b.get("y")], [0, 0, 2]);
    assertEquals(changes, [{ key: "y", value: 2, isLocal: true }]);
    storage.isOpen = true;
    await storage.next();
    await pass(world.clock, 60_000);
    await passFor(world.clock, a.set("z", 3, { durability: level }));
    await close();
    const again = await start(world, "a", map<number>(options));
    assertEquals(again.state.hash(), b.hash());
    assertEquals([...again.state.entries()].sort(), [...b.entries()].sort());
    assertEquals(again.state.get("x"), 0);
  }
});

Deno.test("writes at level fsync take earlier ones into account that are not stored yet", async () => {
  await using world = virtualWorld();
  const storage = memoryStorage();
  const count = await start(world, "a", upDownCounter({ storage, ...FSYNC }));
  await passFor(
    world.clock,
    Promise.all([1, 2, 3, -1].map((by) => count.state.add(by))),
  );
  assertEquals(count.state.value, 5);
  await count.close();

  const tags = await start(
    world,
    "a",
    set({ storage: memoryStorage(), ...FSYNC }),
  );
  const writes = [tags.state.add("x"), tags.state.add("y")];
  writes.push(tags.state.delete("x"));
  await passFor(world.clock, Promise.all(writes));
  assertEquals([...tags.state.values()], ["y"]);
  await tags.close();

  const options = { storage: memoryStorage(), ...FSYNC };
  const title = await start(world, "a", multiRegister<string>(options));
  title.state.set("first");
  await passFor(world.clock, title.state.set("second"));
  assertEquals(title.state.get(), ["second"]);
});

Deno.test("the later one of two writes to a key at different levels wins", async () => {
  await using world = virtualWorld();
  const storage = new ManualStorage();
  const { state: a, close } = await start(world, "a", map<number>({ storage }));
  const { state: b } = await start(world, "b", map<number>());
  storage.isOpen = false;
  const first = a.set("x", 1, FSYNC);
  await a.set("x", 2);
  await pass(world.clock, 10);
  const second = a.set("y", 1, FSYNC);
  await b.set("y", 2);
  await pass(world.clock, 100);
  storage.isOpen = true;
  while (storage.waiting > 0) await storage.next();
  await passFor(world.clock, Promise.all([first, second]));
  await pass(world.clock, 100);
  assertEquals([a.get("x"), a.get("y")], [2, 2]);
  assertEquals(a.hash(), b.hash());
  const hash = a.hash();
  await close();
  const again = await start(world, "a", map<number>({ storage }));
  assertEquals(again.state.hash(), hash);
});

Deno.test("an older write of another node does not replace one that waits for the storage", async () => {
  for (const fails of [false, true]) {
    await using world = virtualWorld();
    const storage = new ManualStorage();
    const { state: a, close } = await start(
      world,
      "a",
      map<number>({ storage }),
    );
    const behind = (): number => Date.UTC(2026, 0, 1) - 5_000;
    const { node } = world.add("b", { wallClock: behind });
    const b = node.use("state", map<number>());
    await passFor(world.clock, node.listen("memory://b"));
    await passFor(world.clock, node.join("memory://a"));
    await pass(world.clock, 10_000);
    storage.isOpen = false;
    const write = a.set("x", 1, FSYNC);
    await pass(world.clock, 10);
    // These are enough to start a second transaction before the first one has ended.
    for (let i = 0; i < 1_200; i++) b.set(`key ${i}`, i);
    await b.set("x", 2);
    await pass(world.clock, 10);
    assertEquals([a.get("x"), storage.waiting], [2, 2]);
    if (fails) {
      await storage.next(new Error("no luck"));
      await assertRejects(() => write, WriteError);
    } else {
      await storage.next();
      await write;
      await storage.next();
    }
    storage.isOpen = true;
    await pass(world.clock, 10_000);
    const expected = fails ? 2 : 1;
    assertEquals([a.get("x"), b.get("x")], [expected, expected]);
    await passFor(world.clock, node.close());
    await close();
    const again = await start(world, "a", map<number>({ storage }));
    assertEquals(again.state.get("x"), expected);
  }
});

/** Checks random writes and failures: acknowledged writes stay, and no node sees rejected ones. */
async function checkRandomRun(seed: number): Promise<void> {
  await using world = virtualWorld();
  const random = seededRandom(seed);
  const below = (limit: number): number => Math.floor(random() * limit);
  const storage = new ManualStorage();
  const options = { storage };
  let { state: a, close } = await start(world, "a", map<string>(options));
  const { state: b } = await start(world, "b", map<string>());
  const acknowledged = new Set<string>();
  const refused = new Set<string>();
  const seen = new Set<string>();
  const watch = (cart: ReplicatedMap<string>): Disposable =>
    cart.watch(({ value }) => value !== undefined && seen.add(value));
  watch(a);
  watch(b);
  for (let i = 0; i < 60; i++) {
    const key = `key ${below(4)}`;
    const value = `${i}`;
    const dice = below(10);
    if (dice < 4) {
      a.set(key, value, FSYNC).then(
        () => acknowledged.add(value),
        () => refused.add(value),
      );
    } else if (dice < 5) a.set(key, value);
    else if (dice < 6) a.delete(key, below(2) === 0 ? FSYNC : {});
    else if (dice < 7) b.set(key, value);
    else if (dice < 8) storage.isOpen = !storage.isOpen;
    else await storage.next(below(3) === 0 ? new Error("no luck") : undefined);
    await pass(world.clock, below(20));
  }
  storage.isOpen = true;
  while (storage.waiting > 0) await storage.next();
  await pass(world.clock, 60_000);
  assertEquals(a.hash(), b.hash());
  for (const value of refused) assert(!seen.has(value), `${value} was seen`);
  for (const value of acknowledged) assert(!refused.has(value));
  await close();
  ({ state: a, close } = await start(world, "a", map<string>(options)));
  await pass(world.clock, 10_000);
  assertEquals(a.hash(), b.hash());
  assertEquals(a.counters.comparisons, 0);
  await close();
  // The storage alone has the same entries.
  await using alone = virtualWorld();
  const { state: kept } = await start(alone, "a", map<string>(options));
  assertEquals(kept.hash(), b.hash());
}

testSeeds(
  "acknowledged writes survive random failures of the storage, and rejected ones are never visible",
  30,
  checkRandomRun,
);

Deno.test("writes of a watcher reach the other nodes while later writes wait for the storage", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const storage = new ManualStorage();
  const { state: a } = await start(world, "a", map<string>({ storage }));
  const { state: b } = await start(world, "b", map<string>());
  using _index = a.watch(({ key }) => {
    if (key.startsWith("key")) a.set(`index of ${key}`, "seen");
  });
  storage.isOpen = false;
  // These are too large for one message.
  const long = "x".repeat(1_000);
  const writes = [];
  for (let i = 0; i < 50; i++) writes.push(a.set(`key ${i}`, long, FSYNC));
  await pass(clock, 1);
  for (let i = 50; i < 60; i++) writes.push(a.set(`key ${i}`, long, FSYNC));
  await pass(clock, 1);
  assertEquals(storage.waiting, 1);
  await storage.next();
  await pass(clock, 1);
  assertEquals([a.size, b.size], [100, 50]);
  storage.isOpen = true;
  while (storage.waiting > 0) await storage.next();
  await passFor(clock, Promise.all(writes));
  await pass(clock, 10);
  assertEquals([a.size, b.size], [120, 120]);
  assertEquals(a.hash(), b.hash());
  assertEquals([b.counters.refused, b.counters.divergences], [0, 0]);
});

Deno.test("map() sends the writes of a large commit in several messages", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const storage = memoryStorage();
  const a = await start(
    world,
    "a",
    map<string>({ storage, durability: "fsync" }),
  );
  const b = await start(world, "b", map<string>());
  const value = "x".repeat(600_000);
  const writes = Array.from(
    { length: 5 },
    (_, i) => a.state.set(`${i}`, value),
  );
  await passFor(clock, Promise.all(writes));
  await passUntil(clock, () => b.state.size === 5);
  assertEquals(a.state.hash(), b.state.hash());
  assertEquals(b.state.counters.gaps, 0);
  assert(b.state.counters.deltas >= 5);
});

Deno.test("drain() waits until state is stored, and resolves to false if a write is not", async () => {
  for (const ends of ["stores", "fails", "waits"]) {
    await using world = virtualWorld();
    const { clock } = world;
    const storage = new ManualStorage();
    const { node, log } = world.add("a");
    const cart = node.use("cart", map<number>({ storage }));
    await passFor(clock, cart.ready);
    storage.isOpen = false;
    for (let i = 0; i < 10; i++) cart.set(`key ${i}`, i);
    await passUntil(clock, () => storage.waiting > 0);
    const drained = node.drain({ timeout: 8_000 });
    await pass(clock, 5_000);
    const late =
      "10 writes are not stored 4000 ms after it was closed: they are lost if the process ends now";
    assert(log.of("error").some((line) => line.includes(late)));
    storage.isOpen = true;
    if (ends === "stores") await storage.next();
    if (ends === "fails") {
      storage.fails = new Error("no luck");
      await storage.next(storage.fails);
    }
    assertEquals(await passFor(clock, drained), ends === "stores");
    const failed = "10 writes are not stored: no luck";
    const isLogged = log.of("error").some((line) => line.includes(failed));
    assertEquals(isLogged, ends === "fails");
  }
});

Deno.test("drain() resolves to false if writes still wait until the storage has been read", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const inner = memoryStorage();
  const storage: Storage = {
    async open(identity) {
      await new Promise<void>((resolve) => clock.after(2_000, resolve));
      return await inner.open(identity);
    },
  };
  const { node, log } = world.add("a");
  const cart = node.use("cart", map<number>({ storage }));
  const write = cart.set("apples", 3);
  assertEquals(await passFor(clock, node.drain()), false);
  await assertRejects(() => write, WriteError, "has ended");
  const refused =
    "1 writes were refused: it closed before its storage was read";
  assert(log.of("error").some((line) => line.includes(refused)));
});
