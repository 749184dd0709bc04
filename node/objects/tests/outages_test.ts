/** What applications see while servers or voters are away for long, in virtual time. */
import { assert, assertEquals, assertRejects, fail } from "@std/assert";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import { CoordinationError, memoryRegisters } from "../../coordination/mod.ts";
import { Node } from "../../node.ts";
import { Disk } from "../../sim/disk.ts";
import { withRandomReads } from "../../storage/random_reads.ts";
import type { Storage } from "../../storage/types.ts";
import { simulatedParts } from "../../testing.ts";
import { KeyedObject, type Objects, TimeoutError } from "../mod.ts";
import type { HostTimes } from "../placement/placement.ts";
import { internalObjects } from "../objects.ts";
import { partitionOf, placement } from "../placement/table.ts";

const MINUTE = 60_000;
const KEYS = Array.from({ length: 40 }, (_, n) => `${n}`);

/** The keys whose alarm has fired, and the number of times that `work` has begun. */
const fired = new Set<string>();
let begun = 0;
/** Lets `work` return. */
let released = Promise.withResolvers<void>();
/** `true` if `onAlarm` waits for that, too. */
let isAlarmLong = false;

class Note extends KeyedObject {
  write(at: number | null = null): void {
    this.store.set("text", this.key);
    this.setAlarm(at);
  }
  append(): void {
    this.store.set("count", (this.store.get<number>("count") ?? 0) + 1);
  }
  read(): string {
    return this.store.get("text") ?? "";
  }
  async work(): Promise<string> {
    begun++;
    await released.promise;
    return this.key;
  }
  override onAlarm(): unknown {
    fired.add(this.key);
    return isAlarmLong ? released.promise : null;
  }
}

/** Servers that store each key on three of them, and keep their disks when they restart. */
class Servers {
  readonly network = new VirtualNetwork({ seed: 1, latency: 2 });
  readonly nodes = new Map<string, Node>();
  readonly #notes = new Map<string, Objects<Note>>();
  readonly #disks = new Map<string, Disk>();
  readonly #uses = new Map<string, () => Objects<Note>>();
  /** Servers whose disk cannot be read. */
  readonly unreadable = new Set<string>();
  /** Servers whose disk is full. */
  readonly full = new Set<string>();
  /** `true` while the servers cannot agree on anything. */
  isUndecided = false;

  static async start(
    ids: readonly string[],
    times: Partial<HostTimes> = { partitions: 16 },
    copies = 3,
    clients: readonly string[] = [],
  ): Promise<Servers> {
    const servers = new Servers();
    const { network: { clock } } = servers;
    const start = servers.#starter(ids, times, copies);
    const all = [...ids, ...clients];
    for (const id of all) servers.network.machine(id, { start });
    await clock.passUntil(() => servers.#notes.size === all.length);
    for (const id of all) await clock.settle(servers.notes(id).ready);
    await clock.pass(10_000);
    return servers;
  }

  notes(id: string): Objects<Note> {
    return this.#notes.get(id) ?? fail(`${id} does not run`);
  }

  crash(...ids: readonly string[]): void {
    for (const id of ids) {
      this.#machine(id).crash();
      this.#notes.delete(id);
    }
  }

  loseDisk(id: string): void {
    this.#disks.delete(id);
  }

  async restart(id: string): Promise<void> {
    this.#machine(id).restart();
    await this.network.clock.passUntil(() => this.#notes.has(id));
  }

  /** Closes the objects of a server, and uses them again on the same node. */
  async reuse(id: string): Promise<void> {
    const { clock } = this.network;
    await clock.settle(this.notes(id).close());
    const notes = this.#uses.get(id)?.() ?? fail(id);
    this.#notes.set(id, notes);
    await clock.settle(notes.ready);
  }

  /** Returns the keys that a server can read. */
  async readable(id: string, keys = KEYS): Promise<string[]> {
    const notes = this.notes(id);
    const read = keys.map((key) => notes.get(key, { timeout: 10_000 }).read());
    const results = await this.network.clock.settle(Promise.allSettled(read));
    return keys.filter((key, i) => {
      const result = results[i];
      return result?.status === "fulfilled" && result.value === key;
    });
  }

  /** Writes all keys again and again for a time. Returns how long the slowest write took, in ms. */
  async slowestWrite(id: string, time: number): Promise<number> {
    const { clock } = this.network;
    const end = clock.now() + time;
    let slowest = 0;
    const writes = KEYS.map(async (key) => {
      while (clock.now() < end) {
        const begun = clock.now();
        await this.notes(id).get(key).append();
        slowest = Math.max(slowest, clock.now() - begun);
        await new Promise<void>((done) => void clock.after(50, done));
      }
    });
    await clock.settle(Promise.all(writes));
    return slowest;
  }

  #machine(id: string): VirtualMachine {
    return this.network.machines.find((one) => one.id === id) ?? fail(id);
  }

  /** Returns a storage that fails while its server is in `unreadable` or `full`. */
  #failing(id: string, storage: Storage): Storage {
    const check = (): void => {
      if (this.unreadable.has(id)) throw new Error("a bad sector");
    };
    const { full } = this;
    return {
      async open(identity) {
        const stored = await storage.open(identity);
        const table = await withRandomReads(stored);
        return {
          read: () => stored.read(),
          async commit(rows) {
            if (full.has(id)) throw new Error("the disk is full");
            await table.commit(rows);
          },
          close: () => table.close(),
          async get(keys) {
            check();
            return await table.get(keys);
          },
          async list(...range) {
            check();
            return await table.list(...range);
          },
        };
      },
    };
  }

