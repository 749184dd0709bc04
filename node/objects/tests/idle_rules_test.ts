/** Each fact that must wake an idle feature, with a planted fault, in virtual time. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { MemoryDatabase } from "../../database/_memory.ts";
import { databaseStorage } from "../../database/connection.ts";
import type { Node } from "../../mod.ts";
import { pass, passFor, passUntil } from "../../tests/_support.ts";
import { virtualWorld } from "../../tests/_world.ts";
import { KeyedObject, type Objects } from "../mod.ts";
import { internalObjects } from "../objects.ts";

type Create = typeof internalObjects;

const START = Date.UTC(2026, 0, 1);
/** Time after which all loops of a cluster have stopped, in ms. */
const SETTLE = 25_000;

class Room extends KeyedObject<string> {
  say(line: string): void {
    this.store.set("last", line);
    this.emit(line);
  }
  remind(at: number): void {
    this.setAlarm(at);
  }
  override onAlarm(): void {
    this.say("alarm");
  }
  override onWatch(): string {
    return this.store.get("last") ?? "";
  }
}

interface Member {
  readonly node: Node;
  readonly rooms: Objects<Room>;
  /** Closes both features. */
  close(): Promise<unknown>;
}

/** Nodes with two features on one database. Only those with upper-case ids own keys. */
class Cluster {
  readonly world = virtualWorld();
  readonly clock = this.world.clock;
  readonly database = new MemoryDatabase(this.clock, 1);
  /** Time by which the time of day was set, in ms. */
  step = 0;
  /** The last state or event that the watcher has got. */
  seen = "";
  readonly #create: Create;

  constructor(create: Create) {
    this.#create = create;
  }

