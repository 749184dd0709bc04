/** Watchers that are cut off, crash, or come while an event waits for the disk, in virtual time. */
import {
  assertEquals,
  AssertionError,
  assertLess,
  assertRejects,
  fail,
} from "@std/assert";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { memoryRegisters } from "../../coordination/mod.ts";
import { Node } from "../../node.ts";
import { memoryStorage, type Storage } from "../../storage/mod.ts";
import { simulatedParts } from "../../testing.ts";
import { KeyedObject, type Objects, objects } from "../mod.ts";

/** Ends the pause of `wave` in each room. */
const waves = new Map<string, PromiseWithResolvers<void>>();

const PARTS = { KeyedObject, objects };

function roomOf(Base: typeof KeyedObject) {
  return class Room extends Base<string> {
    #waved = "";
    async wave(): Promise<void> {
      await waves.get(this.key)?.promise;
      this.#waved = "waved";
      this.emit("wave");
    }
    say(line: string): void {
      this.store.append("", line);
      this.emit(line);
    }
    override onWatch(): string {
      return `state ${this.store.list<string>().join("")}${this.#waved}`;
    }
  };
}
type Room = InstanceType<ReturnType<typeof roomOf>>;

/** A node that owns all rooms, or shares them with others, and one that visits them. */
class Cluster {
  readonly network = new VirtualNetwork({ seed: 1, latency: 2 });
  /** Time that the disk of the owner takes, in ms. */
  delay = 0;
  readonly #nodes = new Map<string, Node>();
  readonly #rooms = new Map<string, Objects<Room>>();

  static async start(
    others: readonly string[] = [],
    { KeyedObject, objects } = PARTS,
  ): Promise<Cluster> {
    const cluster = new Cluster();
    const { network } = cluster;
    const hosts = ["owner", ...others];
    const ids = [...hosts, "visitor"];
    const registers = memoryRegisters();
    const start = async (machine: VirtualMachine): Promise<void> => {
      const { id } = machine;
      const node = new Node(simulatedParts(machine));
      await node.listen(`virtual://${id}`);
      await node.join(...ids.map((id) => `virtual://${id}`));
      const storage = hosts.includes(id)
        ? { storage: cluster.#disk(machine) }
        : {};
      const options = { registers, copies: hosts.length, ...storage };
      cluster.#nodes.set(id, node);
      cluster.#rooms.set(
        id,
        node.use("rooms", objects(roomOf(KeyedObject), options)),
      );
    };
    for (const id of ids) network.machine(id, { start });
    await network.clock.passUntil(() => cluster.#rooms.size === ids.length);
    for (const { ready } of cluster.#rooms.values()) {
      await network.clock.settle(ready);
    }
    return cluster;
  }

  rooms(id: string): Objects<Room> {
    return this.#rooms.get(id) ?? fail();
  }

  machine(id: string): VirtualMachine {
    return this.network.machines.find((one) => one.id === id) ?? fail();
  }

  /** Lets an application watch a room. Returns the states and events that it receives. */
  visit(
    id: string,
    key = "lobby",
  ): Disposable & { readonly seen: readonly string[] } {
    const seen: string[] = [];
    const visit = this.rooms(id).watch(key, {
      start: (state) => seen.push(state),
      event: (line) => seen.push(line),
    });
    return { ...visit, seen };
  }

  say(line: string): Promise<void> {
    return this.rooms("owner").get("lobby").say(line);
  }

  /** Waits until the owner has noticed whether the visitor is there. */
  async notice(isThere: boolean): Promise<void> {
    const { members } = this.#nodes.get("owner") ?? fail();
    await this.network.clock.passUntil(() =>
      members.has("visitor") === isThere
    );
  }

  #disk({ clock }: VirtualMachine): Storage {
    const storage = memoryStorage();
    return {
      open: async (identity) => {
        const table = await storage.open(identity);
        return {
          read: () => table.read(),
          close: () => table.close(),
          commit: async (rows) => {
            const { delay } = this;
            await new Promise<void>((done) => void clock.after(delay, done));
            await table.commit(rows);
          },
        };
      },
    };
  }
}

