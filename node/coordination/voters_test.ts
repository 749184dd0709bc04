import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import type { Clock } from "@devts/routing";
import { systemClock } from "@devts/routing/clock";
import { VirtualClock } from "@devts/routing/testing";
import {
  pass,
  passFor,
  passUntil,
  START as FIRST_START,
} from "../tests/_support.ts";
import { memoryStorage } from "../storage/memory.ts";
import type { Storage } from "../storage/types.ts";
import { incarnationsFrom, virtualWorld, type World } from "../tests/_world.ts";
import { coordination } from "./coordination.ts";
import { newCounts } from "./counters.ts";
import { CoordinationError } from "./errors.ts";
import type { Registers } from "./registers.ts";
import { type RegistersUnderTest, testRegisters } from "./testing.ts";
import type { Coordination } from "./types.ts";
import { VoterRegisters } from "./paxos/voters.ts";
import type { MessageResult } from "./paxos/voters_context.ts";

const VOTERS = ["n0", "n1", "n2"];
/** Time of day at which nodes in virtual time start. */
const START = Date.UTC(2026, 0, 1);

/** Starts nodes of which the first three vote. */
async function start(
  world: World,
  storages: readonly Storage[],
  ttl = 3_000,
  wallClocks: Readonly<Record<string, () => number>> = {},
  acceptLoss = false,
) {
  const nodes = await open(world, storages, ttl, wallClocks, acceptLoss);
  const ready = Promise.all(nodes.map(({ one }) => one.ready));
  await passFor(world.clock, ready);
  return nodes;
}

let starts = 0;

/** Starts nodes, and does not wait until they can be used. */
async function open(
  world: World,
  storages: readonly Storage[],
  ttl = 3_000,
  wallClocks: Readonly<Record<string, () => number>> = {},
  acceptLoss = false,
) {
  // All worlds have the same random numbers, but an empty disk needs an id of its own.
  starts++;
  for (let i = 0; i < starts; i++) world.random();
  const nodes = [];
  for (const [i, storage] of storages.entries()) {
    const wallClock = wallClocks[`n${i}`];
    const { node, log } = world.add(`n${i}`, wallClock ? { wallClock } : {});
    await passFor(world.clock, node.listen(`memory://n${i}`));
    if (i > 0) await passFor(world.clock, node.join("memory://n0"));
    const options = { voters: VOTERS, storage, ttl, acceptLoss };
    nodes.push({ node, log, one: node.use("one", coordination(options)) });
  }
  return nodes;
}

function at<T>(items: readonly T[], index: number): T {
  const item = items[index];
  assert(item !== undefined);
  return item;
}

const storages = (count: number): Storage[] =>
  Array.from({ length: count }, () => memoryStorage());

Deno.test("three voters agree, and other nodes use them", async () => {
  await using world = virtualWorld();
  const nodes = await start(world, storages(5));
  const wait = <T>(promise: Promise<T>) => passFor(world.clock, promise);
  const sums = await wait(Promise.all(
    nodes.flatMap(({ one }) => [one.add("a", 1), one.add("a", 1)]),
  ));
  assertEquals(
    sums.map(Number).sort((a, b) => a - b),
    Array.from({ length: 10 }, (_, i) => i + 1),
  );
  const lock = await wait(at(nodes, 4).one.lock("a"));
  assertEquals(
    await wait(at(nodes, 1).one.tryLock("a")),
    null,
  );
  await wait(lock.release());
});

Deno.test("a node that closes releases its locks at once, also as the proposer", async () => {
  await using world = virtualWorld();
  const nodes = await start(world, storages(4));
  const one = (i: number): Coordination => at(nodes, i).one;
  for (const id of [3, 0]) {
    await passFor(world.clock, one(id).lock("a"));
    let isFree = false;
    const waiting = one(1).lock("a").finally(() => {
      isFree = true;
    });
    await pass(world.clock, 500);
    const closing = at(nodes, id).node.close();
    const taken = await passUntil(world.clock, () => isFree);
    assert(taken < 500, `${taken} ms`);
    await passFor(world.clock, closing);
    const next = await passFor(world.clock, waiting);
    await passFor(world.clock, next.release());
  }
});

