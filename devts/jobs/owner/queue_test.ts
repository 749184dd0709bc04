/** Tests the object that owns a queue with the calls of single workers. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { createNode } from "@devts/devts";
import type { Scope } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { objects, type Remote } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import {
  type HeartbeatEvents,
  Heartbeats,
} from "../../work/workers/heartbeats.ts";
import type { Task } from "../messages.ts";
import type { JobsOptions } from "../mod.ts";
import { type QueueRules, rulesOf } from "../options.ts";
import { type Queue, queueClass } from "./queue.ts";
import { SIZES } from "./sizes.ts";

const PAUSED = JSON.stringify(["paused", "run", 1]);
const OTHER = JSON.stringify(["other", "run", 1]);
const DATA = new Uint8Array([1]);
const JOB = { priority: 0, key: "", delay: 0 };

function failureOf({ id = "", added = 0, attempt = 0 }: Partial<Task> = {}) {
  return { id, added, attempt, error: "Error", hasReturned: false };
}

/** Runs a check with a queue, and a function that adds to its time, in ms. */
async function withQueue(
  options: Partial<JobsOptions & QueueRules>,
  check: (queue: Remote<Queue>, pass: (ms: number) => void) => Promise<void>,
): Promise<void> {
  await using node = createNode({ cluster: "test", logLevel: "none" });
  const storage = { registers: memoryRegisters(), storage: memoryStorage() };
  let passed = 0;
  const queues = node.use("queue", (scope: Scope<HeartbeatEvents>) => {
    const Class = queueClass({
      rules: { ...rulesOf({ ...storage, ...options }), ...options },
      maxLength: 1_000,
      wallClock: () => scope.wallClock() + passed,
      clock: scope.clock,
      now: () => scope.clock.now() + passed,
      heartbeats: new Heartbeats(scope, "own"),
      codec: scope.codec,
      warn: () => {},
      node: scope.id,
      sizes: SIZES,
      nextTurn: () => Promise.resolve(),
    });
    return scope.use("jobs", objects(Class, storage));
  });
  await check(queues.get("queue"), (ms) => void (passed += ms));
}

Deno.test("a queue takes the progress of a worker of the version before", () =>
  withQueue({}, async (queue) => {
    await queue.add("1", DATA, JOB);
    await queue.exchange(PAUSED, [], 1);
    await queue.renew(PAUSED, [["1", DATA]]);
    assertEquals((await queue.find("1", false))?.progress, DATA);
  }));

Deno.test("a paused worker keeps no job beyond the limits", async () => {
  for (const options of [{ perKey: 1 }, { concurrency: 1 }]) {
    await withQueue(options, async (queue) => {
      await queue.add("1", DATA, { ...JOB, key: "a" });
      const [task] = await queue.exchange(PAUSED, [], 1);
      await queue.add("2", DATA, { ...JOB, key: "a", priority: 1 });
      await queue.leave(PAUSED);
      assertEquals((await queue.exchange(OTHER, [], 1))[0]?.id, "2");
      const held = [["1", null, task?.added ?? 0]] as const;
      assertEquals(await queue.renew(PAUSED, held), ["1"]);
      assertEquals((await queue.counts()).running, 1);
    });
  }
});

Deno.test("a job that a paused worker has kept waits before its next run", () =>
  withQueue({ backoff: 60_000 }, async (queue, pass) => {
    await queue.add("1", DATA, JOB);
    const [task] = await queue.exchange(PAUSED, [], 1);
    await queue.leave(PAUSED);
    await queue.renew(PAUSED, [["1", null, task?.added ?? 0]]);
    await queue.exchange(PAUSED, [failureOf(task)], 0);
    assertEquals(await queue.exchange(OTHER, [], 1), []);
    pass(60_000);
    await queue.exchange(OTHER, [], 0);
    assertEquals((await queue.exchange(OTHER, [], 1)).length, 1);
  }));

Deno.test("a job reserves its key until its retry, also if a paused worker reports the error", () =>
  withQueue({ backoff: 60_000 }, async (queue, pass) => {
    const job = { ...JOB, key: "a" };
    await queue.add("1", DATA, job);
    const [first] = await queue.exchange(PAUSED, [], 1);
    await queue.add("2", DATA, { ...job, priority: 1 });
    await queue.add("3", DATA, job);
    await queue.leave(PAUSED);
    const [second] = await queue.exchange(OTHER, [], 3);
    await queue.exchange(PAUSED, [failureOf(first)], 0);
    const { id = "", added = 0 } = second ?? {};
    const done = { id, added, result: DATA };
    assertEquals(await queue.exchange(OTHER, [done], 3), []);
    pass(60_000);
    const retried = await queue.exchange(OTHER, [], 3);
    await queue.cancel("1");
    // Its worker reports that the handler has stopped.
    await queue.renew(OTHER, []);
    const last = await queue.exchange(OTHER, [], 3);
    assertEquals([id, ...[...retried, ...last].map(({ id }) => id)], [
      "2",
      "1",
      "3",
    ]);
  }));

Deno.test("of two workers with a job, the first one that returns ends it, and only the second one may fail", () =>
  withQueue({}, async (queue) => {
    await queue.add("1", DATA, JOB);
    const [task] = await queue.exchange(PAUSED, [], 1);
    await queue.leave(PAUSED);
    await queue.exchange(OTHER, [], 1);
    await queue.exchange(PAUSED, [failureOf(task)], 0);
    assertEquals((await queue.find("1", false))?.state, "running");
    const { added = 0 } = task ?? {};
    await queue.exchange(PAUSED, [{ id: "1", added, result: DATA }], 0);
    const other = { id: "1", added, result: new Uint8Array() };
    await queue.exchange(OTHER, [other], 0);
    assertEquals((await queue.find("1", false))?.job.result, DATA);
  }));

