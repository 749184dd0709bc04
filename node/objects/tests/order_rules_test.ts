/** The rules of the order of calls that the simulation rarely reaches, each with a planted fault. */
import { msgpackr } from "@devts/protocol/msgpackr";
import { assert, assertEquals, assertRejects } from "@std/assert";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { memoryRegisters } from "../../coordination/mod.ts";
import { memoryStorage } from "../../storage/mod.ts";
import { pass, passFor } from "../../tests/_support.ts";
import { virtualWorld } from "../../tests/_world.ts";
import { KeyedObject, type Objects, objects } from "../mod.ts";
import { OwnedPartition } from "../owner/partition.ts";
import { decodeResult } from "../owner/replies.ts";
import { DiskReplica } from "../replica/disk_replica.ts";
import { Encoder } from "../wire/encoded_values.ts";
import { Cluster } from "./_cluster.ts";
import { Count, starterOf } from "./_tiers.ts";

const PARTS = { DiskReplica, KeyedObject, objects, OwnedPartition };
type Parts = typeof PARTS;

function rule(
  name: string,
  fault: Mutation,
  check: (parts: Parts) => Promise<void>,
): void {
  Deno.test(name, () => check(PARTS));
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { ...fault, folder: "node/objects/" },
    ["disk_replica.ts", "keyed_object.ts", "objects.ts", "partition.ts"],
    (mutant) => assertRejects(() => check({ ...PARTS, ...mutant })),
  ));
}

/** Starts a node whose list has a first number. */
async function start({ KeyedObject, objects }: Parts) {
  const world = virtualWorld();
  const { clock } = world;
  const gate = Promise.withResolvers<void>();
  class List extends KeyedObject {
    append(n: number): void {
      this.store.append("n/", n);
    }
    numbers(): number[] {
      return this.store.list<number>("n/");
    }
    async wait(): Promise<void> {
      await gate.promise;
    }
    async nap(): Promise<void> {
      await new Promise<void>((resolve) => clock.after(300, resolve));
    }
    guarded(): Promise<void> {
      return this.exclusive(() => gate.promise);
    }
    open(): void {
      gate.resolve();
    }
    async callSelf(n: number): Promise<number[]> {
      lists.get(this.key).append(n);
      return await lists.get(this.key).numbers();
    }
    async callSelfLater(isChanging: boolean): Promise<number[]> {
      await gate.promise;
      if (isChanging) this.append(1);
      return await lists.get(this.key).numbers();
    }
  }
  const { node } = world.add("a");
  const lists: Objects<List> = node.use(
    "lists",
    objects(List, { storage: memoryStorage(), registers: memoryRegisters() }),
  );
  const list = lists.get("key");
  await clock.settle(list.append(0));
  const dispose = { [Symbol.asyncDispose]: () => world[Symbol.asyncDispose]() };
  return { clock, gate, node, lists, list, ...dispose };
}

rule("the calls of a hot key wait at their caller, in order", {
  file: "partition.ts",
  code: "object && isFirst &&",
  fault: "object &&",
}, async (parts) => {
  await using all = await start(parts);
  // The key is not in memory, and further calls come while it is loaded.
  const list = all.lists.get("other");
  const { retries } = all.lists.counters;
  const numbers = Array.from({ length: 5_000 }, (_, n) => n);
  const calls: Promise<void>[] = [];
  for (const n of numbers) {
    calls.push(list.append(n));
    await null;
  }
  await all.clock.settle(Promise.all(calls));
  assertEquals(await all.clock.settle(list.numbers()), numbers);
  assertEquals(all.lists.counters.retries, retries);
});

rule("a method that awaits holds back no later call", {
  file: "object_calls.ts",
  code: "call.turns?.begin(call.firstId);",
  fault: "",
}, async (parts) => {
  await using all = await start(parts);
  const { retries } = all.lists.counters;
  const waiting = all.list.wait();
  await all.clock.pass(5_000);
  await all.clock.settle(Promise.all([all.list.open(), waiting]));
  assertEquals(all.lists.counters.retries, retries);
});