Deno.test("another node leads within 1.5 × ttl, also if the leader was the proposer", async () => {
  for (const [round, ttl] of [1_000, 1_000, 1_000, 3_000, 3_000].entries()) {
    await using world = virtualWorld();
    const nodes = await start(world, storages(3), ttl);
    let leader = "";
    let hasStopped = false;
    for (const { node, one } of nodes) {
      one.lead("billing", async ({ signal }) => {
        assert(leader === "" || hasStopped, "two nodes lead");
        leader = node.id;
        await new Promise((resolve) =>
          signal.addEventListener("abort", resolve)
        );
        hasStopped = true;
      });
    }
    // It is lost at different times after the last renewal of its session.
    await pass(world.clock, 2 * ttl + round * ttl / 11);
    const first = leader;
    if (round % 2) world.cut(first);
    else world.kill(first);
    const taken = await passUntil(world.clock, () => leader !== first);
    assert(taken <= 1.5 * ttl, `${taken} ms with a ttl of ${ttl} ms`);
    world.mend(first);
  }
});

Deno.test("the first node that asks gets the lock of a node that has failed, also if that was the proposer", async () => {
  for (const holder of [3, 0]) {
    await using world = virtualWorld();
    const nodes = await start(world, storages(5));
    const one = (i: number): Coordination => at(nodes, i).one;
    await passFor(world.clock, one(holder).lock("job"));
    await pass(world.clock, 10_000);
    assertEquals(await passFor(world.clock, one(4).tryLock("job")), null);
    world.kill(`n${holder}`);
    // Nobody asks in the meantime, as with processes that run once a minute.
    await pass(world.clock, 4_500);
    const lock = await passFor(world.clock, one(4).tryLock("job"));
    assert(lock?.isHeld);
  }
});

Deno.test("what failed nodes leave behind makes room when the table is full", async () => {
  await using world = virtualWorld();
  const nodes = await start(world, storages(5));
  const one = (i: number): Coordination => at(nodes, i).one;
  const name = (i: number) => `${i}`.padEnd(900, "x");
  const locks = (holder: number, count: number) =>
    passFor(
      world.clock,
      Promise.all(
        Array.from({ length: count }, (_, i) => one(holder).tryLock(name(i))),
      ),
    );
  for (let i = 0; i < 13; i++) {
    const value = "x".repeat(16_000);
    await passFor(world.clock, one(0).set(`${i}`, value));
  }
  await assertRejects(() => locks(3, 80), CoordinationError, "no room");
  world.kill("n3");
  await pass(world.clock, 4_500);
  assertEquals(
    (await locks(4, 30)).filter((lock) => lock?.isHeld).length,
    30,
  );
});

Deno.test("counters show what voters do and what goes wrong", async () => {
  await using world = virtualWorld();
  let fails = false;
  const kept = memoryStorage();
  const broken: Storage = {
    async open(identity) {
      const table = await kept.open(identity);
      return {
        read: () => table.read(),
        close: () => table.close(),
        commit: (rows) =>
          fails ? Promise.reject(new Error("full")) : table.commit(rows),
      };
    },
  };
  const nodes = await start(world, [...storages(2), broken]);
  const counters = nodes.map(({ one }) => one.counters);
  const [first, second, third] = counters;
  assertEquals(first?.elections, 1);
  const { rounds = 0 } = first ?? {};
  await passFor(world.clock, at(nodes, 1).one.set("a", 1));
  assert(first && first.rounds > rounds);
  const set = at(nodes, 1).one.set("a", 2, { since: 1 });
  await assertRejects(() => passFor(world.clock, set), CoordinationError);
  assertEquals(second?.refusedChanges, 1);
  fails = true;
  await passFor(world.clock, at(nodes, 0).one.lock("a"));
  await passUntil(world.clock, () => third?.storageErrors === 1);
  fails = false;
  world.cut("n0");
  await passUntil(world.clock, () => first.lostSessions === 1);
  world.mend("n0");
});

Deno.test("a voter with a full disk logs one line, and then one a minute", async () => {
  await using world = virtualWorld();
  let isFull = false;
  let opened = 0;
  const kept = memoryStorage();
  const storage: Storage = {
    async open(identity) {
      opened++;
      const table = await kept.open(identity);
      return {
        read: () => table.read(),
        close: () => table.close(),
        commit: (rows) =>
          // Rows that are on the disk can be written again.
          isFull && rows.length === 1
            ? Promise.reject(new Error("database or disk is full"))
            : table.commit(rows),
      };
    },
  };
  const nodes = await start(world, [...storages(2), storage]);
  isFull = true;
  for (let i = 0; i < 180; i++) {
    await passFor(world.clock, at(nodes, i % 2).one.set("a", i));
    await pass(world.clock, 1_000);
  }
  const lines = nodes.flatMap(({ log }) => [
    ...log.of("warn"),
    ...log.of("error"),
  ]);
  assert(lines.length >= 3 && lines.length <= 5, lines.join("\n"));
  assert(lines.every((line) => line.includes("database or disk is full")));
  opened = 0;
  for (let i = 0; i < 200; i++) {
    await passFor(world.clock, at(nodes, 0).one.set("a", i));
    await pass(world.clock, 10);
  }
  assert(opened > 0 && opened < 10, `it was opened ${opened} times in 2 s`);
});

