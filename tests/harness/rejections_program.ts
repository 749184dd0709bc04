// deno-lint-ignore-file no-console -- its test reads the output

/**
 * Executes runs that leave rejections unhandled, and prints their ends. The argument `listener` adds a listener of the
 * application, and `foreign` a rejection that belongs to no run.
 */
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { createNode } from "@devts/devts";
import { memoryStorage } from "@devts/devts/storage";
import { PermanentError, type Step, workflow } from "@devts/devts/workflows";

if (process.argv.includes("listener")) {
  process.on("unhandledRejection", (error) => console.log(`heard ${error}`));
}
const asked = Promise.withResolvers<void>();
const FLOWS: Readonly<Record<string, (step: Step) => Promise<void>>> = {
  async cancel(step) {
    const reminder = step.sleep("remind", 3_600_000).then(() => {});
    await step.waitFor("never");
    await reminder;
  },
  async branch(step) {
    const parts = [0, 1].map(async (n) => {
      await step.do("part", () => {});
      if (n > 0) throw new PermanentError("the second part");
      await step.sleep("rest", 20);
    });
    for (const part of parts) await part;
  },
  async chain(step) {
    const fail = (): Promise<void> => Promise.reject(new PermanentError("no"));
    step.do("forgotten", fail).then(() => {});
    step.do("forgotten", fail).finally(() => {});
    Promise.race([step.do("forgotten", fail)]);
    await step.sleep("rest", 200);
  },
  async stray(step) {
    const started = Promise.withResolvers<void>();
    started.promise.then(() => (asked.resolve(), step.do("late", () => {})));
    await step.do("work", async () => {
      started.resolve();
      await asked.promise.then(() => sleep(20));
    });
  },
  async foreign(step) {
    await step.do("work", () => void Promise.reject(new Error("of no run")));
  },
};

const node = createNode({
  cluster: "test",
  storage: memoryStorage(),
  logLevel: "none",
});
const flow = node.use(
  "flow",
  workflow((step, id: string) => FLOWS[id]?.(step)),
);
await node.start();
for (const id of Object.keys(FLOWS)) {
  if (id === "foreign" && !process.argv.includes(id)) continue;
  await flow.start(id, { id });
  if (id === "cancel") await flow.cancel(id);
  await flow.result(id).catch(() => {});
  console.log(id, (await flow.get(id))?.state);
}
await node.close();
console.log("listeners", process.listenerCount("unhandledRejection"));
