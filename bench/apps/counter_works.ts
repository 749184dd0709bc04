/** The workloads of `bench:apps` that read and write counters. */
import { pause } from "../harness/serve.ts";
import { countStatements } from "./database.ts";
import {
  call,
  checkWrites,
  latency,
  oneByOne,
  type Servers,
  timed,
} from "./servers.ts";
import { DURABLE, type Work } from "./work.ts";

/** Time between two calls at 20 a second, in ms. */
const INTERVAL = 50;
/** Time in which a cluster calms down after its last call, and for which its idle statements are counted, in ms. */
const CALM = 3_000;
const IDLE = 5_000;

/** Servers that have little to do. */
export const QUIET: Work = {
  name: "quiet",
  title: "one write a second",
  figure: "CPU",
  groups: DURABLE,
  warmUp: 3,
  pace: 3,
  settles: true,
  isQuiet: true,
  async prepare({ servers }) {
    await call(servers, "counters", servers.length);
    return async (count) => {
      for (let i = 0; i < count; i++) {
        const server = servers[i % servers.length];
        await Promise.all([
          server?.ask("call", { feature: "counters", count: 1, callers: 1 }),
          pause(1_000),
        ]);
      }
      return {};
    };
  },
};

/** Objects, and rate limits. */
export const COUNTER_WORKS: readonly Work[] = [
  {
    name: "write",
    title: "write, 64 callers",
    figure: "CPU",
    groups: [...DURABLE, "distant"],
    warmUp: 30_000,
    async prepare({ servers }, stack) {
      await fill(servers, stack);
      return (count) => timed(() => call(servers, "counters", count));
    },
  },
  {
    name: "latency",
    title: "write, one caller",
    figure: "latency",
    groups: [...DURABLE, "distant"],
    warmUp: 3_000,
    pace: 600,
    async prepare({ servers }, stack) {
      await fill(servers, stack);
      return async (count) => ({
        ...await timed(() =>
          oneByOne(servers, { feature: "counters", interval: 0 }, count)
        ),
        ...await latency(servers),
      });
    },
  },
  slow("slow-read", "read, 20 a second", "reads"),
  slow("slow-write", "write, 20 a second", "counters"),
  {
    name: "statements",
    title: "write, 20 a second",
    figure: "statements",
    groups: ["postgres"],
    warmUp: 0,
    pace: 100,
    maxTurns: 1,
    isQuiet: true,
    async prepare({ servers, postgres }, stack) {
      if (!postgres) throw new TypeError("Only PostgreSQL counts statements");
      await fill(servers, stack);
      const total = await countStatements(postgres, stack);
      const during = async (
        run: () => Promise<unknown>,
      ): Promise<[count: number, seconds: number]> => {
        const before = await total();
        const { time } = await timed(run);
        return [await total() - before, time / 1_000];
      };
      return async (count) => {
        await pause(CALM);
        const [idle, idleSeconds] = await during(() => pause(IDLE));
        const [all, seconds] = await during(() =>
          oneByOne(servers, { feature: "counters", interval: INTERVAL }, count)
        );
        await latency(servers);
        const statements = (all - idle * seconds / idleSeconds) / count;
        return {
          statements,
          note: `${statements.toFixed(2)} a write; ${
            (all / count).toFixed(2)
          } before subtracting ${
            (idle / idleSeconds).toFixed(1)
          } a second when idle`,
        };
      };
    },
  },
  {
    name: "new-key",
    title: "first write of a key, 64 callers",
    figure: "CPU",
    groups: ["postgres"],
    warmUp: 9_000,
    prepare: ({ servers }) =>
      Promise.resolve((count) => timed(() => call(servers, "new keys", count))),
  },
  {
    name: "limits",
    title: "check of a rate limit",
    figure: "CPU",
    groups: ["memory"],
    warmUp: 200_000,
    prepare: ({ servers }) =>
      Promise.resolve((count) => timed(() => call(servers, "limits", count))),
  },
];

/** Returns a workload that times calls at the rate of an ordinary application. */
function slow(name: string, title: string, feature: string): Work {
  return {
    name,
    title,
    figure: "latency",
    groups: ["postgres", "distant"],
    warmUp: 0,
    pace: 30,
    async prepare({ servers }, stack) {
      await fill(servers, stack);
      // At the measured rate, a warm-up would take minutes.
      await call(servers, feature, 3_000);
      return async (count) => {
        await oneByOne(servers, { feature, interval: INTERVAL }, count);
        return await latency(servers);
      };
    },
  };
}

/** Writes every counter, so that no call is the first of its key. Checks their sum when the stack ends. */
async function fill(
  servers: Servers,
  stack: AsyncDisposableStack,
): Promise<void> {
  await call(servers, "counters", servers.length);
  await servers[0]?.ask("fill");
  stack.defer(() => checkWrites(servers));
}