  #starter(
    ids: readonly string[],
    times: Partial<HostTimes>,
    copies: number,
  ): (machine: VirtualMachine) => Promise<void> {
    const registers = memoryRegisters();
    const { read, change } = registers;
    const check = (): void => {
      if (!this.isUndecided) return;
      throw new CoordinationError("unreachable", "the voters are away");
    };
    Object.assign(registers, {
      async read(...args: Parameters<typeof read>) {
        check();
        return await read(...args);
      },
      async change(...args: Parameters<typeof change>) {
        check();
        return await change(...args);
      },
    });
    return async (machine) => {
      const { id } = machine;
      const disk = this.#disks.get(id) ?? new Disk();
      this.#disks.set(id, disk);
      const node = new Node(simulatedParts(machine));
      await node.listen(`virtual://${id}`);
      await node.join(...ids.map((id) => `virtual://${id}`));
      const storage = this.#failing(id, disk.attach(machine));
      const stored = ids.includes(id) && { storage };
      const options = { registers, copies, ...stored };
      const behaviour = internalObjects(Note, options, times);
      this.nodes.set(id, node);
      this.#uses.set(id, () => node.use("notes", behaviour));
      this.#notes.set(id, node.use("notes", behaviour));
    };
  }
}

Deno.test("keys() fails if a majority of the servers with some of them are away, and names these", async () => {
  const servers = await Servers.start(["a", "b", "c"]);
  const { network: { clock } } = servers;
  servers.crash("b", "c");
  const keys = Array.fromAsync(servers.notes("a").keys());
  const { message } = await assertRejects(
    () => clock.settle(keys),
    TimeoutError,
  );
  assert(/start ("b", "c"|"c", "b")$/.test(message), message);
});

Deno.test("alarms fire although a majority of the replicas of other keys are away", async () => {
  const servers = await Servers.start(["a", "b", "c", "d"], {
    partitions: 32,
    away: Infinity,
  });
  const { network: { clock, machines: [a] } } = servers;
  const at = (a?.wallClock() ?? 0) + 11 * MINUTE;
  const notes = servers.notes("a");
  await clock.settle(Promise.all(KEYS.map((key) => notes.get(key).write(at))));
  servers.crash("c", "d");
  await clock.pass(10_000);
  const left = await servers.readable("a");
  assert(left.length > 10 && left.length < KEYS.length, `${left.length} keys`);
  await clock.pass(11 * MINUTE);
  assertEquals(left.filter((key) => !fired.has(key)), []);
});

Deno.test("keys with one lost disk get their third replica, although a majority of the disks of others are lost", async () => {
  const servers = await Servers.start(["a", "b", "c", "d"], {});
  const { network: { clock } } = servers;
  const notes = servers.notes("a");
  await clock.settle(Promise.all(KEYS.map((key) => notes.get(key).write())));
  const lost = ["c", "d"];
  servers.crash(...lost);
  for (const id of lost) {
    servers.loseDisk(id);
    await servers.restart(id);
  }
  await clock.pass(MINUTE / 2);
  const left = await servers.readable("a");
  assert(left.length > 10 && left.length < KEYS.length, `${left.length} keys`);
  servers.crash("a");
  assertEquals(await servers.readable("b", left), left);
});

