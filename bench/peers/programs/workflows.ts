/**
 * A server of `bench/apps/workflows.ts` and `bench:apps`, with the built package of devts or with DBOS. Its arguments
 * are the system, the URL of the database, and the secret.
 *
 * @module
 */
import { appendFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import {
  answer,
  collectGarbage,
  type Command,
  now,
  pause,
  quiet,
} from "../../harness/serve.ts";
import { load } from "./built.ts";

/** Number of steps of a short run. */
const STEPS = 10;

/** The workflows that both systems have. Each resolves to the number of its steps. */
interface System {
  short(): Promise<number>;
  wide(steps: number): Promise<number>;
  /** Awaits ten children with one step each: all at once, or one after the other. */
  family(isParallel: boolean): Promise<number>;
  readonly commands?: Readonly<Record<string, Command>>;
}

const [system = "", url = "", secret = ""] = process.argv.slice(2);

/** Calls ten children, and resolves to the sum of their results. */
async function callTen(
  isParallel: boolean,
  call: (n: number) => Promise<number>,
): Promise<number> {
  const started = isParallel &&
    Array.from({ length: STEPS }, (_, n) => call(n));
  let sum = 0;
  for (let n = 0; n < STEPS; n++) {
    sum += await (started && started[n] || call(n));
  }
  return sum;
}

async function devts(): Promise<System> {
  const { createNode, exitOnSignal } = await load<
    typeof import("@devts/devts")
  >("mod");
  const { postgres } = await load<
    typeof import("@devts/devts/storage/postgres")
  >("storage/postgres");
  const { define, mount } = await load<typeof import("@devts/devts/define")>(
    "define",
  );
  const node = createNode({
    cluster: "bench",
    secret,
    logger: quiet,
    storage: postgres(url),
  });
  const short = define.workflow("short", async (step) => {
    let n = 0;
    while (n < STEPS) n = await step.do(`step ${n}`, () => n + 1);
    return n;
  });
  const wide = define.workflow("wide", async (step, length: number) => {
    const all = Array.from({ length }, (_, n) => step.do(`part ${n}`, () => n));
    return (await Promise.all(all)).length;
  }, { concurrency: 100 });
  const child = define.workflow("child", (step) => step.do("one", () => 1));
  const family = define.workflow(
    "family",
    (step, isParallel: boolean) =>
      callTen(isParallel, (n) => step.call(`child ${n}`, child)),
  );
  const ones = define.jobs("ones", (_: null) => 1);
  const fanOut = define.workflow("fan-out", async (step, length: number) => {
    const all = Array.from({ length }, () => step.call("job", ones, null));
    return (await Promise.all(all)).reduce((a, b) => a + b);
  });
  // With a file, it notes when its step begins, and that never ends.
  const long = define.workflow("long", async (step, file: string | null) => {
    await step.do("first", () => {
      if (file === null) return;
      appendFileSync(file, `${process.pid} ${now()}\n`);
      return new Promise(() => {});
    });
    await step.sleep("rest", 3 * 86_400_000);
  });
  const app = mount(node, { short, wide, child, family, ones, fanOut, long });
  exitOnSignal(node);
  await node.start({ listen: "tcp://127.0.0.1:0" });
  return {
    short: async () => await app.short.result(await app.short.start()),
    wide: async (steps) => await app.wide.result(await app.wide.start(steps)),
    family: async (isParallel) =>
      await app.family.result(await app.family.start(isParallel)),
    commands: {
      async jobs(args) {
        const count = args.number("count");
        const result = await app.fanOut.result(await app.fanOut.start(count));
        if (result !== count) throw new Error(`A run has returned ${result}`);
        return {};
      },
      async long(args) {
        const file = args.has("file") ? args.text("file") : null;
        await inLoops(args.number("runs"), 500, () => app.long.start(file));
        while (file === null && app.long.counters.executingRuns > 0) {
          await pause(10);
        }
        return {};
      },
      stats() {
        collectGarbage();
        const { ownedPartitions: owned, objects } = app.long.counters;
        return {
          owned,
          objects,
          heap: process.memoryUsage().heapUsed / 2 ** 20,
        };
      },
    },
  };
}

async function dbos(): Promise<System> {
  // @ts-ignore -- installed when it is first needed
  const { DBOS } = await import("@dbos-inc/dbos-sdk");
  const short = DBOS.registerWorkflow(async () => {
    let n = 0;
    while (n < STEPS) {
      n = await DBOS.runStep(() => Promise.resolve(n + 1), {
        name: `step ${n}`,
      });
    }
    return n;
  }, { name: "short" });
  const wide = DBOS.registerWorkflow(async (length: number) => {
    const all = Array.from(
      { length },
      (_, n) => DBOS.runStep(() => Promise.resolve(n), { name: `part ${n}` }),
    );
    return (await Promise.allSettled(all)).filter(({ status }) =>
      status === "fulfilled"
    ).length;
  }, { name: "wide" });
  const child = DBOS.registerWorkflow(
    () => DBOS.runStep(() => Promise.resolve(1), { name: "one" }),
    { name: "child" },
  );
  // A direct call runs the child in this process, without a queue or polling.
  const family = DBOS.registerWorkflow(
    (isParallel: boolean) => callTen(isParallel, () => child()),
    { name: "family" },
  );
  DBOS.setConfig({
    name: "bench",
    systemDatabaseUrl: url,
    runAdminServer: false,
    logLevel: "error",
  });
  await DBOS.launch();
  // DBOS refuses calls that have a `this`.
  return {
    short: () => short(),
    wide: (steps) => wide(steps),
    family: (isParallel) => family(isParallel),
  };
}

/** Calls a function `count` times, in `width` loops. */
async function inLoops(
  count: number,
  width: number,
  work: () => Promise<unknown>,
): Promise<void> {
  await Promise.all(Array.from({ length: width }, async () => {
    while (count-- > 0) await work();
  }));
}

const flows = await (system === "devts" ? devts() : dbos());
const commands: Readonly<Record<string, Command>> = {
  stats: () => ({}),
  async run(args) {
    const steps = args.number("steps");
    const times: number[] = [];
    await inLoops(args.number("runs"), args.number("width"), async () => {
      const start = now();
      const result =
        await (steps === STEPS ? flows.short() : flows.wide(steps));
      if (result !== steps) throw new Error(`A run has returned ${result}`);
      times.push(now() - start);
    });
    return { median: times.sort((a, b) => a - b)[times.length >> 1] ?? NaN };
  },
  async families(args) {
    const isParallel = args.text("order") === "parallel";
    await inLoops(args.number("count"), args.number("callers"), async () => {
      const result = await flows.family(isParallel);
      if (result !== STEPS) throw new Error(`A run has returned ${result}`);
    });
    return {};
  },
  ...flows.commands,
};
for await (const line of createInterface(process.stdin)) {
  // deno-lint-ignore no-console -- the answer
  console.log(JSON.stringify(await answer(commands, line)));
}
process.exit(0);
