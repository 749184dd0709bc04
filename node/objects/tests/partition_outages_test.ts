/** What an owner does while hosts with its replicas hang, are away, or cannot read their disks. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { pass, passFor } from "../../tests/_support.ts";
import type { Reply } from "../wire/call_messages.ts";
import { Cluster, TIMEOUT } from "./_cluster.ts";
import { DiskReplica } from "../replica/disk_replica.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { OwnedPartition } from "../owner/partition.ts";
import { OutageError } from "../replication/quorum.ts";

const REPLICAS = ["a#1", "b#1", "c#1"] as const;
async function start(): Promise<Cluster> {
  const cluster = await Cluster.start({
    DiskReplica,
    OwnedPartition,
    KeyedObject,
  });
  cluster.failOver(...REPLICAS);
  await cluster.call("write", "old");
  return cluster;
}

/** Makes one call more than may wait, and returns the reply to the last one. */
async function crowd(
  cluster: Cluster,
  method: string,
  limit: number,
): Promise<{ readonly last: Reply; readonly others: Promise<Reply[]> }> {
  const replies = Array.from(
    { length: limit + 1 },
    async () => await cluster.reply("lobby", method, "new"),
  );
  const last = await cluster.wait(Promise.race(replies));
  return { last, others: Promise.all(replies.slice(0, -1)) };
}

Deno.test("an owner whose own disk cannot be read uses the other replicas", async () => {
  const cluster = await start();
  const { owner, unreadable } = cluster;
  await cluster.forget();
  unreadable.add("a#1");
  assertEquals(await cluster.wait(owner.keys("", "")), ["lobby"]);
  assertEquals(await cluster.call("read"), "old");
  assert(cluster.replicaOf("a#1").storageErrors > 0);
});

Deno.test("a write that needs an unreadable row fails alone", async () => {
  const cluster = await start();
  const { clock, unreadable } = cluster;
  const replica = cluster.replicaOf("b#1");
  const term = { partition: 0, epoch: 1, table: 1 };
  const write = (key: string, n: number) => ({
    key,
    term,
    size: 0,
    from: [1, 1] as const,
    piece: 0,
    isLast: true,
    head: { version: [1, n] as const, size: 9, alarm: 0 },
    rows: [],
  });
  unreadable.add("b#1");
  const answers = replica.write([write("lobby", 2), write("other", 3)]);
  assertEquals(await passFor(clock, answers), [{ ok: true }, null]);
});

Deno.test("a deleted key that is used while a host hangs has one object", async () => {
  const cluster = await start();
  const { owner, clock } = cluster;
  await cluster.call("clear");
  await pass(clock, 2 * TIMEOUT);
  const replica = cluster.replicaOf("b#1");
  const forget = replica.forget.bind(replica);
  const hanging: (() => void)[] = [];
  replica.forget = async (...question) => {
    await new Promise<void>((resolve) => hanging.push(resolve));
    return await forget(...question);
  };
  const cleaned = [owner.clean(clock.now()), owner.clean(clock.now())];
  await pass(clock, 100);
  hanging.shift()?.();
  await cluster.wait(Promise.race(cleaned));
  const running = cluster.send("wait");
  await pass(clock, 100);
  assertEquals(owner.size, 1);
  for (const resume of hanging) resume();
  await cluster.wait(Promise.all(cleaned));
  assertEquals(owner.size, 1, "the object was removed while a method runs");
  cluster.released.resolve();
  await cluster.wait(running);
});

Deno.test("calls without a majority of the replicas are limited, and none runs after its time", async () => {
  const cluster = await start();
  const { clock, away } = cluster;
  for (const host of REPLICAS.slice(1)) away.add(host);
  await pass(clock, 1_000);
  const { last, others } = await crowd(cluster, "write", 2_000);
  assertEquals(last, "wait");
  await pass(clock, 10_000);
  away.clear();
  const replies = new Set(await cluster.wait(others));
  assertEquals(replies, new Set<Reply>(["late"]));
  assertEquals(await cluster.call("read"), "old");
});

Deno.test("calls whose methods run are limited", async () => {
  const cluster = await start();
  const { last, others } = await crowd(cluster, "wait", 1_000);
  assertEquals(last, "wait");
  cluster.released.resolve();
  await cluster.wait(others);
  assertEquals(await cluster.call("wait"), "old");
});

