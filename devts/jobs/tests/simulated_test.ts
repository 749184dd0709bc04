/** Queues in virtual time, with faults. The test runs a few seeds; `SEEDS=1000` runs many. */
import { assert } from "@std/assert";
import { memoryRegisters } from "@devts/node/coordination";
import { databaseStorage } from "@devts/node/internal";
import { simulateStore } from "@devts/node/testing";
import { seededRandom } from "@devts/routing/testing";
import { ARE_USUAL_SEEDS, testSeeds } from "../../../tests/harness/seeds.ts";
import { MemoryDatabase } from "../../../node/database/_memory.ts";
import type { Jobs } from "../mod.ts";
import { defineJobsWith, type JobsDefinition } from "../../define/jobs.ts";
import { define, mount } from "../../define/mod.ts";
import { jobsWith } from "../jobs.ts";
import { isLong, TINY } from "./_database_cluster.ts";

/** Runs a seed on three replicas, or on a database with a tiny cache. Resolves to true if the queue has been long. */
async function run(
  seed: number,
  isOnDatabase: boolean,
  isSlow = false,
): Promise<boolean> {
  let registers = memoryRegisters();
  /** Jobs that were added and not done. */
  const open = new Set<string>();
  const done = new Set<string>();
  /** Number of jobs that a node is adding. */
  const adding = new WeakMap<object, number>();
  let looks = 0;
  let database: MemoryDatabase | undefined;
  let wasLong = false;
  const report = await simulateStore<Jobs<string, string>>({
    nodes: 5,
    seed,
    operations: 80,
    shrinkRuns: 0,
    settle: 120_000,
  }, {
    start({ id, ids, createNode, storage, parts: { clock, random } }) {
      // A failed script, and some others, run again with new machines.
      if (id === ids[0] && clock.now() === 0) {
        registers = memoryRegisters();
        database = undefined;
        open.clear();
        done.clear();
      }
      const options = { perKey: 2, lease: 10_000, attempts: 20, perNode: 3 };
      const shared = database ??= new MemoryDatabase(clock, 2);
      if (isSlow) shared.slowsAt ??= seededRandom(seed);
      const handler = async (name: string): Promise<string> => {
        const time = 2_000 * random();
        await new Promise<void>((resolve) => clock.after(time, resolve));
        if (random() < 0.2) throw new Error("chance");
        wasLong ||= isLong(shared);
        done.add(name);
        open.delete(name);
        return name;
      };
      const queue: JobsDefinition<string, string> = isOnDatabase
        ? defineJobsWith(
          { jobsWith, sizes: { ...TINY, longOpen: 3, crowd: 1 } },
          "queue",
          handler,
          {
            ...options,
            ratePerKey: { limit: 2, window: 3_000 },
            storage: databaseStorage(
              "test",
              (context) => shared.connect(context),
            ),
          },
        )
        : define.jobs("queue", handler, {
          ...options,
          registers,
          storage,
          copies: 3,
        });
      return mount(createNode(), { queue }).queue;
    },
    async write(queue, key, name) {
      adding.set(queue, (adding.get(queue) ?? 0) + 1);
      try {
        await queue.add(name, { id: name, key });
      } finally {
        adding.set(queue, (adding.get(queue) ?? 0) - 1);
      }
      if (!done.has(name)) open.add(name);
    },
    read: () => undefined,
    // All nodes have the same once no job is left.
    hash: (queue) => open.size === 0 && !adding.get(queue) ? "" : `${++looks}`,
    check: () => assert(open.size === 0),
  });
  assert(report.failure === null, `${report}`);
  assert(report.acknowledged > 0);
  return wasLong;
}

testSeeds(
  "jobs() does all jobs that were added, whatever fails",
  2,
  async (seed) => {
    await run(seed, false);
  },
);

testSeeds("so does a long queue with a tiny cache", 3, async (seed) => {
  const wasLong = await run(seed, true);
  if (ARE_USUAL_SEEDS) assert(wasLong, "the queue stays short");
});

testSeeds("so does a queue whose commits are slow", 2, async (seed) => {
  await run(seed, true, true);
});
