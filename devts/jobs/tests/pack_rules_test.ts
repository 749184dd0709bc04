/** The rules of packs that the simulation cannot see, as it makes one call at a time. Each check finds a planted fault. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import type { Scope } from "@devts/node";
import { KeyedObject, type Remote } from "@devts/node/objects";
import { internalObject } from "@devts/node/objects/factories/internal";
import type { Mutation } from "../../../tests/harness/_mutant.ts";
import { jobsWith } from "../jobs.ts";
import { tasksIn } from "../groups.ts";
import type { Group, NewJob, Task } from "../messages.ts";
import { Packs } from "../owner/packs/packs.ts";
import { SIZES, type Sizes } from "../owner/sizes.ts";
import { JOB, PACK } from "../rows.ts";
import type { JobFilter, Jobs } from "../types.ts";
import { DatabaseCluster, TINY } from "./_database_cluster.ts";
import { testRule } from "./_faults.ts";

const LONG: Sizes = {
  ...TINY,
  page: 20,
  window: 20_000,
  pack: { least: 3, most: 20 },
};
const WORKER = JSON.stringify(["node", "process", 1]);

/** Methods of a queue, for a caller that checks nothing. */
class Careless extends KeyedObject {
  addBatches(_batches: (NewJob[] | null)[]): void {}
  exchange(
    _worker: string,
    _outcomes: object[],
    _demand: object,
    _results: [],
  ): Group<Task>[] {
    return [];
  }
}

/** A server, and a client that has added jobs. The data of each is its position. */
interface Scene {
  readonly cluster: DatabaseCluster;
  readonly queue: Jobs<string, string>;
  readonly ids: readonly string[];
  wait<T>(promise: Promise<T>): Promise<T>;
  /** Returns the number of stored rows with a prefix. */
  rows(prefix: string): number;
  careless(): Promise<{ owner: Remote<Careless> }>;
}

type Start = (length: number, sizes?: Sizes) => Promise<Scene>;

async function start(
  create: typeof jobsWith,
  length: number,
  sizes = LONG,
): Promise<Scene> {
  const cluster = new DatabaseCluster(
    { jobsWith: create, sizes },
    {},
    { wallClock: () => Date.UTC(2030, 0, 1) },
  );
  const wait = <T>(promise: Promise<T>): Promise<T> =>
    cluster.clock.settle(promise);
  await cluster.startServer();
  const queue = await cluster.startClient();
  const ids = await wait(
    queue.addMany(Array.from({ length }, (_, n) => ({ data: `${n}` }))),
  );
  await cluster.clock.pass(500);
  return {
    cluster,
    queue,
    ids,
    wait,
    rows: (prefix) =>
      [...cluster.stored().rows.keys()].filter((name) =>
        name.startsWith(prefix)
      ).length,
    async careless() {
      const { feature } = await cluster.startWith(
        true,
        (scope: Scope) =>
          scope.use("jobs", internalObject(Careless, {}, scope.name)),
      );
      return { owner: feature.get("queue") };
    },
  };
}

/** Returns new jobs whose ids have the first half of another. */
function jobsLike(id: string): NewJob[] {
  return Array.from({ length: 20 }, () => ({
    id: id.slice(0, 18) + crypto.randomUUID().slice(18),
    data: new Uint8Array(),
    priority: 0,
    key: "",
    delay: 0,
    isFresh: true,
  }));
}

async function assertListed(
  { queue, wait }: Scene,
  filter: JobFilter,
  ids: readonly string[],
): Promise<void> {
  for (const newestFirst of [false, true]) {
    for (const offset of [0, 7, 213]) {
      const jobs = queue.list(filter, { newestFirst, offset, limit: 1_000 });
      assertEquals(
        await wait(Array.fromAsync(jobs, ({ id }) => id)),
        (newestFirst ? ids.toReversed() : ids).slice(offset),
      );
    }
  }
}

/** Checks a backlog whose owner fails while a worker drains it. */
async function drain(start: Start): Promise<void> {
  const scene = await start(300);
  const { cluster, queue, ids, wait, rows } = scene;
  assertEquals([rows(JOB), rows(PACK), rows("x/")], [0, 15, 15]);
  await assertListed(scene, "ready", ids);
  const started: string[] = [];
  queue.work((data, { id }) => (started.push(id), `${data}!`), {
    concurrency: 20,
  });
  await cluster.clock.passUntil(() => started.length > 100);
  await cluster.failOver();
  await wait(queue.result(ids.at(-1) ?? ""));
  assertEquals(started, ids);
  assert(rows(JOB) < 100);
  await cluster.failOver();
  await assertListed(scene, "done", ids);
  assertEquals(
    await wait(Promise.all(ids.map((id) => queue.result(id)))),
    ids.map((_, n) => `${n}!`),
  );
}

const RULES: Readonly<
  Record<string, readonly [(start: Start) => Promise<void>, Mutation]>