Deno.test("an error counts once, also if the worker repeats it, and of a worker that was silent", () =>
  withQueue({ backoff: 1 }, async (queue, pass) => {
    await queue.add("1", DATA, JOB);
    const [task] = await queue.exchange(PAUSED, [], 1);
    await queue.leave(PAUSED);
    for (let n = 0; n < 2; n++) {
      await queue.exchange(PAUSED, [failureOf(task)], 0);
      pass(10);
      await queue.exchange(PAUSED, [], 1);
    }
    assertEquals((await queue.find("1", false))?.job.attempts, 1);
  }));

Deno.test("a late call of a killed process takes no jobs from the next one", () =>
  withQueue({}, async (queue) => {
    const [old, next] = ["1", "2"].map((run) => JSON.stringify(["a", run, 1]));
    await queue.add("1", DATA, JOB);
    await queue.exchange(next ?? "", [], 1);
    await queue.exchange(old ?? "", [], 0);
    assertEquals((await queue.counts()).running, 1);
  }));

Deno.test("a queue deletes old jobs: after a time, above a number, and above a length", async () => {
  const rules = { keep: 1_000, keepFailed: 5_000, attempts: 1 };
  const cases = [
    [{}, 4_000, [0, 3]],
    [{}, 6_000, [0, 0]],
    [{ maxJobs: 2 }, 0, [2, 2]],
    [{ maxBytes: 2_500 }, 0, [3, 2]],
  ] as const;
  for (const [limits, time, left] of cases) {
    await withQueue({ ...rules, ...limits }, async (queue, pass) => {
      for (let n = 0; n < 6; n++) {
        await queue.add(`${n}`, new Uint8Array(800), JOB);
        const [task] = await queue.exchange(OTHER, [], 1);
        const { id = "", added = 0 } = task ?? {};
        const done = { id, added, result: new Uint8Array(2) };
        await queue.exchange(OTHER, [n % 2 ? done : failureOf(task)], 0);
      }
      pass(time);
      await queue.exchange(OTHER, [], 0);
      const { done, failed } = await queue.counts();
      assertEquals(`${[done, failed]}`, `${left}`);
      assertEquals(await queue.ended(), 6);
    });
  }
});

Deno.test("a queue refuses jobs while the data of its open ones takes too many bytes", () =>
  withQueue({ maxBytes: 1_000 }, async (queue) => {
    const add = (id: string) => queue.add(id, new Uint8Array(220), JOB);
    assertEquals([await add("1"), await add("2")], [true, true]);
    const [first, second] = await queue.exchange(OTHER, [], 2);
    assertEquals(await add("3"), false);
    await queue.exchange(OTHER, [failureOf(first)], 0);
    assertEquals(await add("3"), false, "the job waits for its next attempt");
    const { id = "", added = 0 } = second ?? {};
    await queue.exchange(OTHER, [{ id, added, result: DATA }], 0);
    assertEquals([await add("3"), await add("4")], [true, false]);
  }));

Deno.test("ids, keys and errors count towards the size of a queue", () =>
  withQueue({ maxBytes: 3_000 }, async (queue) => {
    const long = "語".repeat(199);
    const add = (n: number) =>
      queue.add(long + n, DATA, { ...JOB, key: long + n });
    assertEquals([await add(1), await add(2), await add(3)], [
      true,
      true,
      false,
    ]);
    const [task] = await queue.exchange(OTHER, [], 1);
    await queue.exchange(OTHER, [{
      ...failureOf(task),
      error: "e".repeat(1_000),
    }], 0);
    const { error = "" } = (await queue.find(long + 1, false))?.job ?? {};
    assert(error.startsWith("eee") && error.length < 100, error);
  }));

Deno.test("a queue refuses a retry or larger data above its limits, and changes nothing", () =>
  withQueue({ maxJobs: 1, maxBytes: 4_000 }, async (queue) => {
    await queue.add("1", DATA, JOB);
    await queue.cancel("1");
    await queue.add("2", DATA, JOB);
    await assertRejects(() => queue.retry("1"), Error, "the queue is full");
    const data = new Uint8Array(4_000);
    await assertRejects(
      () => queue.update("2", { data }),
      Error,
      "the queue is full",
    );
    assertEquals((await queue.find("1", false))?.state, "failed");
    assertEquals((await queue.find("2", false))?.job.data, DATA);
  }));

Deno.test("the queue enforces runTimeout for a worker of 0.3.0", () =>
  withQueue({ runTimeout: 5_000, attempts: 1 }, async (queue, pass) => {
    await queue.add("1", DATA, JOB);
    const [task] = await queue.exchange(OTHER, [], 1);
    const held = [["1", null, task?.added ?? 0]] as const;
    assertEquals(await queue.renew(OTHER, held), []);
    pass(5_000);
    assertEquals(await queue.renew(OTHER, held), ["1"]);
    assertEquals((await queue.counts()).failed, 1);
  }));

Deno.test("a worker whose pushed jobs were lost gets them again when it renews its lease", () =>
  withQueue({}, async (queue) => {
    const own = JSON.stringify(["own", "own", 1]);
    await queue.exchange(own, [], 1, { capacity: 1, turn: 0 });
    await queue.add("1", DATA, JOB);
    assertEquals((await queue.counts()).running, 1);
    await queue.renew(own, [], { capacity: 1, turn: 1 });
    assertEquals((await queue.counts()).running, 1);
    await queue.renew(own, [], { capacity: 0, turn: 2 });
    assertEquals((await queue.counts()).running, 0);
  }));