rule("a method can call its own object, in order", {
  file: "calls.ts",
  code: "if (isOrdered && isNested) commit ??= Promise.resolve();",
  fault: "",
}, async (parts) => {
  await using all = await start(parts);
  // If an inner call counted as the lowest open one, the owner would drop the result of the outer one.
  const lowest: number[] = [];
  const { prototype } = parts.OwnedPartition;
  const { call } = prototype;
  prototype.call = function (key, id, ...rest) {
    lowest.push(id.lowest);
    return call.call(this, key, id, ...rest);
  };
  const [seen] = await all.clock.settle(
    Promise.all([all.list.callSelf(1), all.list.append(2)]),
  ).finally(() => prototype.call = call);
  assertEquals(new Set(lowest).size, 1);
  assertEquals(seen, [0, 1]);
  assertEquals(await all.clock.settle(all.list.numbers()), [0, 1, 2]);
});

rule("the callers of an object that is full wait while its methods end", {
  file: "object_calls.ts",
  code: "isStuck && firstId.after",
  fault: "firstId.after",
}, async (parts) => {
  await using all = await start(parts);
  const calls = Array.from({ length: 3_000 }, () => all.list.nap());
  const ended = await all.clock.settle(Promise.allSettled(calls));
  assertEquals(ended.filter(({ status }) => status === "rejected").length, 0);
});

rule("a drain waits for the calls that an object has deferred", {
  file: "calls.ts",
  code: 'call.isDeferred = why === "wait";',
  fault: "",
}, async (parts) => {
  await using all = await start(parts);
  const calls = Promise.all(
    Array.from({ length: 2_500 }, () => all.list.nap()),
  );
  await all.clock.settle(Promise.all([calls, all.node.drain()]));
});

rule("a method that has returned a promise may begin again after later calls", {
  file: "turns.ts",
  code: 'this.#awaiting?.notify?.("awaits");',
  fault: "",
}, async (parts) => {
  await using all = await start(parts);
  const { prototype } = parts.OwnedPartition;
  const { call } = prototype;
  const moved = Promise.withResolvers<"moved">();
  // The first attempt ends as in a failover, and the retry meets an owner that has not seen it.
  prototype.call = function (key, id, method, ...rest) {
    if (id.isAlone) {
      call.call(this, key, id, method, ...rest);
      return moved.promise;
    }
    return call.call(
      this,
      method === "guarded" ? "new" : key,
      id,
      method,
      ...rest,
    );
  };
  try {
    const first = all.list.guarded();
    await all.clock.settle(all.list.numbers());
    moved.resolve("moved");
    all.gate.resolve();
    await all.clock.settle(first);
  } finally {
    prototype.call = call;
  }
});

/** Fills an object with methods that call it, and resolves to the reasons of their errors. */
async function fill(parts: Parts, isChanging: boolean): Promise<Set<unknown>> {
  await using all = await start(parts);
  const begun = all.clock.now();
  const calls = Array.from(
    { length: 1_000 },
    () => all.list.callSelfLater(isChanging).catch(({ reason }) => reason),
  );
  await all.clock.pass(500);
  all.gate.resolve();
  const ended = await all.clock.settle(Promise.all(calls));
  assert(all.clock.now() - begun < 5_000);
  return new Set(ended.filter((one) => !Array.isArray(one)));
}

rule("methods that fill an object do not wait for their own calls", {
  file: "object_calls.ts",
  code: '? "full" : "wait"',
  fault: '? "wait" : "wait"',
}, async (parts) => assertEquals((await fill(parts, false)).size, 1));

rule(
  "a method with effects does not pass the reason full on",
  {
    file: "method_errors.ts",
    code: "if (!isFull) return error;",
    fault: "return error;",
  },
  async (parts) => assertEquals(await fill(parts, true), new Set([undefined])),
);