for (const how of ["silence", "links", "pause"] as const) {
  Deno.test(`a watcher that was away begins again, though no event follows (${how})`, async () => {
    const cluster = await Cluster.start();
    const { network } = cluster;
    const { clock } = network;
    const { seen } = cluster.visit("visitor");
    await clock.passUntil(() => seen.length === 1);
    if (how === "pause") cluster.machine("visitor").stall(15_000);
    else network.cut("owner", "visitor", how);
    await cluster.notice(false);
    await clock.settle(cluster.say("1"));
    network.heal("owner", "visitor");
    await cluster.notice(true);
    await clock.pass(5_000);
    assertEquals(seen, ["state ", "state 1"]);
    await clock.settle(cluster.say("2"));
    await clock.pass(100);
    assertEquals(seen, ["state ", "state 1", "2"]);
  });
}

async function losesLastEvent(parts: typeof PARTS): Promise<void> {
  const cluster = await Cluster.start([], parts);
  const { network } = cluster;
  const { clock } = network;
  const { seen } = cluster.visit("visitor");
  await clock.passUntil(() => seen.length === 1);
  await clock.pass(5_000);
  await clock.settle(cluster.say("1"));
  await clock.pass(1);
  network.cut("owner", "visitor", "links");
  network.heal("owner", "visitor");
  await clock.pass(10_000);
  assertEquals(seen, ["state ", "state 1"]);
}

Deno.test("a watcher finds out that it lacks the last event", () =>
  losesLastEvent(PARTS));

Deno.test(mutantTest(
  "the test finds an owner that does not repeat its count",
  {
    folder: "node/objects/",
    file: "event_counts.ts",
    code: "CHECK = 2_000",
    fault: "CHECK = 2_000_000",
  },
  ["keyed_object.ts", "objects.ts"],
  (mutant) =>
    assertRejects(
      () => losesLastEvent({ ...PARTS, ...mutant }),
      AssertionError,
    ),
));

Deno.test("a watcher that was cut off begins again, also if another one on its node comes first", async () => {
  const cluster = await Cluster.start();
  const { network } = cluster;
  const { clock } = network;
  const first = cluster.visit("visitor");
  await clock.passUntil(() => first.seen.length === 1);
  await clock.settle(cluster.say("1"));
  network.cut("owner", "visitor");
  await cluster.notice(false);
  await clock.settle(cluster.say("2"));
  network.heal("owner", "visitor");
  await cluster.notice(true);
  const second = cluster.visit("visitor");
  await clock.passUntil(() => second.seen.length === 1);
  await clock.settle(cluster.say("3"));
  await clock.pass(5_000);
  assertEquals(first.seen.slice(0, 3), ["state ", "1", "state 12"]);
  assertEquals(first.seen.slice(3), ["3"]);
  assertEquals(second.seen, ["state 12", "3"]);
});

for (const id of ["owner", "visitor"]) {
  Deno.test(`watchers on the ${id} get an event that waits for the disk once`, async () => {
    const cluster = await Cluster.start();
    const { clock } = cluster.network;
    const first = cluster.visit(id);
    await clock.passUntil(() => first.seen.length === 1);
    cluster.delay = 500;
    const said = cluster.say("1");
    await clock.pass(100);
    const second = cluster.visit(id);
    await clock.settle(said);
    await clock.pass(100);
    assertEquals(first.seen, ["state ", "1"]);
    assertEquals(second.seen, ["state 1"]);
  });

  Deno.test(`a watcher on the ${id} that comes after the only one gets no earlier event`, async () => {
    const cluster = await Cluster.start();
    const { clock } = cluster.network;
    const first = cluster.visit(id);
    await clock.passUntil(() => first.seen.length === 1);
    cluster.delay = 500;
    const said = cluster.say("1");
    await clock.pass(100);
    first[Symbol.dispose]();
    await clock.pass(100);
    const second = cluster.visit(id);
    await clock.settle(said);
    await clock.settle(cluster.say("2"));
    await clock.pass(100);
    assertEquals(second.seen, ["state 1", "2"]);
  });
}

Deno.test("a watcher begins again if its key gets another owner while the state is on its way", async () => {
  const cluster = await Cluster.start(["successor", "other"]);
  const { clock } = cluster.network;
  const visitor = cluster.rooms("visitor");
  const visits = new Map<string, readonly string[]>();
  const visit = (from: number, to: number): void => {
    for (let key = from; key < to; key++) {
      visits.set(`${key}`, cluster.visit("visitor", `${key}`).seen);
    }
  };
  // It has had something from all owners.
  visit(0, 10);
  await clock.pass(1_000);
  cluster.network.shape({ latency: 1_000 }, { from: "owner", to: "visitor" });
  visit(10, 20);
  await clock.pass(10);
  const closed = cluster.rooms("owner").close();
  await clock.pass(100);
  // It learns of the owner that it calls.
  const say = (): Promise<unknown> =>
    Promise.all([...visits.keys()].map((key) => visitor.get(key).say("1")));
  await clock.settle(say());
  await clock.settle(closed);
  await clock.pass(2_000);
  await clock.settle(say());
  await clock.pass(100);
  for (const seen of visits.values()) assertEquals(seen.at(-1), "1");
});

