/** The rules of long queues that the simulation cannot see, such as those about cost. Each check finds a planted fault. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import type { Scope } from "@devts/node";
import { KeyedObject } from "@devts/node/objects";
import { internalObject } from "@devts/node/objects/factories/internal";
import type { Mutation } from "../../../tests/harness/_mutant.ts";
import type { jobsWith } from "../jobs.ts";
import type { Sizes } from "../owner/sizes.ts";
import type { AddOptions, Jobs, JobsOptions } from "../types.ts";
import { DatabaseCluster, TINY } from "./_database_cluster.ts";
import { testRule } from "./_faults.ts";

const HOUR = 3_600_000;
const BACKLOG = 2_000;
/** The sizes for applications, scaled down to workers with a `concurrency` of 1 instead of 24. */
const SCALED: Sizes = {
  ...TINY,
  page: 42,
  window: 87_000,
  ahead: 262_000,
  spare: 175_000,
};

/** A method of a queue, for a caller that checks nothing. */
class Careless extends KeyedObject {
  addBatches(_batches: object[][]): void {}
}

/** A server with tiny sizes, and a client. */
interface Scene {
  readonly cluster: DatabaseCluster;
  readonly queue: Jobs<string, string>;
  wait<T>(promise: Promise<T>): Promise<T>;
  /** Sets the time of day back by some ms. */
  setBack(ms: number): void;
  /** Adds jobs whose ids are a prefix and a number. */
  add(prefix: string, count: number, options?: AddOptions): Promise<unknown>;
}

type Start = (options?: JobsOptions, sizes?: Sizes) => Promise<Scene>;

async function start(
  create: typeof jobsWith,
  options: JobsOptions = {},
  sizes = TINY,
): Promise<Scene> {
  let zero = Date.UTC(2030, 0, 1);
  const cluster: DatabaseCluster = new DatabaseCluster(
    { jobsWith: create, sizes },
    options,
    { wallClock: () => zero + cluster.clock.now() },
  );
  await cluster.startServer();
  const queue = await cluster.startClient();
  const wait = <T>(promise: Promise<T>): Promise<T> =>
    cluster.clock.settle(promise);
  const add: Scene["add"] = async (prefix, length, options) => {
    await wait(
      queue.addMany(
        Array.from(
          { length },
          (_, n) => ({ ...options, id: prefix + n, data: "" }),
        ),
      ),
    );
    await cluster.clock.pass(1_000);
  };
  return { cluster, queue, wait, add, setBack: (ms) => zero -= ms };
}

/** Resolves to the virtual time that a call takes, in ms. A statement takes 2. */
async function timeOf(
  { cluster: { clock }, wait }: Scene,
  call: Promise<unknown>,
): Promise<number> {
  const start = clock.now();
  await wait(call);
  return clock.now() - start;
}

/** Adds cold jobs, and resolves just after all have become due. */
async function addDue({ cluster, add }: Scene): Promise<void> {
  const due = cluster.clock.now() + 10_000;
  await add("due", 300, { delay: 10_000 });
  await cluster.failOver();
  await cluster.clock.pass(due + 50 - cluster.clock.now());
}

/** Starts a queue whose keys have each run a job, and have another that waits for their rate. */
async function startLimited(
  start: Start,
  keys: number,
  window: number,
  data = "",
): Promise<Scene> {
  const scene = await start({ ratePerKey: { limit: 1, window } });
  const { queue, cluster, wait } = scene;
  const inputs = Array.from(
    { length: 2 * keys },
    (_, n) => ({ data, key: `k${n % keys}` }),
  );
  await wait(queue.addMany(inputs));
  queue.work(() => "");
  await cluster.clock.pass(10_000);
  assertEquals((await wait(queue.counts())).done, keys);
  return scene;
}

/** Lets 20 jobs lose two workers, and checks that the third worker still fills its slots. */
async function passSuspects(start: Start): Promise<void> {
  const { cluster, add, queue, wait } = await start({ lease: 3_000 });
  await add("a", 200);
  for (let crashes = 0; crashes <= 2; crashes++) {
    // The jobs of the last worker are free before the next one starts.
    if (crashes > 0) await cluster.failOver();
    await cluster.clock.pass(10_000);
    const worker = cluster.servers[0]?.queue.work(() => new Promise(() => {}), {
      concurrency: 20,
    });
    await cluster.clock.passUntil(() => worker?.running === 20, 2_000);
    await cluster.clock.pass(500);
  }
  assertEquals((await wait(queue.get("a19")))?.state, "waiting");
}

