/** The workloads of `bench:apps` with a queue. */
import { sql } from "../../tests/harness/_postgres.ts";
import { pause } from "../harness/serve.ts";
import {
  askAll,
  call,
  latency,
  oneByOne,
  type Servers,
  sumOf,
  timed,
} from "./servers.ts";
import { DURABLE, type Run, type Work } from "./work.ts";

/** Time for all jobs of a turn, in ms. */
const PATIENCE = 120_000;
/** Size of a backlog. A queue of devts that keeps it for 10 s turns long, as it does at once with the next size. */
const BACKLOG = 20_000;
/** Size of a backlog beyond all that 0.4.0 holds. */
const LONG = 110_000;

/** Single jobs, and backlogs. */
export const JOB_WORKS: readonly Work[] = [
  {
    name: "jobs",
    title: "job, added singly and run",
    figure: "CPU",
    groups: DURABLE,
    warmUp: 12_000,
    prepare: ({ servers }, stack) => singleJobs(servers, stack, "jobs"),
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
    ...backlog("backlog", "backlog of 20,000 empty jobs"),
    groups: ["postgres", "distant"],
  },
  backlog("backlog-keep0", "backlog of 20,000 empty jobs, keep 0"),
  {
    ...backlog("backlog-10ms", "backlog of 20,000 jobs of 10 ms", 10),
    warmUp: BACKLOG,
    maxTurns: 1,
    groups: ["postgres", "distant"],
  },
  {
    ...backlog("long-queue", "backlog of 110,000 empty jobs"),
    size: LONG,
    warmUp: 0,
    minTurns: 5,
  },
];

/** Starts the workers of a queue. Resolves to a turn that adds jobs singly, and waits until they have run. */
export async function singleJobs(
  servers: Servers,
  stack: AsyncDisposableStack,
  queue: string,
  callers?: number,
): Promise<Run> {
  await choose(servers, queue);
  await work(servers, stack);
  return (count) =>
    timed(async () => {
      await call(servers, "jobs", count, callers);
      await processed(servers, count);
    });
}

/** Returns a workload that drains jobs of `duration` ms each, in a queue of its own. */
function backlog(
  name: string,
  title: string,
  duration = 0,
): Work {
  return {
    name,
    title,
    figure: "rate",
    groups: ["postgres"],
    warmUp: 2 * BACKLOG,
    size: BACKLOG,
    async prepare({ servers, postgres }) {
      await choose(servers, name, duration);
      let turn = 0;
      return async (count) => {
        // No long backlog finds the finished jobs, or the dead rows, of the one before.
        if (count === LONG) {
          if (turn++ > 0) await choose(servers, `${name}-${turn}`, duration);
          if (postgres) await sql(postgres.url, "vacuum");
        }
        await servers[0]?.ask("backlog", { count });
        // With the statistics of an empty table, a plan may read the whole backlog for each batch.
        if (postgres) await sql(postgres.url, "analyze");
        await using workers = new AsyncDisposableStack();
        await work(servers, workers);
        await processed(servers, count);
        const times = (await askAll(servers, "busy")).map((answer) =>
          answer.number("time")
        );
        return { time: Math.max(...times) };
      };
    },
  };
}

/** Opens the queue of the next commands, whose jobs take `duration` ms. */
async function choose(
  servers: Servers,
  name: string,
  duration = 0,
): Promise<void> {
  const args = { name, duration };
  // The first creates the schema of an alternative. devts waits for a majority of its voters.
  const first = servers[0]?.ask("queue", args);
  await Promise.race([first, pause(1_000)]);
  await Promise.all([first, askAll(servers.slice(1), "queue", args)]);
}

/** Starts a worker on each server. They stop with the stack. */
async function work(
  servers: Servers,
  stack: AsyncDisposableStack,
): Promise<void> {
  await askAll(servers, "work");
  stack.defer(async () => void await askAll(servers, "stop"));
}

/** Resolves once this number of jobs has run, and their completion is committed. */
export async function processed(
  servers: Servers,
  count: number,
): Promise<void> {
  let done = 0;
  for (
    const end = performance.now() + PATIENCE;
    done < count && performance.now() < end;
  ) {
    await pause(10);
    done += await sumOf(servers, "processed");
  }
  if (done !== count) throw new Error(`${done} jobs ran instead of ${count}`);
  await servers[0]?.ask("empty");
}