Deno.test("without a majority, calls fail and say so", async () => {
  await using world = virtualWorld();
  const nodes = await start(world, storages(3));
  world.kill("n1");
  world.kill("n2");
  const error = await assertRejects(
    () => passFor(world.clock, at(nodes, 0).one.get("a")),
    CoordinationError,
    "no majority of the voters n0, n1, n2 answers",
  );
  assertEquals(error.reason, "unreachable");
});

Deno.test("values survive a restart of all nodes, and a lost disk", async () => {
  const kept = storages(3);
  {
    await using world = virtualWorld();
    const nodes = await start(world, kept);
    await passFor(world.clock, at(nodes, 0).one.set("a", 7));
  }
  for (const lost of [0, 1, 2]) {
    kept[lost] = memoryStorage();
    await using world = virtualWorld();
    const nodes = await start(world, kept);
    const { value } = await passFor(
      world.clock,
      at(nodes, lost).one.get("a"),
    );
    assertEquals(value, 7, `after ${lost}`);
  }
});

Deno.test("after the loss of two of three disks, voters answer nothing until all begin again", async () => {
  const kept = storages(3);
  {
    await using world = virtualWorld();
    const nodes = await start(world, kept);
    await passFor(world.clock, at(nodes, 0).one.set("a", 7));
  }
  const [survivor = memoryStorage()] = kept;
  {
    await using world = virtualWorld();
    const nodes = await open(world, [survivor, ...storages(2)]);
    await pass(world.clock, 20_000);
    for (const { one } of nodes) {
      const error = await assertRejects(
        () => passFor(world.clock, one.get("a")),
        CoordinationError,
      );
      assertEquals(error.reason, "unreachable");
    }
  }
  await using world = virtualWorld();
  const nodes = await start(world, storages(3));
  const { value } = await passFor(world.clock, at(nodes, 1).one.get("a"));
  assertEquals(value, undefined);
});

/** A storage whose rows can be replaced by those of an earlier time. */
function restorable() {
  let rows = new Map<string, Uint8Array>();
  const storage: Storage = {
    open: () =>
      Promise.resolve({
        async *read() {
          yield await Promise.resolve(
            [...rows].map(([key, value]) => ({ key, value })),
          );
        },
        close: () => Promise.resolve(),
        commit: (changed) => {
          for (const { key, value } of changed) {
            if (value) rows.set(key, value.slice());
          }
          return Promise.resolve();
        },
      }),
  };
  const copy = (): () => void => {
    const kept = new Map(rows);
    return () => {
      rows = kept;
    };
  };
  return { storage, copy };
}

Deno.test("an old copy of the file of a voter has no vote", async () => {
  const restored = restorable();
  const [first, , third] = storages(3);
  assert(first && third);
  const kept = [first, restored.storage, third];
  let restore = (): void => {};
  {
    await using world = virtualWorld();
    const nodes = await start(world, kept);
    const set = (value: number) =>
      passFor(world.clock, at(nodes, 0).one.set("a", value));
    await set(1);
    restore = restored.copy();
    for (let i = 2; i < 6; i++) await set(i);
    world.kill("n2");
    await set(6);
  }
  restore();
  {
    // The first voter, which has the last change, is not up.
    await using world = virtualWorld();
    const nodes = await open(world, [memoryStorage(), ...kept.slice(1)]);
    world.kill("n0");
    await pass(world.clock, 5_000);
    const error = await assertRejects(
      () => passFor(world.clock, at(nodes, 2).one.get("a")),
      CoordinationError,
    );
    assertEquals(error.reason, "unreachable");
    const lines = nodes.flatMap(({ log }) => log.of("warn"));
    assert(lines.some((line) => line.includes("an old copy of the file")));
  }
  await using world = virtualWorld();
  const nodes = await start(world, kept);
  const { value } = await passFor(world.clock, at(nodes, 1).one.get("a"));
  assertEquals(value, 6);
});

