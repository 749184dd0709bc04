/** What the first start of servers on a database skips, and what it must not, in virtual time. */
import {
  assertEquals,
  assertGreater,
  AssertionError,
  assertLess,
  assertRejects,
} from "@std/assert";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { MemoryDatabase } from "../../database/_memory.ts";
import type { DatabaseBackend } from "../../database/backend.ts";
import { databaseStorage } from "../../database/connection.ts";
import { type Log, pass, passFor, passUntil } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import { KeyedObject, type Objects } from "../mod.ts";
import { internalObjects } from "../objects.ts";

const PARTS = { KeyedObject, internalObjects };
const PARTITIONS = 16;

interface Timer extends KeyedObject {
  set(delay: number): void;
}

/** Servers with one class on one database. */
class Servers {
  fired = 0;
  alarmReads = 0;
  /** The instance of the database, as the last server knows it. */
  instance: DatabaseBackend["instance"] | undefined;
  /** The log of the last server. */
  log: Log | undefined;
  readonly #world: World;
  readonly database: MemoryDatabase;
  readonly #parts: typeof PARTS;

  constructor(world: World, parts: typeof PARTS) {
    this.#world = world;
    this.database = new MemoryDatabase(world.clock, 1);
    this.#parts = parts;
  }

  /** Starts a server, and resolves to a function that adds the class. A stuck server never changes the table. */
  async start(
    id: string,
    { isCallOnly = false, isStuck = false } = {},
  ): Promise<() => Objects<Timer>> {
    const storage = databaseStorage("test", (context) => {
      const backend = this.database.connect(context);
      this.instance = backend.instance;
      const { replica, registers } = backend;
      backend.replica = (...args) => {
        const own = replica(...args);
        return {
          ...own,
          alarms: (...asked) => (this.alarmReads++, own.alarms(...asked)),
        };
      };
      backend.registers = (name) => ({
        ...registers(name),
        ...isStuck && { change: () => Promise.reject(new Error("stuck")) },
      });
      return backend;
    }, isCallOnly);
    const { node, log } = this.#world.add(id, {
      storage,
      wallClock: () => this.#world.clock.now(),
    });
    this.log = log;
    await passFor(this.#world.clock, node.start({ listen: `memory://${id}` }));
    const wallClock = (): number => this.#world.clock.now();
    const fire = (): void => void this.fired++;
    class Class extends this.#parts.KeyedObject {
      set(delay: number): void {
        this.setAlarm(wallClock() + delay);
      }
      override onAlarm(): void {
        fire();
      }
    }
    const times = { partitions: PARTITIONS };
    return () =>
      node.use("timers", this.#parts.internalObjects(Class, {}, times));
  }

  /** Resolves to the time until a server owns all partitions, in ms. */
  untilOwner(timers: Objects<Timer>): Promise<number> {
    return passUntil(
      this.#world.clock,
      () => timers.counters.ownedPartitions === PARTITIONS,
    );
  }
}

/** Tests a rule, and that the test finds a planted fault. */
function rule(
  name: string,
  [file, code, fault]: readonly [string, string, string],
  check: (servers: Servers, world: World) => Promise<void>,
): void {
  const run = async (parts: typeof PARTS): Promise<void> => {
    await using world = virtualWorld();
    await check(new Servers(world, parts), world);
  };
  Deno.test(name, () => run(PARTS));
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { folder: "node/objects/", file, code, fault },
    ["keyed_object.ts", "objects.ts"],
    async (mutant) => {
      await assertRejects(() => run({ ...PARTS, ...mutant }), AssertionError);
    },
  ));
}

rule(
  "servers that start together open each partition once",
  ["ownership.ts", "? this.#betterOwner(n)", '? ""'],
  async (servers, { clock }) => {
    const uses = await Array.fromAsync("abc", (id) => servers.start(id));
    const all = uses.map((use) => use());
    await pass(clock, 10_000);
    for (const { counters } of all) {
      assertGreater(counters.ownedPartitions, 0);
      assertEquals(counters.claimed, counters.ownedPartitions);
    }
  },
);

rule(
  "the first claim waits for no node that only calls, or lacks the class",
  ["first_claim.ts", "this.#connection.ownsKeys(id)", "true"],
  async (servers, { clock }) => {
    await servers.start("other");
    (await servers.start("web", { isCallOnly: true }))();
    const use = await servers.start("a");
    await pass(clock, 1_000);
    assertLess(await servers.untilOwner(use()), 500);
  },
);

rule(
  "the first claim waits only 2 s for a server that fails to join",
  ["first_claim.ts", "now >= this.#until", "false"],
  async (servers, { clock }) => {
    (await servers.start("stuck", { isStuck: true }))();
    const use = await servers.start("a");
    await pass(clock, 1_000);
    const timers = use();
    await pass(clock, 2_500);
    assertEquals(timers.counters.ownedPartitions, PARTITIONS);
  },
);

rule(
  "an owner reads the alarms of an empty partition only once it has used a key",
  ["partition.ts", "hadNoKeys && !this.#parts", "hadNoKeys"],
  async (servers, { clock }) => {
    const timers = (await servers.start("a"))();
    await pass(clock, 1_000);
    assertEquals(servers.alarmReads, 0);
    // It is too far ahead to stay in memory.
    await passFor(clock, timers.get("k").set(610_000));
    await pass(clock, 611_000);
    assertEquals(servers.fired, 1);
  },
);

rule(
  "a successor reads the alarms of a partition that has keys",
  ["quorum.ts", "await replica.isEmpty(this.term)", "true"],
  async (servers, { clock }) => {
    const timers = (await servers.start("a"))();
    await passFor(clock, timers.get("k").set(3_000));
    await passFor(clock, timers.close());
    (await servers.start("b"))();
    await pass(clock, 5_000);
    assertEquals(servers.fired, 1);
  },
);

rule(
  "a server that has joined later passes a loss on to all its features",
  ["ownership.ts", "if (slot) slot.takenAt", "slot.takenAt"],
  async (servers, { clock }) => {
    await servers.untilOwner((await servers.start("a"))());
    const timers = (await servers.start("b"))();
    await passUntil(clock, () => timers.counters.ownedPartitions > 0);
    const earlier = servers.database.contents.copy();
    await pass(clock, 3_000);
    let isTold = false;
    servers.instance?.follow(
      (hasLost) => isTold ||= hasLost,
      new AbortController().signal,
    );
    servers.database.contents = earlier;
    await pass(clock, 3_000);
    assertEquals(isTold, true);
    assertEquals(
      servers.log?.of("error").filter((line) => line.includes("has failed to")),
      [],
    );
  },
);