Deno.test("a watcher begins again if an event is lost while the state is on its way", async () => {
  const cluster = await Cluster.start(["slow", "slower"]);
  const { network } = cluster;
  const { clock } = network;
  const owner = cluster.rooms("owner");
  const keys: string[] = []; // of this owner
  for (let i = 0; keys.length < 2; i++) {
    const visit = cluster.visit("visitor", `${i}`);
    await clock.pass(100);
    if (owner.counters.watchedKeys > 0) keys.push(`${i}`);
    visit[Symbol.dispose]();
    await clock.pass(100);
  }
  const [key = "", other = ""] = keys;
  for (const one of keys) {
    waves.set(one, Promise.withResolvers());
    owner.get(one).wave().catch(() => {});
  }
  const { seen: seenThere } = cluster.visit("visitor", other);
  await clock.pass(100);
  // The owner has to ask the replicas before each answer.
  for (const host of ["slow", "slower"]) {
    network.shape({ latency: 450 }, { from: "owner", to: host });
    network.shape({ latency: 450 }, { from: host, to: "owner" });
  }
  await clock.pass(2_000);
  const { seen } = cluster.visit("visitor", key);
  await clock.passUntil(() => owner.counters.watchedKeys === 2);
  waves.get(key)?.resolve();
  await clock.pass(1);
  network.cut("owner", "visitor", "links");
  network.heal("owner", "visitor");
  await clock.pass(500);
  waves.get(other)?.resolve();
  await clock.passUntil(() => seenThere.length > 1);
  await clock.pass(5_000);
  assertEquals(seen, ["state waved"]);
});

Deno.test("a watcher begins although each answer of the owner takes 6 s or more", async () => {
  const cluster = await Cluster.start();
  const { clock } = cluster.network;
  await clock.settle(cluster.say("."));
  cluster.delay = 6_000;
  const said = [cluster.say(".")];
  const { seen } = cluster.visit("visitor");
  while (said.length < 60 && seen.length === 0) {
    said.push(cluster.say("."));
    await clock.pass(1_000);
  }
  assertLess(said.length, 30, "seconds until it has the state");
  await clock.settle(Promise.all(said));
  await clock.pass(100);
  assertEquals(seen.join(""), `state ${".".repeat(1 + said.length)}`);
});

Deno.test("an owner forgets a watcher that leaves while its key is loaded", async () => {
  const cluster = await Cluster.start();
  const visit = cluster.visit("owner");
  await Promise.resolve();
  visit[Symbol.dispose]();
  await cluster.network.clock.pass(100);
  assertEquals(cluster.rooms("owner").counters.watchedKeys, 0);
});

Deno.test("an owner forgets the watchers on a node that has crashed", async () => {
  const cluster = await Cluster.start();
  const { clock } = cluster.network;
  const { seen } = cluster.visit("visitor");
  await clock.passUntil(() => seen.length === 1);
  assertEquals(cluster.rooms("owner").counters.watchedKeys, 1);
  cluster.machine("visitor").crash();
  await cluster.notice(false);
  assertEquals(cluster.rooms("owner").counters.watchedKeys, 0);
});

for (const what of ["a watcher", "a list of keys"] as const) {
  Deno.test(`${what} does not wait until an owner that hangs counts as failed`, async () => {
    const cluster = await Cluster.start(["second", "third"]);
    const { clock } = cluster.network;
    await clock.pass(10_000);
    await clock.settle(cluster.say("1"));
    const owner = ["owner", "second", "third"]
      .find((id) => cluster.rooms(id).counters.objects > 0) ?? fail();
    cluster.machine(owner).stall(60_000);
    const begun = clock.now();
    if (what === "a watcher") {
      const { seen } = cluster.visit("visitor");
      await clock.passUntil(() => seen.length > 0);
      assertEquals(seen, ["state 1"]);
    } else {
      const keys = Array.fromAsync(cluster.rooms("visitor").keys());
      assertEquals(await clock.settle(keys), ["lobby"]);
    }
    // A list asks for 256 partitions, one after the other.
    assertLess(clock.now() - begun, what === "a watcher" ? 3_000 : 5_000);
  });
}