Deno.test("a call that waits for a deploy gives way to later ones, and never runs", async () => {
  class NewCount extends Count {
    peek(): string {
      return this.key;
    }
  }
  await using world = virtualWorld();
  const { clock } = world;
  const start = starterOf(world);
  await start("old", Count);
  const { counts } = await start("new", NewCount);
  await pass(clock, 60_000);
  const begun = clock.now();
  const outcomes = await passFor(
    clock,
    Promise.all(Array.from({ length: 20 }, async (_, n) => {
      const count = counts.get(`key ${n}`);
      const first = count.peek().then(() => "ran", ({ reason }) => reason);
      await count.add();
      return await first;
    })),
  );
  assertEquals(new Set(outcomes), new Set(["ran", "method"]));
  assert(clock.now() - begun < 2_000);
});

/** Returns a partition, and a function that makes the call with a number, behind another one. */
async function owner(parts: Parts) {
  const cluster = await Cluster.start(parts);
  const failOver = () => cluster.failOver("a#1", "b#1", "c#1");
  const encoder = new Encoder(msgpackr());
  failOver();
  async function call(
    [number, after, isPassed = false]: [number, number, boolean?],
    method: string,
    ...args: unknown[]
  ): Promise<unknown> {
    const id = { caller: "y", number, lowest: 1, received: [], timeout: 9_000 };
    const sent = { ...id, after, isPassed };
    const reply = await cluster.wait(
      Promise.resolve(cluster.owner.call("lobby", sent, method, args)),
    );
    return typeof reply === "string" ? reply : decodeResult(encoder, reply);
  }
  return { cluster, failOver, call };
}

rule("the retry of a read gets its first result, also from the next owner", {
  file: "turns.ts",
  code: "this.#kept[this.#count++] = result;",
  fault: "",
}, async (parts) => {
  const { call, failOver } = await owner(parts);
  await call([1, 0], "read");
  await call([2, 1], "write", "second");
  failOver();
  assertEquals(await call([1, 0], "read"), "");
});

rule("a call that its caller has given up does not begin after later ones", {
  file: "turns.ts",
  code: 'if (number < this.#lowest) return "late";',
  fault: "",
}, async (parts) => {
  const { call, cluster } = await owner(parts);
  cluster.released.resolve();
  await call([2, 0], "read");
  assertEquals(await call([1, 0], "wait"), "late");
});

rule(
  "a call does not begin again after a later one was answered, unless it is async",
  {
    file: "turns.ts",
    code: "isPassed === true || ",
    fault: "",
  },
  async (parts) => {
    const { call, cluster } = await owner(parts);
    assertEquals(await call([1, 0, true], "write", "first"), "passed");
    cluster.released.resolve();
    assertEquals(await call([2, 1, true], "wait"), "");
  },
);

rule("a read whose result is no longer kept does not see later calls", {
  file: "turns.ts",
  code: " || number < this.#begun;",
  fault: ";",
}, async (parts) => {
  const { call, cluster } = await owner(parts);
  await call([1, 0], "read");
  await pass(cluster.clock, 2_000);
  cluster.owner.forgetTurns();
  await call([2, 1], "write", "second");
  assertEquals(await call([1, 0], "read"), "passed");
});

rule("reads that are too long to store with a later write are not run again", {
  file: "object_calls.ts",
  code: 'NOT_KEPT.bytes[0] ? "passed"',
  fault: 'NOT_KEPT.bytes[0] ? "interrupted"',
}, async (parts) => {
  const { call, failOver } = await owner(parts);
  const text = "x".repeat(900);
  await call([1, 0], "write", text);
  for (let n = 2; n < 1_300; n++) await call([n, n - 1], "read");
  await call([1_300, 1_299], "write", "second");
  failOver();
  assertEquals(await call([2, 0], "read"), text);
  assertEquals(await call([1_299, 0], "read"), "passed");
});