> = {
  "a list continues backwards within a run": [drain, {
    file: "run_rows.ts",
    code: "!isReversed || !after",
    fault: "true",
  }],
  "a new pack does not replace a cold one": [
    async (start) => {
      const scene = await start(200);
      const more = jobsLike(scene.ids[190] ?? "");
      await scene.wait((await scene.careless()).owner.addBatches([more]));
      await assertListed(scene, "ready", [
        ...scene.ids,
        ...more.map(({ id }) => id),
      ]);
    },
    { file: "packs.ts", code: " || this.#all.has(name)", fault: "" },
  ],
  "a method that throws commits its packs": [
    async (start) => {
      const { cluster, queue, wait, careless } = await start(0, SIZES);
      const { owner } = await careless();
      await assertRejects(() =>
        wait(owner.addBatches([jobsLike("00000000-0000-7f00"), null]))
      );
      assertEquals((await wait(queue.counts())).waiting, 20);
      await cluster.failOver();
      assertEquals((await wait(queue.counts())).waiting, 20);
    },
    { file: "cache.ts", code: "jobs.packs.flush()", fault: "null" },
  ],
  "a pack whose jobs change one by one is dissolved": [
    async (start) => {
      const { queue, ids, wait, rows } = await start(100, SIZES);
      for (const id of ids.slice(0, 4)) await wait(queue.cancel(id));
      assertEquals([rows(PACK), rows(JOB)], [0, 100]);
    },
    { file: "packs.ts", code: "pack.smallWrites++", fault: "" },
  ],
  "a new owner knows the packed jobs that run": [
    async (start) => {
      const { cluster, queue, wait, careless } = await start(200);
      const { owner } = await careless();
      await wait(owner.exchange(WORKER, [], { capacity: 2 }, []));
      await cluster.failOver();
      assertEquals((await wait(queue.counts())).running, 2);
    },
    { file: "cold_rules.ts", code: "packOf(id) ?? []", fault: "[]" },
  ],
  "a run never grows": [
    async (start) => {
      const { wait, rows, careless } = await start(200);
      const { owner } = await careless();
      const tasks = await wait(owner.exchange(WORKER, [], { capacity: 2 }, []));
      for (const { id, added, data } of tasksIn(tasks)) {
        await wait(
          owner.exchange(
            WORKER,
            [{ id, added, result: data }],
            { capacity: 0 },
            [],
          ),
        );
      }
      assertEquals([rows(JOB), rows("x/done/")], [0, 2]);
    },
    { file: "packs.ts", code: "this.#done = null;", fault: "" },
  ],
  "no job is skipped if its pack is dissolved during a read": [
    async (start) => {
      for (let delay = 0; delay < 12; delay++) {
        const { cluster, queue, ids, wait } = await start(80);
        const started: string[] = [];
        const removed = ids.slice(20, 60).filter((_, n) => n % 4 === 0);
        queue.work((_, { id }) => (started.push(id), ""), { concurrency: 20 });
        await cluster.clock.pass(delay);
        await wait(Promise.all(removed.map((id) => queue.remove(id))));
        await cluster.clock.pass(200);
        const isKept = (id: string): boolean => !removed.includes(id);
        assertEquals(started.filter(isKept), ids.filter(isKept));
      }
    },
    { file: "table.ts", code: "entries.length === run.length", fault: "true" },
  ],
  "a backup has the changes of packed jobs behind its scan": [
    async (start) => {
      const { cluster, ids, wait, rows } = await start(600, {
        ...LONG,
        spare: 1e7,
      });
      // The calls of the owner wait for no read, so some fall between the scan and its end.
      const queue = cluster.servers[0]?.queue;
      assert(queue);
      const firsts = ids.filter((_, n) => n % 7 === 0);
      const churn = async (): Promise<void> => {
        for (const id of firsts) {
          // The server crashes after the backup.
          queue.remove(id).then(() => queue.add(id, { delay: 1e9 })).catch(
            () => {},
          );
          await new Promise<void>((resolve) => cluster.clock.after(1, resolve));
        }
      };
      churn();
      await cluster.moveByBackup();
      assertEquals(rows(PACK), 0);
      const restored = await cluster.startClient();
      const removed = await wait(
        Array.fromAsync(restored.list("delayed"), ({ data }) => data),
      );
      assert(removed.length > 0 && removed.length < firsts.length);
      const left = await wait(
        Array.fromAsync(
          restored.list("ready", { limit: ids.length }),
          ({ id }) => id,
        ),
      );
      const gone = firsts.slice(
        0,
        Math.max(removed.length, ids.length - left.length),
      );
      assertEquals(left, ids.filter((id) => !gone.includes(id)));
    },
    { file: "table.ts", code: "this.packs.dissolve(entry.pack);", fault: "" },
  ],
};

for (const [name, [check, fault]] of Object.entries(RULES)) {
  testRule(name, (create) => check((...args) => start(create, ...args)), fault);
}

Deno.test("plain jobs get no pack if other jobs divide them into too many runs", async () => {
  const { queue, wait, rows } = await start(jobsWith, 0, SIZES);
  const addRuns = (count: number): Promise<string[]> =>
    wait(queue.addMany(Array.from(
      { length: 5 * count },
      (_, n) => ({ data: "", priority: Number(n % 5 === 0) }),
    )));
  const { dissolve } = Packs.prototype;
  let dissolved = 0;
  Packs.prototype.dissolve = function (pack) {
    dissolved++;
    dissolve.call(this, pack);
  };
  try {
    await addRuns(8);
    await addRuns(9);
  } finally {
    Packs.prototype.dissolve = dissolve;
  }
  assertEquals([rows(PACK), rows(JOB), dissolved], [1, 8 + 45, 0]);
});