Deno.test("new replicas do not replace the old ones before a repair that an outage has ended is repeated", async () => {
  const cluster = await start();
  const { owner, away } = cluster;
  await cluster.forget();
  const next = ["a#1", "b#1", "d#1"];
  owner.configure({ copies: REPLICAS, next });
  for (const host of REPLICAS.slice(1)) away.add(host);
  await assertRejects(() => cluster.wait(owner.repair(next)), OutageError);
  away.clear();
  assert(owner.needsRepair);
  await cluster.move(...next);
  const term = { partition: 0, epoch: 1, table: 1 };
  const head = await cluster.replicaOf("d#1").head(term, "lobby");
  assertEquals(head, await cluster.replicaOf("a#1").head(term, "lobby"));
});

Deno.test("an owner that stops lets in the calls of its methods that run, also of other keys", async () => {
  const cluster = await start();
  const { owner, clock, released } = cluster;
  const running = cluster.send("wait");
  await pass(clock, 10);
  const closed = owner.close(1_000);
  await pass(clock, 100);
  assertEquals(await cluster.replyToOther("other", "read"), "moved");
  assert(typeof await cluster.replyToOther("lobby", "read") === "object");
  const nested = await cluster.wait(
    Promise.resolve(cluster.reply("other", "read")),
  );
  assert(typeof nested === "object");
  released.resolve();
  assertEquals(await cluster.wait(running), "old");
  assert(await cluster.wait(closed));
  assertEquals(await cluster.reply("lobby", "read"), "moved");
});

Deno.test("an alarm that is due while its partition is closed for a moment fires later", async () => {
  const cluster = await start();
  const { owner, clock, released } = cluster;
  const running = cluster.send("wait");
  await pass(clock, 10);
  const closed = owner.close(1_000);
  assertEquals(await owner.fire("lobby", clock.now()), false);
  released.resolve();
  await cluster.wait(Promise.all([running, closed]));
  owner.lose();
  assertEquals(await owner.fire("lobby", clock.now()), true);
});

Deno.test("an owner repairs and stops although the disk of a host is full", async () => {
  const cluster = await start();
  const { clock, owner } = cluster;
  const replica = cluster.replicaOf("c#1");
  replica.write = (changes) => Promise.resolve(changes.map(() => null));
  await cluster.call("write", "new");
  const begun = clock.now();
  assertEquals(await cluster.wait(owner.repair(REPLICAS)), false);
  assert(clock.now() - begun < 3_000);
  assert(await cluster.wait(owner.close(1_000)));
});

Deno.test("a host that is back with a full disk gets one key a second, and all once it can store them", async () => {
  const cluster = await start();
  const { clock, owner, away } = cluster;
  const keys = Array.from({ length: 500 }, (_, n) => `${n}`);
  away.add("c#1");
  for (const key of keys) {
    await cluster.wait(Promise.resolve(cluster.reply(key, "write", "new")));
  }
  await pass(clock, 1_000);
  await cluster.forget();
  const replica = cluster.replicaOf("c#1");
  const write = replica.write.bind(replica);
  let refused = 0;
  replica.write = (changes) => {
    refused += changes.length;
    return Promise.resolve(changes.map(() => null));
  };
  away.clear();
  /** Repairs as often as the node of the owner does. */
  const repair = async (time: number): Promise<void> => {
    for (const end = clock.now() + time; clock.now() < end;) {
      if (owner.needsRepair) await cluster.wait(owner.repair([]));
      await pass(clock, 100);
    }
  };
  await repair(5_000);
  refused = 0;
  await cluster.call("write", "newer");
  await repair(10_000);
  assert(refused > 5 && refused < 15, `${refused} changes`);
  await cluster.forget();
  replica.write = write;
  await repair(5_000);
  assert(!owner.needsRepair);
  const term = { partition: 0, epoch: 1, table: 1 };
  for (const key of [...keys, "lobby"]) {
    const head = await cluster.wait(replica.head(term, key));
    assertEquals(head, await cluster.replicaOf("a#1").head(term, key));
  }
});

Deno.test("an object whose onIdle takes long keeps no others in memory", async () => {
  const cluster = await start();
  const { clock, owner, released } = cluster;
  await cluster.call("write", "waits");
  await cluster.wait(Promise.resolve(cluster.reply("other", "read")));
  owner.clean(clock.now());
  await pass(clock, 100);
  assertEquals(
    [owner.alarmOf("lobby"), owner.alarmOf("other")],
    [0, undefined],
  );
  released.resolve();
  await pass(clock, 100);
  await cluster.forget();
});
