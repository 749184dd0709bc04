/** The workloads of `bench:apps` with a queue. */
import { sql } from "../../tests/harness/_postgres.ts";
import { pause } from "../serve.ts";
import {
  askAll,
  call,
  latency,
  oneByOne,
  type Servers,
  timed,
} from "./servers.ts";
import { DURABLE, type Work } from "./work.ts";

/** Number of jobs that each server processes at a time. */
const CONCURRENCY = 24;
/** Time for all jobs of a turn, in ms. */
const PATIENCE = 120_000;
/** Size of a backlog with which a queue of devts stays short for a warm-up and four turns. */
const SHORT = 18_000;
/** Size of a backlog beyond all that a short queue holds. */
const LONG = 110_000;

/** Servers with 1,000 counters and a worker, and nothing to do. An operation is a second. */
export const IDLE: Work = {
  name: "idle",
  title: "idle second",
  figure: "CPU",
  groups: ["postgres"],
  warmUp: 4,
  pace: 4,
  settles: true,
  isQuiet: true,
  async prepare({ servers }, stack) {
    await choose(servers, "jobs");
    await work(servers, stack);
    await call(servers, "counters", servers.length);
    await servers[0]?.ask("fill");
    return (count) => pause(1_000 * count).then(() => ({}));
  },
};

/** Single jobs, and backlogs. */
export const JOB_WORKS: readonly Work[] = [
  {
    name: "jobs",
    title: "job, added singly and run",
    figure: "CPU",
    groups: DURABLE,
    warmUp: 12_000,
    async prepare({ servers }, stack) {
      await choose(servers, "jobs");
      await work(servers, stack);
      return (count) =>
        timed(async () => {
          await call(servers, "jobs", count);
          await processed(servers, count);
        });
    },
  },
  {
    name: "start",
    title: "job in an idle queue",
    figure: "latency",
    groups: [...DURABLE, "distant"],
    warmUp: 36,
    pace: 30,
    async prepare({ servers }, stack) {
      await choose(servers, "start");
      await work(servers, stack);
      return async (count) => {
        await oneByOne(servers, { feature: "jobs", interval: 30 }, count);
        await processed(servers, count);
        return await latency(servers);
      };
    },
  },
  {
    ...backlog("backlog", "backlog of empty jobs", SHORT),
    groups: ["postgres", "distant"],
  },
  backlog("backlog-keep0", "backlog of empty jobs, keep 0", SHORT),
  {
    ...backlog("backlog-10ms", "backlog of 10 ms jobs", 9_000, 10),
    groups: ["postgres", "distant"],
  },
  {
    ...backlog("long-queue", "backlog of 110,000 empty jobs", LONG),
    warmUp: 0,
    maxTurns: 1,
  },
];

/** Returns a workload that drains `size` jobs of `duration` ms each, in a queue of its own. */
function backlog(
  name: string,
  title: string,
  size: number,
  duration = 0,
): Work {
  return {
    name,
    title,
    figure: "rate",
    groups: ["postgres"],
    warmUp: size,
    pace: size,
    maxCount: size,
    async prepare({ servers, postgres }) {
      await choose(servers, name);
      return async (count) => {
        await servers[0]?.ask("backlog", { count });
        // With the statistics of an empty table, a plan may read the whole backlog for each batch.
        if (postgres) await sql(postgres.url, "analyze");
        await using workers = new AsyncDisposableStack();
        await work(servers, workers, duration);
        await processed(servers, count);
        const times = (await askAll(servers, "busy")).map((answer) =>
          answer.number("time")
        );
        return { time: Math.max(...times) };
      };
    },
  };
}

/** Opens the queue of the next commands. */
async function choose(servers: Servers, name: string): Promise<void> {
  // The first creates the schema of an alternative. devts waits for a majority of its voters.
  const first = servers[0]?.ask("queue", { name });
  await Promise.race([first, pause(1_000)]);
  await Promise.all([first, askAll(servers.slice(1), "queue", { name })]);
}

/** Starts a worker on each server. They stop with the stack. */
async function work(
  servers: Servers,
  stack: AsyncDisposableStack,
  duration = 0,
): Promise<void> {
  await askAll(servers, "work", { concurrency: CONCURRENCY, duration });
  stack.defer(async () => void await askAll(servers, "stop"));
}

/** Resolves once this number of jobs has run, and their completion is committed. */
async function processed(servers: Servers, count: number): Promise<void> {
  let done = 0;
  for (
    const end = performance.now() + PATIENCE;
    done < count && performance.now() < end;
  ) {
    await pause(10);
    for (const answer of await askAll(servers, "processed")) {
      done += answer.number("count");
    }
  }
  if (done !== count) throw new Error(`${done} jobs ran instead of ${count}`);
  await servers[0]?.ask("empty");
}