Deno.test("keys with one lost disk get their third replica, although the disk of another server cannot be read", async () => {
  const ids = ["a", "b", "c", "d"];
  const servers = await Servers.start(ids, {});
  const { network: { clock }, unreadable } = servers;
  const notes = servers.notes("a");
  const keys = Array.from({ length: 500 }, (_, n) => `${n}`);
  await clock.settle(Promise.all(keys.map((key) => notes.get(key).write())));
  unreadable.add("d");
  servers.crash("c");
  servers.loseDisk("c");
  await servers.restart("c");
  await clock.pass(MINUTE);
  servers.crash("a");
  const hosts = placement(ids.map((id) => `${id}#1`), 256, 3, "");
  const whole = keys.filter((key) =>
    !hosts[partitionOf(key, 256)]?.includes("d#1")
  );
  assert(whole.length > 50);
  assertEquals(await servers.readable("b", whole), whole);
});

Deno.test("while the voters are away, no server gives up its keys to balance the load", async () => {
  const servers = await Servers.start(["a", "b", "c"]);
  const { network: { clock } } = servers;
  const notes = servers.notes("a");
  await clock.settle(Promise.all(KEYS.map((key) => notes.get(key).write())));
  servers.crash("c");
  await clock.pass(10_000);
  await servers.restart("c");
  const late = servers.notes("c");
  await clock.settle(late.ready);
  servers.isUndecided = true;
  await clock.pass(20_000);
  assertEquals(await servers.readable("a"), KEYS);
  servers.isUndecided = false;
  await clock.passUntil(() => late.counters.ownedPartitions > 0);
});

Deno.test("keys move to a new server although the disk of another one is full", async () => {
  const servers = await Servers.start(["a", "b", "c"]);
  const { network: { clock }, full } = servers;
  servers.crash("b");
  await clock.pass(10_000);
  await servers.restart("b");
  const late = servers.notes("b");
  await clock.settle(late.ready);
  full.add("c");
  const notes = servers.notes("a");
  await clock.settle(Promise.all(KEYS.map((key) => notes.get(key).write())));
  await clock.pass(20_000);
  assert(late.counters.ownedPartitions > 3);
  assertEquals(await servers.readable("a"), KEYS);
});

Deno.test("methods run to their end while keys move to a new server", async () => {
  const servers = await Servers.start(["a", "b", "c"]);
  const { network: { clock } } = servers;
  servers.crash("c");
  await clock.pass(10_000);
  begun = 0;
  released = Promise.withResolvers();
  const calls = KEYS.map((key) => servers.notes("b").get(key).work());
  await servers.restart("c");
  await clock.pass(20_000);
  released.resolve();
  assertEquals(await clock.settle(Promise.all(calls)), KEYS);
  assertEquals(begun, KEYS.length);
  const late = servers.notes("c");
  await clock.passUntil(() => late.counters.ownedPartitions > 3);
});

Deno.test("methods run to their end while their server drains", async () => {
  const servers = await Servers.start(["a", "b", "c"]);
  const { network: { clock }, nodes } = servers;
  begun = 0;
  released = Promise.withResolvers();
  const calls = KEYS.map((key) => servers.notes("b").get(key).work());
  await clock.pass(100);
  const drained = nodes.get("a")?.drain({ timeout: 20_000 }) ?? fail();
  await clock.pass(10_000);
  released.resolve();
  assertEquals(await clock.settle(Promise.all(calls)), KEYS);
  assertEquals(begun, KEYS.length);
  assert(await clock.settle(drained));
});

Deno.test("while a server drains, a method that takes long keeps back no other keys", async () => {
  const servers = await Servers.start(["a", "b", "c"]);
  const { network: { clock }, nodes } = servers;
  const notes = servers.notes("b");
  await clock.settle(Promise.all(KEYS.map((key) => notes.get(key).write())));
  released = Promise.withResolvers();
  const calls = ["0", "1", "2", "3"].map((key) => notes.get(key).work());
  await clock.pass(100);
  const drained = ["a", "c"].map((id) =>
    nodes.get(id)?.drain({ timeout: 60_000 }) ?? fail()
  );
  await clock.pass(1_000);
  const from = clock.now();
  assertEquals(await servers.readable("b"), KEYS);
  assert(clock.now() - from < 2_000, `${clock.now() - from} ms`);
  released.resolve();
  await clock.settle(Promise.all(calls));
  assertEquals(await clock.settle(Promise.all(drained)), [true, true]);
});

Deno.test("a server that drains gives its keys to none that drains, too", async () => {
  const servers = await Servers.start(["a", "b", "c"]);
  const { network: { clock }, nodes } = servers;
  const notes = servers.notes("c");
  await clock.settle(Promise.all(KEYS.map((key) => notes.get(key).write())));
  released = Promise.withResolvers();
  const calls = KEYS.map((key) => notes.get(key).work());
  await clock.pass(100);
  const drained = ["b", "a"].map((id) =>
    nodes.get(id)?.drain({ timeout: 60_000 }) ?? fail()
  );
  await clock.pass(100);
  released.resolve();
  await clock.settle(Promise.all(calls));
  assertEquals(await servers.readable("c"), KEYS);
  assertEquals(await clock.settle(Promise.all(drained)), [true, true]);
});