  use(node: Node, name: string): Objects<Room> & { close(): Promise<void> } {
    return node.use(name, this.#create(Room, {}, { partitions: 1 }));
  }

  async start(id: string): Promise<Member> {
    const storage = databaseStorage(
      "test",
      (context) => this.database.connect(context),
      id >= "a",
    );
    const wallClock = (): number => START + this.clock.now() + this.step;
    const { node } = this.world.add(id, { storage, wallClock });
    const [halls, rooms] = [this.use(node, "halls"), this.use(node, "rooms")];
    await passFor(this.clock, node.start({ listen: `memory://${id}` }));
    return {
      node,
      rooms,
      close: () => Promise.all([halls.close(), rooms.close()]),
    };
  }

  /** Starts the watcher "w", and lets the cluster settle. */
  async watch(): Promise<Node> {
    const { node, rooms } = await this.start("w");
    const note = (line: string): void => void (this.seen = line);
    rooms.watch("lobby", { start: note, event: note });
    await pass(this.clock, SETTLE);
    return node;
  }

  /** Emits an event while the watcher is cut off, which it stays for a time in ms. */
  async lose({ rooms }: Member, time: number): Promise<void> {
    this.world.cut("w");
    await passFor(this.clock, rooms.get("lobby").say("lost"));
    await pass(this.clock, time);
    this.world.mend("w");
    assertEquals(this.seen, "");
  }

  async sees(line: string, within: number): Promise<void> {
    await passUntil(this.clock, () => this.seen === line, within);
  }
}

type Check = (cluster: Cluster) => Promise<void>;

const RULES: Readonly<Record<string, readonly [Check, Mutation]>> = {
  "an owner repeats its count of events until it is confirmed": [
    async (cluster) => {
      const owner = await cluster.start("A");
      await cluster.watch();
      await cluster.lose(owner, 2_100);
      await cluster.sees("lost", 2_100);
    },
    {
      file: "event_counts.ts",
      code: "else this.#unconfirmed",
      fault: "this.#unconfirmed",
    },
  ],
  "an owner tells a watcher that it has forgotten": [
    async (cluster) => {
      const owner = await cluster.start("A");
      await cluster.watch();
      await cluster.lose(owner, 15_000);
      await passUntil(cluster.clock, () => owner.node.members.has("w"));
      await cluster.sees("lost", 2_100);
    },
    { file: "event_counts.ts", code: "hasForgotten = true", fault: "void 0" },
  ],
  "a watcher that drains asks for its count": [
    async (cluster) => {
      const owner = await cluster.start("A");
      const node = await cluster.watch();
      node.use(
        "work",
        (scope) =>
          scope.hold(
            new Promise<void>((end) => void scope.clock.after(8_000, end)),
          ),
      );
      node.drain();
      await pass(cluster.clock, 3_000);
      await cluster.lose(owner, 10);
      await cluster.sees("lost", 2_100);
    },
    { file: "watches.ts", code: "!draining.aborted ||", fault: "true ||" },
  ],
  "a node finds the tables that it has missed with one message": [
    async (cluster) => {
      const both = [await cluster.start("A"), await cluster.start("B")];
      const node = await cluster.watch();
      const [owner, other] = both[0]?.rooms.counters.ownedPartitions
        ? both
        : both.reverse();
      assert(owner && other);
      cluster.world.cut(node.id);
      await passFor(cluster.clock, owner.close());
      await cluster.lose(other, 100);
      // Half of its comparisons go to the host that has closed the features.
      await cluster.sees("lost", 60_000);
    },
    {
      file: "table_comparison.ts",
      code: "features.get(name)?.table.compare(from, number);",
      fault: "",
    },
  ],
  "a host that rests joins a new instance of its database": [
    async (cluster) => {
      const { clock, database } = cluster;
      await cluster.start("A");
      const node = await cluster.watch();
      let hasTable = false;
      node.on("rooms/m", () => void (hasTable = true));
      await pass(clock, 5_000);
      hasTable = false;
      // A change of the roster would wake the host, too.
      const { members } = database.contents;
      database.contents = Object.assign(database.contents.copy(), { members });
      await passUntil(clock, () => hasTable, 1_100);
    },
    {
      file: "database_placement.ts",
      code: "hosts.follower?.recheck();",
      fault: "",
    },
  ],
  "a host that rests follows the balance of other features": [
    async (cluster) => {
      const both = [await cluster.start("A"), await cluster.start("B")];
      const all = [..."pqrstu"].map((name) =>
        both.map(({ node }) => cluster.use(node, name))
      );
      await passFor(cluster.clock, Promise.all(both.map((one) => one.close())));
      await pass(cluster.clock, SETTLE);
      const { 0: ofB = [], 1: ofA = [] } = Object.groupBy(
        all,
        ([a]) => a?.counters.ownedPartitions ?? 0,
      );
      await passFor(
        cluster.clock,
        Promise.all(ofB.flat().map((one) => one.close())),
      );
      await passUntil(
        cluster.clock,
        () => ofA.some(([, b]) => b?.counters.ownedPartitions),
        3_000,
      );
    },
    {
      file: "ownership.ts",
      code: "if (this.#isResting) this.#sleep.wake();",
      fault: "",
    },
  ],
  "an alarm fires within a second after the time of day was set past it": [
    async (cluster) => {
      const { rooms } = await cluster.start("A");
      await passFor(cluster.clock, rooms.get("lobby").remind(START + 200_000));
      await cluster.watch();
      cluster.step = 200_000;
      await cluster.sees("alarm", 1_100);
    },
    { file: "alarms.ts", code: "this.#pulse.after(", fault: "clock.after(" },
  ],
};

async function run(check: Check, create: Create): Promise<void> {
  const cluster = new Cluster(create);
  await using _ = cluster.world;
  await check(cluster);
}

function hasObjects(module: object): module is { internalObjects: Create } {
  return "internalObjects" in module;
}

for (const [name, [check, fault]] of Object.entries(RULES)) {
  Deno.test(name, () => run(check, internalObjects));
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { ...fault, folder: "node/objects/" },
    ["objects.ts"],
    async (parts) => {
      assert(hasObjects(parts));
      await assertRejects(
        () => run(check, parts.internalObjects),
        Error,
        "does not hold",
      );
    },
  ));
}