/** Checks that all jobs finish within some ms. No call wakes the queue meanwhile. */
async function assertDone(
  { cluster, queue, wait }: Scene,
  within: number,
): Promise<void> {
  await cluster.clock.pass(within);
  assertEquals((await wait(queue.counts())).waiting, 0);
}

/** Resolves to the longest time that a job without a key takes while many cold keys wake together, in ms. */
async function longestStall(start: Start, data: string): Promise<number> {
  const scene = await startLimited(
    (options) => start(options, { ...TINY, page: 80 }),
    200,
    20_000,
    data,
  );
  const { queue, cluster, wait } = scene;
  await cluster.failOver(undefined, 20_000);
  let longest = 0;
  do {
    const id = queue.add("", { priority: 1 });
    const time = await timeOf(scene, id.then((id) => queue.result(id)));
    longest = Math.max(longest, time);
  } while ((await wait(queue.counts())).waiting > 0);
  return longest;
}

/** Checks that workers wait for no read, and that no job is read twice. A commit takes `delay` ms longer than a read. */
function keepsPace(
  workers: number,
  delay: number,
): (start: Start) => Promise<void> {
  return async (start) => {
    const { cluster, add } = await start({}, SCALED);
    const { clock, database } = cluster;
    const queues = await Array.fromAsync(
      { length: workers },
      () => cluster.startClient(),
    );
    await add("a", BACKLOG);
    database.latency = 5;
    database.slowWrites.set(cluster.servers[0]?.node.id ?? "", delay);
    const read = cluster.recordReads();
    let done = 0;
    for (const queue of queues) {
      queue.work(() => `${++done}`, { concurrency: 1 });
    }
    const time = await clock.passUntil(() => done === BACKLOG, 5_000);
    // A worker takes 25 jobs at a time. As in a short queue, it waits for the running commit, and then for its own.
    const limit = BACKLOG / workers / 25 * 2 * (12 + delay);
    assert(time < limit, `${time} ms instead of ${limit}`);
    assertEquals(read.length, new Set(read).size);
  };
}

const RULES: Readonly<
  Record<string, readonly [(start: Start) => Promise<void>, Mutation]>
