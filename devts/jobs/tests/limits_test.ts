/** Tests how many jobs a queue takes, its rate for each key, and options that differ between nodes. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { jobsWith } from "../jobs.ts";
import { JobError, jobs } from "../mod.ts";
import { JOB_WEIGHT, SIZES } from "../owner/sizes.ts";
import { Cluster } from "./_cluster.ts";
import { DatabaseCluster, TINY } from "./_database_cluster.ts";

const HOUR = 3_600_000;

function manyOf<T>(length: number, options: T): ({ data: string } & T)[] {
  return Array.from({ length }, (_, n) => ({ data: `${n}`, ...options }));
}

Deno.test("with default options, a single replica takes more than 100,000 jobs", async () => {
  const cluster = await Cluster.start("A");
  const queue = cluster.queue("A");
  const ids = await cluster.clock.settle(queue.addMany(manyOf(101_000, {})));
  assertEquals((await cluster.clock.settle(queue.counts())).waiting, 101_000);
  assertEquals(
    (await cluster.clock.settle(queue.get(ids[90_000] ?? "")))?.data,
    "90000",
  );
});

Deno.test("a full queue names its limit, and on three replicas the way out", async () => {
  const reasons = {
    A: /its 0 open and 0 failed jobs leave no room.* which is 2; add workers/,
    ABC:
      /must fit into memory, as it has replicas on 3 servers; use postgres\(\)/,
  };
  for (const [ids, reason] of Object.entries(reasons)) {
    const cluster = await Cluster.start(ids, { maxJobs: 2 });
    const added = cluster.queue("A").addMany(manyOf(3, {}));
    const { message } = await assertRejects(
      () => cluster.clock.settle(added),
      JobError,
    );
    assertMatch(message, reason);
  }
});

Deno.test("maxJobs also limits a long queue: its open jobs, and the finished ones that it keeps", async () => {
  const cluster = new DatabaseCluster(
    { jobsWith, sizes: TINY },
    { maxJobs: 30 },
  );
  const { clock } = cluster;
  const { queue } = await cluster.startServer();
  const first = await clock.settle(queue.addMany(manyOf(30, {})));
  await clock.passUntil(() => cluster.isLong);
  await assertRejects(() => clock.settle(queue.add("")), JobError, "is full");
  queue.work(() => "", { concurrency: 1 });
  await clock.settle(queue.result(first.at(-1) ?? ""));
  const second = await clock.settle(queue.addMany(manyOf(20, {})));
  await clock.pass(5_000);
  const done = Array.fromAsync(queue.list("done"), ({ id }) => id);
  assertEquals(await clock.settle(done), [...first, ...second].slice(20));
});

for (
  const [name, sizes, ids] of [
    ["three replicas", SIZES, "ABCw"],
    ["a long queue", TINY, "Aw"],
  ] as const
) {
  Deno.test(`ratePerKey holds across a failover, and delays no other job, on ${name}`, async () => {
    const ratePerKey = { limit: 5, window: 20_000 };
    const cluster = await Cluster.start(
      ids,
      { ratePerKey, perKey: 2 },
      { jobsWith, sizes },
    );
    const { clock } = cluster;
    const queue = cluster.queue("w");
    const starts: Record<string, number[]> = { big: [], small: [], "": [] };
    await clock.settle(queue.addMany([
      ...manyOf(20, { key: "big" }),
      ...manyOf(5, { key: "small" }),
      ...manyOf(10, {}),
    ]));
    const begin = clock.now();
    queue.work((_, { key }) => String(starts[key]?.push(clock.now())));
    await clock.pass(1_000);
    assertEquals(Object.values(starts).map(({ length }) => length), [5, 5, 10]);
    if (ids === "Aw") {
      cluster.crash("A");
      cluster.restart("A");
    } else await cluster.failOver();
    const big = starts.big ?? [];
    await clock.passUntil(() => big.length === 20, 100_000);
    const gaps = big.slice(5).map((at, n) => at - Number(big[n]));
    assert(gaps.every((gap) => gap >= ratePerKey.window - 10), `${gaps}`);
    assert(clock.now() - begin < 3.2 * ratePerKey.window);
  });
}

Deno.test("a malformed ratePerKey is refused", () => {
  assertThrows(
    () => jobs({ ratePerKey: { limit: 0, window: 1 } }),
    RangeError,
    "ratePerKey.limit",
  );
});

Deno.test("a node says once which of its options differ from those of the owner", async () => {
  const options = { attempts: 5, keep: HOUR, rate: { limit: 1, window: 10 } };
  const cluster = new DatabaseCluster({ jobsWith, sizes: SIZES }, options);
  const differences = (): string[] =>
    cluster.log.of("warn").filter((line) => line.includes("differ"));
  await cluster.startServer();
  await cluster.startClient({
    attempts: 5,
    rate: { window: 10, limit: 1 },
    concurrency: Infinity,
  });
  await cluster.clock.pass(1_000);
  assertEquals(differences(), []);
  await cluster.startClient({
    ...options,
    concurrency: 1,
    rate: { limit: 2, window: 10 },
  });
  await cluster.clock.pass(1_000);
  assertEquals(differences().length, 1);
  assertMatch(
    differences().join(),
    /the node "n1": concurrency is 1 here, and not set there; rate is \{ limit: 2, window: 10 \} here, and \{ limit: 1, window: 10 \} there\. The owner enforces its own/,
  );
});

Deno.test("a queue that must fit into a small heap refuses jobs, and first deletes done ones", async () => {
  const sizes = { ...SIZES, maxWeight: 17 * JOB_WEIGHT };
  const cluster = await Cluster.start("ABC", {}, { jobsWith, sizes });
  const [{ clock }, queue] = [cluster, cluster.queue("A")];
  const ids = await clock.settle(queue.addMany(manyOf(10, {})));
  const worker = queue.work(() => "");
  await clock.settle(Promise.all(ids.map((id) => queue.result(id))));
  await clock.settle(Promise.resolve(worker[Symbol.asyncDispose]()));
  await clock.settle(queue.addMany(manyOf(10, {})));
  const { waiting, done } = await clock.settle(queue.counts());
  assert(
    waiting === 10 && done >= 2 && done <= 6,
    `${waiting} wait, and ${done} are done`,
  );
  await assertRejects(
    () => clock.settle(queue.addMany(manyOf(5, {}))),
    JobError,
    "no room in the heap of its owner",
  );
});