for (const isOld of [true, false]) {
  Deno.test(`a voter that returns to running ones with ${isOld ? "an old copy of its file logs that" : "its own file logs no error"}`, async () => {
    const { storage, copy } = restorable();
    await using world = virtualWorld();
    const { clock } = world;
    const nodes = await start(world, [...storages(2), storage]);
    const set = (value: number) =>
      passFor(clock, at(nodes, 0).one.set("a", value));
    await set(1);
    const restore = copy();
    for (let i = 2; i < 6; i++) await set(i);
    await passFor(clock, at(nodes, 2).node.close());
    await set(6);
    if (isOld) restore();
    const incarnations = incarnationsFrom(FIRST_START + 1_000);
    const { node, log } = world.add("n2", { incarnations });
    await passFor(clock, node.listen("memory://n2"));
    await passFor(clock, node.join("memory://n0"));
    node.use("one", coordination({ voters: VOTERS, storage }));
    await pass(clock, 1_000);
    await set(7);
    await pass(clock, 1_000);
    assertEquals(
      log.of("error").map((line) => line.includes("an old copy of its file")),
      isOld ? [true] : [],
    );
  });
}

Deno.test("voters go on with the newest of their restored files if they accept the loss", async () => {
  const disks = VOTERS.map(() => restorable());
  const kept = disks.map(({ storage }) => storage);
  const copies: (() => void)[] = [];
  let token = 0;
  {
    await using world = virtualWorld();
    const nodes = await start(world, kept);
    const set = (value: number) =>
      passFor(world.clock, at(nodes, 0).one.set("a", value));
    // The copies are made one after the other, and the cluster works on.
    for (const [i, { copy }] of disks.entries()) {
      for (let j = 0; j < 5; j++) await set(10 * i + j);
      copies.push(copy());
    }
    await set(99);
    token = (await passFor(world.clock, at(nodes, 1).one.lock("b"))).token;
  }
  for (const restore of copies) restore();
  {
    await using world = virtualWorld();
    const nodes = await open(world, kept);
    await pass(world.clock, 5_000);
    await assertRejects(
      () => passFor(world.clock, at(nodes, 2).one.get("a")),
      CoordinationError,
    );
  }
  await using world = virtualWorld();
  await pass(world.clock, 60_000);
  const nodes = await start(world, kept, 3_000, {}, true);
  const { value } = await passFor(world.clock, at(nodes, 1).one.get("a"));
  assertEquals(value, 24);
  const lock = await passFor(world.clock, at(nodes, 1).one.lock("b"));
  assert(lock.token > token, `${lock.token} ${token}`);
});

Deno.test("voters that accept losses lose nothing if one of them has an old copy of its file", async () => {
  const restored = restorable();
  const kept = [restored.storage, ...storages(2)];
  let restore = (): void => {};
  for (const acceptLoss of [false, true]) {
    await using world = virtualWorld();
    const nodes = await start(world, kept, 3_000, {}, acceptLoss);
    const { one } = at(nodes, 1);
    if (acceptLoss) {
      const { value } = await passFor(world.clock, one.get("a"));
      return assertEquals(value, 2);
    }
    await passFor(world.clock, one.set("a", 1));
    restore = restored.copy();
    await passFor(world.clock, one.set("a", 2));
    await passFor(world.clock, at(nodes, 0).node.close());
    restore();
  }
});

Deno.test("tokens rise if all voters go on with copies of the same moment", async () => {
  const disks = VOTERS.map(() => restorable());
  const kept = disks.map(({ storage }) => storage);
  const tokens: number[] = [];
  let copies: (() => void)[] = [];
  for (const acceptLoss of [false, true]) {
    for (const restore of copies) restore();
    await using world = virtualWorld();
    await pass(world.clock, tokens.length * 60_000);
    const nodes = await start(world, kept, 3_000, {}, acceptLoss);
    const { one } = at(nodes, 1);
    await passFor(world.clock, one.set("a", 1));
    copies = disks.map(({ copy }) => copy());
    for (let i = 0; i < 9; i++) await passFor(world.clock, one.set("a", i));
    tokens.push((await passFor(world.clock, one.lock("b"))).token);
  }
  const [before = 0, after = 0] = tokens;
  assert(after > before + 1_000_000, `${before} ${after}`);
});

Deno.test("tokens rise after the loss of all disks, also if a clock was wrong", async () => {
  const tokens: number[] = [];
  for (const lead of [3_000_000_000, -5_000_000_000]) {
    await using world = virtualWorld();
    await pass(world.clock, tokens.length * 60_000);
    const wallClock = (): number => START + world.clock.now();
    const clocks = { n0: () => wallClock() + lead, n1: wallClock };
    const nodes = await start(world, storages(3), 3_000, clocks);
    const lock = await passFor(world.clock, at(nodes, 2).one.lock("a"));
    tokens.push(lock.token);
  }
  const [before = 0, after = 0] = tokens;
  // There may have been many changes each ms.
  assert(after > before + 50_000_000, `${before} ${after}`);
});