> = {
  "a long queue evicts the jobs that do not start soon": [
    async (start) => {
      const scene = await start();
      await scene.add("a", 200);
      const first = await timeOf(scene, scene.queue.get("a0"));
      assert(await timeOf(scene, scene.queue.get("a150")) > first);
    },
    {
      file: "eviction.ts",
      code: "else room -= weight;",
      fault: "",
    },
  ],
  "a job passes those of a busy key without reading them": [
    async (start) => {
      const scene = await start();
      const { queue, cluster, add } = scene;
      await add("busy", 300, { key: "busy" });
      await add("other", 1, { key: "other" });
      await cluster.failOver();
      queue.work((_, { key }) => key === "busy" ? new Promise(() => {}) : "");
      assert(await timeOf(scene, queue.result("other0")) < 100);
    },
    {
      file: "ready_queue.ts",
      code: "this.#keys.blocksAtOnce(entry)",
      fault: "false",
    },
  ],
  "ready jobs start while many others become due": [
    async (start) => {
      const scene = await start();
      const { queue, add } = scene;
      await add("ready", 20);
      await addDue(scene);

      queue.work(() => "");
      await scene.wait(queue.result("ready19"));
      assert((await scene.wait(queue.stats())).delayed > 0);
    },
    {
      file: "cache.ts",
      code: "turns.needsRead &&",
      fault: "!delays.needsRead && turns.needsRead &&",
    },
  ],
  "a job whose delay is ended does not wait for those that become due": [
    async (start) => {
      const scene = await start();
      const { queue, add, wait } = scene;
      await add("late", 1, { delay: HOUR, priority: 1 });
      await addDue(scene);
      await wait(queue.update("late0", { delay: 0 }));
      const { promise, resolve } = Promise.withResolvers<string>();
      queue.work((_, { id }) => (resolve(id), ""), { concurrency: 1 });
      assertEquals(await wait(promise), "late0");
    },
    { file: "table.ts", code: "this.#isDue(entry)", fault: "false" },
  ],
  "a queue that becomes short keeps the rates of its cold keys": [
    async (start) => {
      const { queue, cluster, add, wait } = await start({
        ratePerKey: { limit: 1, window: HOUR },
      });
      await add("far", 40, { delay: HOUR });
      const work = queue.work(() => "");
      const keys = [..."abcdefgh"];
      for (const key of keys) await add(key, 1, { key });
      await wait(Promise.resolve(work[Symbol.asyncDispose]()));
      await wait(queue.removeAll("done"));
      await cluster.failOver();
      await wait(queue.removeAll("delayed"));
      await cluster.clock.passUntil(() => !cluster.isLong);
      queue.work(() => "");
      for (const key of keys) await add(key, 1, { key });
      assertEquals((await wait(queue.counts())).waiting, keys.length);
    },
    { file: "conversion.ts", code: "name.startsWith(KEY)", fault: "false" },
  ],
  "a key wakes if it waits for an attempt that the next owner counts elsewhere":
    [
      async (start) => {
        const { queue, cluster, add, wait } = await start();
        const seen: string[] = [];
        queue.work((_, { id }) => {
          seen.push(id);
          return new Promise<string>(() => {});
        });
        await add("a", 40, { key: "a" });
        await wait(queue.add("", { id: "a0", key: "b", replace: true }));
        assertEquals(seen, ["a0"]);
        // As for an owner that does not know this row.
        assert(cluster.deleteRow("replaced/a0"));
        await cluster.failOver();
        await cluster.clock.pass(5_000);
        assertEquals(seen, ["a0", "a1"]);
      },
      { file: "keys.ts", code: "key.hasStrayAttempt = true;", fault: "" },
    ],
  "after a restore, a key whose jobs are all blocked wakes": [
    async (start) => {
      const ratePerKey = { limit: 1, window: 20_000 };
      const { queue, cluster, add, wait } = await start({ ratePerKey });
      queue.work(() => "");
      await add("a", 40, { key: "a" });
      await cluster.moveByBackup();
      const restored = await cluster.startClient();
      restored.work(() => "");
      await cluster.clock.pass(ratePerKey.window);
      assertEquals((await wait(restored.counts())).done, 2);
    },
    {
      file: "cold_rules.ts",
      code: "before?.wake ?? [0, ++lastWake]",
      fault: "null",
    },
  ],
  "calls that only read evict what they have loaded": [
    async (start) => {
      const scene = await start();
      const { queue, add, wait } = scene;
      await add("a", 200, { delay: HOUR });
      await scene.cluster.clock.pass(2_000);
      await wait(queue.get("a100"));
      const cached = await timeOf(scene, queue.get("a0"));
      for (let n = 101; n < 120; n++) await wait(queue.get(`a${n}`));
      assert(await timeOf(scene, queue.get("a100")) > cached);
    },
    { file: "cache.ts", code: "() => void this.balance()", fault: "() => {}" },
  ],
  "keys wake no faster than their lanes are read": [
    // A read of lanes ends after one of these jobs.
    async (start) => assert(await longestStall(start, "x".repeat(2_000)) < 250),
    { file: "cache.ts", code: "this.#isWaking = !keys.review();", fault: "" },
  ],
  "no more keys wake at once than one read of lanes serves": [
    async (start) => assert(await longestStall(start, "") < 35),
    {
      file: "reader.ts",
      code: "this.#context.sizes.page / FIRST_READ",
      fault: "Infinity",
    },
  ],
  "a deploy that raises ratePerKey reaches cold keys": [
    async (start) => {
      const scene = await startLimited(start, 40, HOUR);
      await scene.cluster.failOver({ ratePerKey: { limit: 2, window: HOUR } });
      await assertDone(scene, 10_000);
    },
    {
      file: "indexes.ts",
      code: "stored.keyRules !== keyRules",
      fault: "false",
    },
  ],
  "the next owner continues such a review": [
    async (start) => {
      const scene = await startLimited(start, 100, HOUR);
      await scene.cluster.failOver({ ratePerKey: { limit: 2, window: HOUR } });
      await scene.cluster.clock.pass(100);
      await scene.cluster.failOver();
      await assertDone(scene, 10_000);
    },
    {
      file: "indexes.ts",
      code: "{ ...stored ?? EMPTY, keyRules }",
      fault: "{ ...stored ?? EMPTY, keyRules, unreviewed: null }",
    },
  ],
  "a deploy that raises perKey frees the cold keys that retries have reserved":
    [
      async (start) => {
        const scene = await start({ backoff: HOUR });
        const { queue, cluster, add, wait } = scene;
        for (let n = 0; n < 20; n++) await add(`k${n}-`, 2, { key: `k${n}` });
        queue.work((_, { id }) => id.endsWith("0") ? Promise.reject("no") : "");
        await cluster.clock.pass(5_000);
        await cluster.failOver({ backoff: HOUR, perKey: 5 });
        await cluster.clock.pass(5_000);
        assertEquals((await wait(queue.counts())).done, 20);
      },
      { file: "indexes.ts", code: "[perKey, ratePerKey", fault: "[ratePerKey" },
    ],
  "after the clock is set back, the keys of a short queue wait for one window":
    [
      async (start) => {
        const scene = await startLimited(start, 2, 20_000);
        scene.setBack(HOUR);
        await assertDone(scene, 25_000);
      },
      { file: "table.ts", code: "this.keys.touchAll();", fault: "" },
    ],
  "so do cold keys": [
    async (start) => {
      const scene = await startLimited(start, 40, 20_000);
      scene.setBack(HOUR);
      await assertDone(scene, 25_000);
    },
    { file: "rate.ts", code: "if (isAhead) this.#save();", fault: "" },
  ],
  "so they do if the clock of the previous owner was ahead": [
    async (start) => {
      const scene = await startLimited(start, 40, 20_000);
      scene.setBack(HOUR);
      await scene.cluster.failOver();
      await assertDone(scene, 25_000);
    },
    { file: "table.ts", code: "this.#time = totals.time;", fault: "" },
  ],
  "so does the rate of a queue, although no call comes": [
    async (start) => {
      const scene = await start({ rate: { limit: 1, window: 20_000 } });
      scene.queue.work(() => "");
      await scene.add("a", 2);
      await scene.cluster.clock.pass(5_000);
      scene.setBack(HOUR);
      await assertDone(scene, 25_000);
    },
    { file: "clock_steps.ts", code: "now < last", fault: "false" },
  ],
  "a schedule knows its cold jobs": [
    async (start) => {
      const { queue, cluster, add, wait } = await start();
      await add("first", 40, { priority: 1 });
      await wait(
        queue.schedule("tick", "*/5 * * * * *", { data: "", overlap: "skip" }),
      );
      await cluster.clock.pass(6_000);
      await cluster.failOver();
      await cluster.clock.pass(11_000);
      assertEquals((await wait(queue.counts())).waiting, 41);
      assertEquals(
        cluster.log.of("warn").filter((line) => /onAlarm/.test(line)),
        [],
      );
    },
    { file: "schedule.ts", code: "...last ? [last] : []", fault: "" },
  ],
  "a call that throws commits the indexes of the jobs that it has added": [
    async (start) => {
      const { queue, cluster, add, wait } = await start();
      await add("a", 40);
      // No client of ours sends a job without data.
      const job = {
        id: "good",
        data: new Uint8Array(),
        priority: 0,
        key: "",
        delay: 0,
      };
      const caller = await cluster.startWith(
        true,
        (scope: Scope) =>
          scope.use("jobs", internalObject(Careless, {}, scope.name)),
      );
      await assertRejects(() =>
        wait(caller.feature.get("queue").addBatches([[job], [{ id: "bad" }]]))
      );
      const jobs = cluster.stored().rows.keys().filter((name) =>
        name.startsWith("job/")
      ).toArray();
      await cluster.failOver();
      assertEquals((await wait(queue.counts())).waiting, jobs.length);
    },
    {
      file: "cache.ts",
      code: "jobs.indexes ? jobs.flush()",
      fault: "false ? null",
    },
  ],
  "19: jobs pass more suspects than a window has": [
    passSuspects,
    { file: "cache.ts", code: "ready.passedInVain > 0", fault: "false" },
  ],
  "19: so do the jobs of a tenant": [
    (start) => passSuspects((options) => start({ ...options, fair: true })),
    { file: "cache.ts", code: "tenants.readJobs(true)", fault: "false" },
  ],
  "19: these suspects are not evicted": [
    passSuspects,
    {
      file: "eviction.ts",
      code: "entry.isSuspect && forSuspects > 0",
      fault: "false",
    },
  ],
  "20: workers do not wait for reads": [
    keepsPace(3, 0),
    { file: "cache.ts", code: "this.#lacksLead() &&", fault: "false &&" },
  ],
  "20: reads do not wait for the commits of workers": [
    keepsPace(8, 20),
    { file: "cache.ts", code: "hasChanged && !await", fault: "!await" },
  ],
  "20: jobs that were read ahead are not evicted": [
    keepsPace(3, 0),
    { file: "eviction.ts", code: "room += 1.5 * ahead", fault: "room += 0" },
  ],
  "a large offset is skipped in steps, between which other calls run": [
    async (start) => {
      const scene = await start();
      const { queue, add, wait } = scene;
      await add("a", 900);
      const page = Array.fromAsync(
        queue.list("ready", { offset: 850, limit: 2 }),
        ({ id }) => id,
      );
      await scene.cluster.clock.pass(10);
      assert(await timeOf(scene, queue.counts()) < 15);
      assertEquals(await wait(page), ["a850", "a851"]);
    },
    { file: "lists.ts", code: "offset > 0 && !isEnd", fault: "false" },
  ],
};

for (const [name, [check, fault]] of Object.entries(RULES)) {
  testRule(name, (create) => check((...args) => start(create, ...args)), fault);
}
