/** Servers that are added, removed or cut off, and what the operator is told. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { coordination, memoryRegisters } from "../../coordination/mod.ts";
import { Disk } from "../../sim/disk.ts";
import { memoryStorage } from "../../storage/mod.ts";
import { ObjectError, type RemovalProgress, removeServer } from "../mod.ts";
import { internalObjects } from "../objects.ts";
import { Book, KEYS, Servers, VOTERS } from "./_servers.ts";

/** Starts the voters and further servers, writes line 1, and lets the replicas spread. */
async function setUp(...extra: readonly string[]): Promise<Servers> {
  const servers = new Servers();
  await servers.start(...VOTERS, ...extra);
  await servers.write("a", 1);
  await servers.pass(10_000);
  return servers;
}

async function assertLines(
  servers: Servers,
  id: string,
  ...lines: readonly number[]
): Promise<void> {
  assertEquals(await servers.read(id), KEYS.map(() => [...lines]));
}

function underReplicated(servers: Servers, ...ids: readonly string[]): number {
  return ids.map((id) => servers.get(id).books.counters)
    .reduce((sum, one) => sum + one.underReplicatedPartitions, 0);
}

function warnings(servers: Servers, id: string): string {
  return servers.get(id).log.of("warn").join("\n");
}

Deno.test("servers that drain one after the other leave each key a majority", async () => {
  const servers = await setUp("d", "e");
  for (const id of ["d", "e"]) assertEquals(await servers.drain(id), [true]);
  await assertLines(servers, "a", 1);
  await servers.start("d", "e");
  await servers.pass(10_000);
  assert(servers.get("e").books.counters.ownedPartitions > 0);
});

Deno.test("servers that drain at once leave each key a majority, also if they have all its replicas", async () => {
  const extra = ["d", "e", "f", "g", "h"];
  const servers = await setUp(...extra);
  assertEquals(await servers.drain(...extra), extra.map(() => true));
  await assertLines(servers, "a", 1);
});

Deno.test("a rolling restart moves no replicas", async () => {
  const servers = await setUp("d", "e");
  for (const id of ["d", "e", "a"]) {
    const { log } = servers.get(id);
    await servers.drain(id);
    assertEquals(log.of("info").filter((line) => /moves the/.test(line)), []);
    await servers.start(id);
  }
});

for (const state of ["running", "dead"]) {
  Deno.test(`removeServer() moves the replicas of a ${state} server, in all features`, async () => {
    const servers = await setUp("d");
    const others = [...VOTERS, "d"].map((id) => {
      const options = { voters: VOTERS, storage: memoryStorage() };
      const times = { partitions: 4, calm: 1_000 };
      return servers.get(id).node.use(
        "others",
        internalObjects(Book, options, times),
      );
    });
    await servers.settle(Promise.all(others.map(({ ready }) => ready)));
    await servers.pass(5_000);
    if (state === "dead") servers.crash("d");
    const reports: RemovalProgress[] = [];
    const onProgress = (one: RemovalProgress): void => void reports.push(one);
    const { node } = servers.get("b");
    await servers.settle(removeServer(node, "d", { onProgress }));
    assert((reports[0]?.left ?? 0) > 1);
    assertEquals(reports.at(-1)?.left, 0);
    servers.crash("d");
    await servers.pass(2_000);
    assertEquals(underReplicated(servers, ...VOTERS), 0);
    for (const { counters } of others.slice(0, 3)) {
      assertEquals(counters.underReplicatedPartitions, 0);
    }
    await servers.settle(removeServer(node, "d"));

    await servers.start("d");
    await servers.pass(10_000);
    assertEquals(servers.get("d").books.counters.ownedPartitions, 0);
    assertMatch(warnings(servers, "d"), /was removed from the cluster/);
    servers.crash("a");
    await assertLines(servers, "d", 1);
  });
}

Deno.test("removeServer() refuses voters, unknown servers, and those that keys depend on", async () => {
  const servers = await setUp("d", "e");
  const refuses = (id: string, why: string): Promise<Error> =>
    assertRejects(
      () => servers.settle(removeServer(servers.get("a").node, id)),
      Error,
      why,
    );
  await refuses("b", "it is a voter");
  await refuses("x", 'it stores nothing of "books"');
  servers.crash("d", "e");
  await servers.pass(5_000);
  await refuses("d", 'no majority of their replicas. Start "d", "e"');
});

