/** The workloads of `bench:apps` for an application of 45 features. */
import type { Child } from "../harness/child.ts";
import { median } from "../report/figures.ts";
import { startPeer } from "../peers/program.ts";
import { residentOf, wakeUpsOf } from "../harness/processes.ts";
import { pause } from "../harness/serve.ts";
import { countStatements, type Database, startDatabase } from "./database.ts";
import { singleJobs } from "./job_works.ts";
import { cpuTimes } from "./measure.ts";
import { askAll, timed } from "./servers.ts";
import { argsOfStorage, flagsOf, PREVIOUS } from "./setups.ts";
import type { Work } from "./work.ts";

/** The name under which the servers offer all their queues as one. */
const QUEUE = "application";
const TITLE = "job over 20 queues, 64 callers";
/** Time in which servers spread their partitions after a start, in ms. */
const SPREAD = 8_000;
/** Time between the exit of a server and the start of the next one, in ms. */
const STEP = 1_000;

/** Returns a workload in which the servers do nothing. With `hasWorked`, each has just used each feature. */
function idle(name: string, title: string, hasWorked: boolean): Work {
  return {
    name,
    title,
    figure: "CPU",
    groups: ["application"],
    warmUp: 1,
    pace: 6,
    settles: true,
    isQuiet: true,
    async prepare({ servers }, stack, setup) {
      await singleJobs(servers, stack, QUEUE);
      if (hasWorked && setup.startsWith("devts")) {
        await askAll(servers, "touch");
        // These jobs do not count for the next workload.
        await askAll(servers, "processed");
      }
      const total = (): number =>
        servers.reduce((sum, { pid }) => sum + wakeUpsOf(pid), 0);
      const rates: number[] = [];
      return async (count) => {
        const before = total();
        await pause(1_000 * count);
        rates.push((total() - before) / count);
        // The first rate is that of the warm-up.
        return {
          note: `${median(rates.slice(1)).toFixed(0)} wake-ups a second`,
        };
      };
    },
  };
}

/** Its idle cost, its jobs, its first start and its deploy. */
export const APPLICATION_WORKS: readonly Work[] = [
  idle("idle-early", "idle second, 30 s after work", true),
  idle("idle", "idle second, 80 s after work", false),
  {
    name: "app-jobs-early",
    title: "job over 20 queues, short warm-up",
    figure: "CPU",
    groups: ["application"],
    warmUp: 12_000,
    prepare: ({ servers }, stack) => singleJobs(servers, stack, QUEUE),
  },
  {
    name: "app-jobs",
    title: TITLE,
    figure: "CPU",
    groups: ["application"],
    // Each of the three processes optimizes its code, on the cores that they share.
    warmUp: 36_000,
    warmUpTime: 30_000,
    prepare: ({ servers }, stack) => singleJobs(servers, stack, QUEUE),
  },
  {
    name: "app-statements",
    title: TITLE,
    figure: "statements",
    groups: ["application"],
    warmUp: 3_000,
    size: 3_000,
    maxTurns: 1,
    async prepare({ servers, postgres }, stack) {
      if (!postgres) throw new TypeError("Only PostgreSQL counts statements");
      const run = await singleJobs(servers, stack, QUEUE);
      const total = await countStatements(postgres, stack);
      return async (count) => {
        const before = await total();
        await run(count);
        const statements = (await total() - before) / count;
        return { statements, note: `${statements.toFixed(2)} a job` };
      };
    },
  },
  {
    name: "app-start",
    title: "first start",
    figure: "statements",
    groups: ["application"],
    warmUp: 0,
    size: 1,
    maxTurns: 1,
    prepare: () =>
      Promise.resolve(async () => {
        await using stack = new AsyncDisposableStack();
        const database = await startDatabase(stack);
        const total = await countStatements(database, stack);
        const before = await total();
        const { time } = await timed(() => startServers(stack, database, 3));
        const ready = await total() - before;
        await pause(SPREAD);
        const statements = await total() - before;
        return {
          statements,
          note: `${statements}: ${ready} until all are ready after ${
            (time / 1_000).toFixed(1)
          } s, the others in the next ${SPREAD / 1_000} s`,
        };
      }),
  },
  {
    name: "app-start-cpu",
    title: "first start",
    figure: "CPU",
    groups: ["application"],
    warmUp: 0,
    size: 1,
    async prepare(_running, _stack, setup) {
      const flags = await flagsOf(setup === "devts" ? undefined : PREVIOUS);
      const sizes: number[] = [];
      return async () => {
        await using stack = new AsyncDisposableStack();
        const database = await startDatabase(stack);
        const servers = await startServers(stack, database, 3, flags);
        await pause(SPREAD);
        sizes.push(...servers.map(({ pid }) => residentOf(pid)));
        return {
          cpu: cpuTimes({ servers, databases: [database.pid] }),
          note: `${median(sizes).toFixed(0)} MiB a server`,
        };
      };
    },
  },
  {
    name: "app-deploy",
    title: "longest call in a rolling deploy",
    figure: "latency",
    groups: ["application"],
    warmUp: 0,
    size: 1,
    async prepare(_, stack) {
      const database = await startDatabase(stack);
      const servers = await startServers(stack, database, 3);
      await askAll(servers, "touch");
      await pause(SPREAD);
      return async () => {
        await askAll(servers, "load");
        const answers = [];
        for (const old of servers.splice(0)) {
          await pause(STEP);
          const fresh = await startServers(stack, database, 1);
          servers.push(...fresh);
          await askAll(fresh, "load");
          // A load balancer lets its calls finish first.
          answers.push(await old.ask("unload"));
          old.signal("SIGTERM");
          await old.exited;
        }
        await pause(STEP);
        answers.push(...await askAll(servers, "unload"));
        await Promise.all(
          answers.map((answer, i) =>
            servers[i % servers.length]?.ask("check", {
              ids: answer.text("ids"),
            })
          ),
        );
        return {
          latency: Math.max(...answers.map((one) => one.number("longest"))),
        };
      };
    },
  },
];

/** Starts servers with all features and their workers at the same time. They are killed with the stack. */
function startServers(
  stack: AsyncDisposableStack,
  { url }: Database,
  length: number,
  flags: readonly string[] = [],
): Promise<Child[]> {
  return Promise.all(Array.from({ length }, async () => {
    const server = stack.use(startPeer("apps_devts.ts", ...flags));
    await server.ask("open", { ...argsOfStorage(url), features: "many" });
    return server;
  }));
}
