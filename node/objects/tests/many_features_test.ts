/** What servers with many features cost while they are idle, and when one joins, in virtual time. */
import { assert, assertEquals, assertLess } from "@std/assert";
import type { Clock } from "@devts/routing";
import { MemoryDatabase } from "../../database/_memory.ts";
import { databaseStorage } from "../../database/connection.ts";
import { pass, passFor, passUntil } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import { KeyedObject, type Objects } from "../mod.ts";
import { internalObjects } from "../objects.ts";

class Room extends KeyedObject<string> {
  #last = "";
  say(line: string): void {
    this.emit(this.#last = line);
  }
  override onWatch(): string {
    return this.#last;
  }
}

type Costs = Pick<Servers, "timers" | "messages" | "statements">;

/** Servers on one database, and what all of them have cost. */
class Servers {
  timers = 0;
  messages = 0;
  /** Reads and changes of tables. */
  statements = 0;
  readonly #world: World;
  readonly #database: MemoryDatabase;
  readonly #features: number;
  readonly #partitions: number;

  constructor(world: World, features: number, partitions: number) {
    this.#world = world;
    this.#database = new MemoryDatabase(world.clock, 1);
    this.#features = features;
    this.#partitions = partitions;
  }

  /** Starts a server, and returns its features. */
  async start(id: string): Promise<Objects<Room>[]> {
    const world = this.#world;
    const clock: Clock = {
      now: () => world.clock.now(),
      soon: (callback) => world.clock.soon(callback),
      after: (delay, callback) =>
        world.clock.after(delay, () => {
          this.timers++;
          callback();
        }),
    };
    const storage = databaseStorage("test", (context) => {
      const backend = this.#database.connect(context);
      const { registers } = backend;
      backend.registers = (name) => {
        const { read, change, keys } = registers(name);
        return {
          read: (key) => (this.statements++, read(key)),
          change: (...args) => (this.statements++, change(...args)),
          keys,
        };
      };
      return backend;
    });
    const { node } = world.add(id, { clock, storage });
    const times = { partitions: this.#partitions };
    const features = Array.from({ length: this.#features }, (_, n) => {
      node.on(`rooms${n}/m`, () => void this.messages++);
      return node.use(`rooms${n}`, internalObjects(Room, {}, times));
    });
    await passFor(world.clock, node.start({ listen: `memory://${id}` }));
    return features;
  }
}

/** Returns the costs of two idle servers in 20 s. Each watches a key of each feature. */
async function idleCosts(features: number): Promise<Costs> {
  await using world = virtualWorld();
  const servers = new Servers(world, features, 1);
  for (const id of ["a", "b"]) {
    for (const rooms of await servers.start(id)) {
      rooms.watch("lobby", { start() {}, event() {} });
    }
  }
  await pass(world.clock, 35_000);
  servers.timers = servers.messages = servers.statements = 0;
  await pass(world.clock, 20_000);
  return { ...servers };
}

Deno.test("idle features share their timers, and their comparisons of tables", async () => {
  const [few, many] = [await idleCosts(4), await idleCosts(24)];
  assertLess(many.timers, 1.2 * few.timers);
  // In 20 s, each server compares its tables twice.
  assertEquals(many.messages, 2 * 2);
  assertEquals(many.statements, 0);
});

Deno.test("a watcher finds that it lacks the last event, in each feature", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const servers = new Servers(world, 3, 1);
  const [owners, watchers] = [
    await servers.start("a"),
    await servers.start("b"),
  ];
  await pass(clock, 10_000);
  const sides = owners.map((own, n) => {
    const pair = [own, watchers[n] ?? own];
    return own.counters.ownedPartitions > 0 ? pair : pair.reverse();
  });
  const seen = sides.map(() => "");
  for (const [n, [, watcher]] of sides.entries()) {
    const note = (line: string): void => void (seen[n] = line);
    watcher?.watch("lobby", { start: note, event: note });
  }
  for (const [n, [owner]] of sides.entries()) {
    assert(owner);
    await pass(clock, 10_000);
    world.cut("b");
    await passFor(clock, owner.get("lobby").say("lost"));
    await pass(clock, 10);
    world.mend("b");
    assertEquals(seen[n], "");
    assertLess(await passUntil(clock, () => seen[n] === "lost"), 2_100);
  }
});

Deno.test("a new server gets all its empty partitions with one change of the table", async () => {
  await using world = virtualWorld();
  const servers = new Servers(world, 1, 256);
  await servers.start("a");
  await pass(world.clock, 10_000);
  const [rooms] = await servers.start("b");
  await pass(world.clock, 1_000);
  servers.statements = 0;
  await pass(world.clock, 10_000);
  assert((rooms?.counters.ownedPartitions ?? 0) > 100);
  assertEquals(servers.statements, 3);
});
