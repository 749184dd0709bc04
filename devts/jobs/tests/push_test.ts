/** Jobs that go to idle workers in the commit that adds them, in virtual time. */
import { assert, assertEquals } from "@std/assert";
import { Node } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { memoryStorage } from "@devts/node/storage";
import { simulatedParts } from "@devts/node/testing";
import { VirtualNetwork } from "@devts/routing/testing";
import { Cluster } from "./_cluster.ts";
import { jobs } from "../mod.ts";

Deno.test("an idle worker gets a job without asking for it", async () => {
  const cluster = await Cluster.start("ABCwx");
  const { clock } = cluster;
  const runs = cluster.work("w", 10);
  await cluster.begin(runs);
  await clock.pass(5_500);
  const { counters } = cluster.queue("w");
  const before = counters.calls;
  await clock.settle(cluster.queue("x").add("job"));
  await clock.pass(1);
  assertEquals([runs.begun.length, counters.calls], [2, before]);
});

Deno.test("idle workers share pushed jobs, and none gets more than it can start", async () => {
  const cluster = await Cluster.start("Awx");
  const { clock } = cluster;
  const queue = cluster.queue("A");
  const all = [cluster.work("w", 5_000), cluster.work("x", 5_000)];
  const add = async (count: number): Promise<number[]> => {
    for (let n = 0; n < count; n++) await clock.settle(queue.add("job"));
    await clock.pass(100);
    return all.map(({ begun }) => begun.length);
  };
  await add(20);
  await clock.pass(6_000);
  assertEquals(await add(6), [13, 13]);
  assertEquals(await add(30), [20, 20]);
  assertEquals((await clock.settle(queue.counts())).running, 20);
});

Deno.test("a job does not wait for the lease of an idle worker that was killed, or has hung for a while", async () => {
  for (const [fault, after] of [["crash", 0], ["stall", 2_000]] as const) {
    const cluster = await Cluster.start("Awx");
    const { clock } = cluster;
    await cluster.begin(cluster.work("w", 10));
    await clock.pass(5_500);
    cluster.work("x", 10);
    await clock.pass(100);
    if (fault === "crash") cluster.crash("w");
    else cluster.machine("w").stall(60_000);
    await clock.pass(after);
    const from = clock.now();
    const id = await clock.settle(cluster.queue("A").add("job"));
    assertEquals(await clock.settle(cluster.queue("A").result(id)), "x");
    assert(clock.now() - from < 3_000, `${fault}: ${clock.now() - from} ms`);
  }
});

Deno.test("a worker that hung does not start a pushed job that another one has processed", async () => {
  const cluster = await Cluster.start("Awx", { lease: 2_000 });
  const { clock } = cluster;
  const own = cluster.work("w", 10);
  await cluster.begin(own);
  await clock.pass(3_000);
  cluster.machine("w").stall(5_000);
  const id = await clock.settle(cluster.queue("A").add("job"));
  cluster.work("x", 10);
  assertEquals(await clock.settle(cluster.queue("A").result(id)), "x");
  await clock.pass(5_000);
  assertEquals(own.begun.length, 1);
});

Deno.test("a job whose push crosses the renewal of a lease runs once", async () => {
  const cluster = await Cluster.start("Awx");
  const { clock } = cluster;
  cluster.delay(40);
  const all = [cluster.work("w", 150), cluster.work("x", 150)];
  const ids: string[] = [];
  for (let n = 0; n < 200; n++) {
    ids.push(await clock.settle(cluster.queue("A").add("job")));
    await clock.pass(23);
  }
  await clock.pass(2_000);
  assertEquals(
    (await clock.settle(cluster.queue("A").counts())).done,
    ids.length,
  );
  assertEquals(all.flatMap(({ begun }) => begun).length, ids.length);
});

Deno.test("a backlog of short jobs is taken and finished in batches", async () => {
  const cluster = await Cluster.start("Aw");
  const { clock } = cluster;
  const queue = cluster.queue("w");
  const ids = await clock.settle(
    queue.addMany(Array.from({ length: 3_000 }, () => ({ data: "" }))),
  );
  const before = queue.counters.calls;
  queue.work((data) => Promise.resolve(data));
  await clock.settle(queue.result(ids.at(-1) ?? ""));
  assert(
    queue.counters.calls - before < 25,
    `${queue.counters.calls - before} calls`,
  );
});

Deno.test("jobs start at once if they are pushed before the node of the worker gets events", async () => {
  for (let delay = 0; delay <= 400; delay += 25) {
    const network = new VirtualNetwork({ seed: 1 });
    const { clock } = network;
    const node = new Node(simulatedParts(network.machine("a")));
    const options = { registers: memoryRegisters(), storage: memoryStorage() };
    const queue = node.use("queue", jobs<number, number>(options));
    queue.work((n) => n);
    await clock.pass(delay);
    const all = Array.from({ length: 30 }, (_, data) => ({ data }));
    const ids = await clock.settle(queue.addMany(all));
    assertEquals(await clock.settle(queue.result(ids.at(-1) ?? ""), 500), 29);
  }
});

Deno.test("a worker that joins during a backlog gets the keys that another has only prefetched", async () => {
  const cluster = await Cluster.start("Awx");
  const { clock } = cluster;
  const all = Array.from({ length: 2_000 }, (_, n) => (
    { data: "job", key: `${n % 8}` }
  ));
  await clock.settle(cluster.queue("A").addMany(all));
  const done = { w: 0, x: 0 };
  for (const id of ["w", "x"] as const) {
    cluster.queue(id).work(async () => {
      await new Promise<void>((resolve) => clock.after(20, resolve));
      done[id]++;
      return "done";
    }, { concurrency: 4 });
    await clock.pass(2_000);
  }
  assert(done.x > 200, `it has done ${done.x} jobs`);
});