Deno.test("a server that drains hands over a key whose methods overlap without end", async () => {
  const servers = await Servers.start(["a", "b", "c"]);
  const { network: { clock }, nodes } = servers;
  const calls: Promise<string>[] = [];
  let isDrained: boolean | null = null;
  for (let i = 0; i < 100; i++) {
    const { resolve } = released;
    released = Promise.withResolvers();
    for (const key of KEYS) calls.push(servers.notes("b").get(key).work());
    await clock.pass(50);
    resolve();
    if (i > 0) continue;
    nodes.get("a")?.drain({ timeout: 60_000 })
      .then((result) => isDrained = result);
  }
  assertEquals(isDrained, true);
  released.resolve();
  await clock.settle(Promise.all(calls));
});

Deno.test("keys can be used while their alarms fire for long, also if they should move", async () => {
  const servers = await Servers.start(["a", "b", "c"]);
  const { network: { clock, machines: [a] } } = servers;
  servers.crash("c");
  await clock.pass(10_000);
  const notes = servers.notes("a");
  isAlarmLong = true;
  released = Promise.withResolvers();
  const at = a?.wallClock() ?? 0;
  await clock.settle(Promise.all(KEYS.map((key) => notes.get(key).write(at))));
  await servers.restart("c");
  const slowest = await servers.slowestWrite("a", 10_000);
  isAlarmLong = false;
  released.resolve();
  assert(slowest < 300, `${slowest} ms`);
  const late = servers.notes("c");
  await clock.passUntil(() => late.counters.ownedPartitions > 3);
});

Deno.test("a server that begins to drain while it gets keys gives them up", async () => {
  const servers = await Servers.start(["a", "b", "c"]);
  const { network: { clock }, nodes } = servers;
  const notes = servers.notes("c");
  await clock.settle(Promise.all(KEYS.map((key) => notes.get(key).write())));
  released = Promise.withResolvers();
  const calls = KEYS.slice(0, 6).map((key) => notes.get(key).work());
  await clock.pass(50);
  const drained = [nodes.get("a")?.drain({ timeout: 60_000 })];
  await clock.pass(5);
  drained.push(nodes.get("b")?.drain({ timeout: 60_000 }));
  assertEquals(await servers.readable("c"), KEYS);
  released.resolve();
  await clock.settle(Promise.all([...calls, ...drained]));
});

for (const ids of [["a"], ["a", "b", "c"]]) {
  Deno.test(`methods run to their end while all servers drain: ${ids}`, async () => {
    const servers = await Servers.start(ids, {}, ids.length);
    const { network: { clock }, nodes } = servers;
    released = Promise.withResolvers();
    const calls = KEYS.map((key) => servers.notes("a").get(key).work());
    await clock.pass(100);
    const drained = [...nodes.values()].map((node) => node.drain());
    await clock.pass(2_000);
    const begun = clock.now();
    released.resolve();
    assertEquals(await clock.settle(Promise.all(calls)), KEYS);
    assertEquals(await clock.settle(Promise.all(drained)), ids.map(() => true));
    assert(clock.now() - begun < 500, `${clock.now() - begun} ms`);
  });
}

Deno.test("a server that alone stores the keys drains although other nodes call methods all the time", async () => {
  const servers = await Servers.start(["a"], {}, 1, ["client"]);
  const { network: { clock }, nodes } = servers;
  let isOver = false;
  const call = (): void => {
    if (isOver) return;
    const { resolve } = released = Promise.withResolvers();
    servers.notes("client").get("lobby").work().catch(() => {});
    clock.after(50, resolve);
    clock.after(10, call);
  };
  call();
  await clock.pass(100);
  const before = clock.now();
  assert(await clock.settle(nodes.get("a")?.drain() ?? fail()));
  isOver = true;
  assert(clock.now() - before < 5_000, `${clock.now() - before} ms`);
});

Deno.test("a server that drains hands its keys over to others that have closed and used them again", async () => {
  const servers = await Servers.start(["a", "b", "c"]);
  const { network: { clock }, nodes } = servers;
  for (const id of ["b", "c"]) await servers.reuse(id);
  await clock.pass(10_000);
  const drained = nodes.get("a")?.drain() ?? fail();
  const slowest = await servers.slowestWrite("b", 5_000);
  assert(slowest < 500, `${slowest} ms`);
  assert(await clock.settle(drained));
});
