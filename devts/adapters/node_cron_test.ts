/** The package `node-cron` on two nodes. */
import { EventEmitter } from "node:events";
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import cron, { type TaskContext } from "node-cron";
import { createNode, type Logger } from "@devts/devts";
import {
  type CronTask,
  devtsCoordinator,
} from "@devts/devts/adapters/node-cron";
import { coordination, memoryRegisters } from "@devts/node/coordination";
import { eventually } from "../../node/tests/_support.ts";

const silent: Logger = { debug() {}, info() {}, warn() {}, error() {} };

/** Schedules a job for each second on two nodes. */
function schedule(job: (id: string, context: TaskContext) => unknown) {
  const registers = memoryRegisters();
  return ["a", "b"].map((id) => {
    const node = createNode({ cluster: "test", id, logger: silent });
    const one = node.use("one", coordination({ registers }));
    const coordinator = devtsCoordinator(one);
    const asked = Promise.withResolvers<void>();
    const task = cron.schedule("* * * * * *", (context) => job(id, context), {
      name: "report: daily",
      distributed: true,
      logger: silent,
      runCoordinator: {
        ...coordinator,
        shouldRun: (key, lease) => {
          asked.resolve();
          return coordinator.shouldRun(key, lease);
        },
      },
    });
    return { id, node, task, asked: asked.promise };
  });
}

Deno.test("each job of node-cron runs on one node", async () => {
  const times: number[] = [];
  const enough = Promise.withResolvers<void>();
  const nodes = schedule((_, { date }) => {
    times.push(date.getTime());
    if (times.length === 3) enough.resolve();
    if (times.length === 2) throw new Error("a job that fails has run, too");
  });
  await enough.promise;
  assertEquals(new Set(times).size, 3);
  for (const { node, task } of nodes) {
    await task.destroy();
    await node.close();
  }
});

Deno.test("a job of node-cron runs again if its node fails", async () => {
  const runs: { id: string; time: number }[] = [];
  const changed = [1, 2].map(() => Promise.withResolvers<void>());
  const nodes = schedule(async (id, { date }) => {
    runs.push({ id, time: date.getTime() });
    changed[runs.length - 1]?.resolve();
    if (runs.length === 1) await new Promise(() => {});
  });
  await Promise.all([changed[0]?.promise, ...nodes.map(({ asked }) => asked)]);
  for (const { task } of nodes) await task.stop();
  await nodes.find(({ id }) => id === runs[0]?.id)?.node.close();
  await changed[1]?.promise;
  assertEquals(runs[0]?.time, runs[1]?.time);
  assertNotEquals(runs[0]?.id, runs[1]?.id);
  for (const { node, task } of nodes) {
    await task.destroy();
    await node.close();
  }
});

Deno.test("a background task for which node-cron no longer waits runs after its node has failed", async () => {
  const registers = memoryRegisters();
  const [a, b] = ["a", "b"].map((id) => {
    const node = createNode({ cluster: "test", id, logger: silent });
    return { node, one: node.use("one", coordination({ registers })) };
  });
  assert(a && b);
  const due = new Date(Math.floor(Date.now() / 1_000) * 1_000);
  const began = Promise.withResolvers<void>();
  const first = a.one.once("report", () => {
    began.resolve();
    return new Promise(() => {});
  }, { due });
  first.catch(() => {});
  await began.promise;
  const emitter = new EventEmitter();
  const executed = Promise.withResolvers<void>();
  const task: CronTask = {
    name: "report",
    execute: () => Promise.resolve(executed.resolve()),
    on: (event, callback) => void emitter.on(event, callback),
    off: (event, callback) => void emitter.off(event, callback),
  };
  const cron = { getTasks: () => new Map([["1", task]]) };
  const deciding = devtsCoordinator(b.one, cron)
    .shouldRun(`report:${due.toISOString()}`, 30_000);
  await eventually(() => emitter.listenerCount("execution:skipped") > 0);
  emitter.emit("execution:skipped", { date: due, reason: "coordinator-error" });
  await a.node.close();
  await executed.promise;
  await deciding;
  assertEquals(await b.one.once("report", () => {}, { due }), false);
  assertEquals(emitter.listenerCount("execution:skipped"), 0);
  await b.node.close();
});