Deno.test("a broken link is counted and logged on both sides, and so is its repair", async () => {
  const servers = await setUp();
  servers.network.cut("a", "b");
  for (const id of ["a", "b"]) {
    await servers.write(id, 2).catch(() => {});
  }
  await servers.pass(45_000);
  assert(underReplicated(servers, "a", "b") > 0);
  assertMatch(warnings(servers, "a"), /fewer than 3 replicas: .* reach "b"/);
  assertMatch(warnings(servers, "b"), /fewer than 3 replicas: .* reach "a"/);
  servers.network.healAll();
  await servers.pass(60_000);
  assertEquals(underReplicated(servers, ...VOTERS), 0);
  assertMatch(servers.get("a").log.of("info").join(), /resolved: /);
});

Deno.test("a coordination counts and logs a missing voter", async () => {
  const servers = await setUp();
  const [one] = VOTERS.map((id) =>
    servers.get(id).node.use(
      "one",
      coordination({ voters: VOTERS, storage: memoryStorage() }),
    )
  );
  assert(one);
  await servers.settle(one.ready);
  servers.crash("c");
  await servers.pass(60_000);
  assertEquals(one.counters.missingVoters, 1);
  assertMatch(warnings(servers, "a"), /does not reach the voters "c"/);
});

Deno.test("custom registers get three replicas as servers join, and one server works alone", async () => {
  const servers = new Servers();
  servers.options = { registers: { ...memoryRegisters() } };
  await servers.start("a");
  await servers.write("a", 1);
  await servers.pass(40_000);
  assertMatch(warnings(servers, "a"), /fewer than 3 replicas: only 1 of/);
  await servers.start("b", "c");
  servers.crash("a");
  await assertLines(servers, "c", 1);
});

Deno.test("a voter whose disk was replaced meanwhile has a vote again when it is ready", async () => {
  const servers = await setUp();
  await servers.drain("c");
  const own = servers.disks.get("c") ?? new Disk();
  servers.disks.delete("c");
  await servers.start("c");
  await servers.drain("c");
  servers.disks.set("c", own);
  await servers.start("c");
  assertMatch(warnings(servers, "c"), /deletes its old votes/);
  await servers.drain(...VOTERS);
  await servers.start("b", "c");
  await assertLines(servers, "b", 1);
});

Deno.test("two voters that return with the disks from before a loss do not decide apart from the third", async () => {
  const servers = await setUp();
  servers.crash(...VOTERS);
  const old = new Map(servers.disks);
  for (const id of ["b", "c"]) servers.disks.delete(id);
  servers.options = { voters: VOTERS, acceptLoss: true };
  await servers.start(...VOTERS);
  await servers.write("a", 2);
  servers.crash("b", "c");
  for (const id of ["b", "c"]) servers.disks.set(id, old.get(id) ?? new Disk());
  servers.options = { voters: VOTERS };
  await servers.launch("b", "c");
  // The third still answers for the keys that it owns, and no other key gets an owner.
  for (const lines of await servers.read("b").catch(() => [])) {
    assertEquals(lines, [1, 2]);
  }
  await servers.pass(30_000);
  assertMatch(warnings(servers, "b"), /`acceptLoss: true`/);
  servers.crash(...VOTERS);
  servers.options = { voters: VOTERS, acceptLoss: true };
  await servers.start(...VOTERS);
  await assertLines(servers, "b", 1, 2);
});

Deno.test("objects that get another coordination say how to keep their data", async () => {
  const servers = new Servers();
  servers.options = { voters: ["a"] };
  await servers.start("a");
  await servers.write("a", 1);
  await servers.drain("a");
  const { create } = servers;
  servers.create = ({ voters: _, ...options }, node) => {
    const one = node.use("one", coordination({ voters: ["a"], ...options }));
    return create({ ...options, coordination: one }, node);
  };
  await assertRejects(
    () => servers.start("a"),
    ObjectError,
    "`coordination`, change it back",
  );
  await servers.drain("a");
  servers.create = create;
  await servers.start("a");
  await assertLines(servers, "a", 1);
});

Deno.test("objects that close while they open their storage release it", async () => {
  const servers = await setUp();
  const { node } = servers.get("a");
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const use = () => node.use("early", internalObjects(Book, options, {}));
  await servers.settle(use().close());
  await servers.settle(use().ready);
});