Deno.test("a voter refuses the votes of another node", async () => {
  const kept = storages(3);
  {
    await using world = virtualWorld();
    await start(world, kept);
  }
  await using world = virtualWorld();
  const { node, log } = world.add("n1");
  const options = { voters: VOTERS, storage: at(kept, 0) };
  node.use("one", coordination(options));
  await passUntil(
    world.clock,
    () => log.of("warn").join().includes(`the votes of node "n0"`),
  );
});

Deno.test("coordination() refuses voters that cannot decide", async () => {
  for (const voters of [[], ["a", "b"], ["a", "b", "b"]]) {
    assertThrows(() => coordination({ voters }), TypeError);
  }
  await using world = virtualWorld();
  const { node } = world.add("n0");
  assertThrows(
    () => node.use("one", coordination({ voters: VOTERS })),
    TypeError,
    `node "n0": it is a voter, and needs a storage`,
  );
});

/** Three voters in this process. `arrives` resolves to false if a message is lost. */
function localVoters(
  clock: Clock = systemClock(),
  counters = newCounts(),
  arrives = (_from: string, _to: string) => Promise.resolve(true),
): RegistersUnderTest {
  const nodes = new Map<string, VoterRegisters>();
  for (const id of VOTERS) {
    const storage = memoryStorage();
    const registers = new VoterRegisters({
      id,
      voters: VOTERS,
      clock,
      wallClock: Date.now,
      random: Math.random,
      commandTimeout: 1_000,
      counters,
      openTable: () => storage.open({ cluster: "test", name: "one" }),
      others: () => VOTERS,
      async send(to, kind, bytes, timeout) {
        const late = Promise.withResolvers<MessageResult>();
        const cancel = clock.after(timeout, () => late.resolve("lost"));
        const answer = (async (): Promise<MessageResult> => {
          if (!await arrives(id, to)) return "refused";
          return await nodes.get(to)?.receive(kind, bytes) ?? "refused";
        })();
        return await Promise.race([answer, late.promise]).finally(cancel);
      },
      warn: () => {},
    });
    nodes.set(id, registers);
  }
  const opened = nodes.values();
  return {
    open: () => opened.next().value ?? Promise.reject(new Error("Too many")),
    async close() {
      for (const registers of nodes.values()) await registers.close();
    },
  };
}

testRegisters("VoterRegisters", () => localVoters());

async function change(registers: Registers, key: string): Promise<void> {
  const { version } = await registers.read(key);
  await registers.change(key, version, new Uint8Array(1));
}

Deno.test("two proposers do not replace each other again and again", async () => {
  const clock = new VirtualClock();
  const counters = newCounts();
  let isCut = false;
  const voters = localVoters(clock, counters, async (from, to) => {
    await new Promise<void>((resolve) => void clock.after(10, resolve));
    return !isCut || from !== "n0" && to !== "n0";
  });
  const [first, second] = [await voters.open(), await voters.open()];
  await passFor(clock, Promise.all([first.ready, second.ready]));
  await passFor(clock, change(first, "a"));
  isCut = true;
  await passFor(clock, change(second, "b"));
  isCut = false;
  // Each of them has made itself a proposer.
  const before = counters.elections;
  const changing = [first, second].map(async (registers, i) => {
    for (let n = 0; n < 50; n++) await change(registers, `${i}`);
  });
  await passFor(clock, Promise.all(changing));
  const elections = counters.elections - before;
  assert(elections <= 3, `${elections} elections`);
  await voters.close();
});

Deno.test("voters on a machine that is far too slow still agree", async () => {
  const clock = new VirtualClock();
  const counters = newCounts();
  const voters = localVoters(clock, counters, async () => {
    await new Promise<void>((resolve) => void clock.after(900, resolve));
    return true;
  });
  const nodes = [];
  for (const _ of VOTERS) nodes.push(await voters.open());
  await passFor(clock, Promise.all(nodes.map(({ ready }) => ready)));
  const changing = nodes.map(async (registers, i) => {
    for (let n = 0; n < 20; n++) await change(registers, `${i}`);
  });
  await passFor(clock, Promise.all(changing), 600_000);
  assert(counters.elections < 10, `${counters.elections} elections`);
  await voters.close();
});
