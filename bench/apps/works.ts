/** The workloads of `bench:apps`. */
import type { Child } from "../child.ts";
import { median } from "../figures.ts";
import { startPeer } from "../peers/program.ts";
import { pause } from "../serve.ts";
import type { Named, Values } from "../values.ts";
import type { Group } from "./setups.ts";

/** The times of a turn, in ms. */
export interface Turn {
  /** Time for all operations. */
  readonly time?: number;
  /** Time for processing a backlog, after `time` for adding it. */
  readonly drain?: number;
  /** Median time of one operation. */
  readonly latency?: number;
}

/** Runs `count` operations. */
export type Run = (count: number) => Promise<Turn>;

export interface Work {
  readonly name: string;
  readonly title: string;
  readonly groups: readonly Group[];
  /** Operations for each second of a turn. Without it, each setup does as many as it can. */
  readonly pace?: number;
  /** Number of operations until the code is optimized. */
  readonly warmUp: number;
  /** Whether all setups run at the same time, as they mostly wait. */
  readonly isQuiet?: boolean;
  /** Opens the feature, and starts its clients. They end with the stack. */
  prepare(
    servers: Servers,
    stack: AsyncDisposableStack,
    setup: string,
  ): Promise<Run>;
}

type Servers = readonly Child[];

/** Number of callers of all servers together. */
const CALLERS = 64;
/** Number of jobs that each server processes at a time. */
const CONCURRENCY = 24;
/** Time for all jobs of a turn, in ms. */
const PATIENCE = 120_000;
const DURABLE: readonly Group[] = ["postgres", "three", "one"];

/** All workloads, in the order in which the servers of a setup run them. */
export const WORKS: readonly Work[] = [{
  name: "quiet",
  title: "one write a second",
  groups: DURABLE,
  warmUp: 12,
  pace: 3,
  isQuiet: true,
  async prepare(servers) {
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
}, {
  name: "sessions",
  title: "request that changes a session",
  groups: DURABLE,
  warmUp: 16_000,
  prepare: (servers, stack) => requests(servers, stack, "/"),
}, {
  name: "visits",
  title: "request that reads a session",
  groups: DURABLE,
  warmUp: 4_000,
  prepare: (servers, stack) => requests(servers, stack, "/look"),
}, {
  name: "chat",
  title: "chat line to 9 clients",
  groups: ["three", "one"],
  warmUp: 12_000,
  async prepare(servers, stack) {
    const ports = await listen(servers, "chat");
    const clients = stack.use(startPeer("apps_visitors.ts"));
    await clients.ask("open", { ports, rooms: CALLERS, visitors: 9 });
    return (count) => timed(() => clients.ask("say", { count }));
  },
}, {
  name: "write",
  title: "write, 64 callers",
  groups: DURABLE,
  warmUp: 30_000,
  prepare: (servers) =>
    Promise.resolve((count) => timed(() => call(servers, "counters", count))),
}, {
  name: "latency",
  title: "latency of one caller's write",
  groups: DURABLE,
  warmUp: 300,
  pace: 200,
  prepare: (servers) =>
    Promise.resolve(async (count) => {
      await oneByOne(servers, { feature: "counters", pause: 0 }, count);
      return await latency(servers);
    }),
}, {
  name: "jobs",
  title: "job, added and processed",
  groups: ["three", "one"],
  warmUp: 12_000,
  async prepare(servers, stack) {
    await work(servers, stack);
    return (count) =>
      timed(async () => {
        await call(servers, "jobs", count);
        await processed(servers, count);
      });
  },
}, {
  name: "backlog",
  title: "job, added and later processed",
  groups: ["postgres"],
  warmUp: 6_000,
  pace: 4_000,
  async prepare(servers) {
    // One at a time, as the first creates the schema.
    for (const server of servers) await server.ask("empty");
    return async (count) => {
      const { time } = await timed(() => call(servers, "jobs", count));
      await using workers = new AsyncDisposableStack();
      const { time: drain } = await timed(async () => {
        await work(servers, workers);
        await processed(servers, count);
      });
      return { time, drain };
    };
  },
}, {
  name: "start",
  title: "delay of a job in an idle queue",
  groups: DURABLE,
  warmUp: 60,
  pace: 20,
  async prepare(servers, stack) {
    await work(servers, stack);
    return async (count) => {
      await oneByOne(servers, { feature: "jobs", pause: 25 }, count);
      await processed(servers, count);
      return await latency(servers);
    };
  },
}, {
  name: "limits",
  title: "check of a rate limit",
  groups: ["memory"],
  warmUp: 200_000,
  prepare: (servers) =>
    Promise.resolve((count) => timed(() => call(servers, "limits", count))),
}, {
  name: "documents",
  title: "keystroke in 1,000 documents",
  groups: ["memory"],
  warmUp: 8_000,
  async prepare(servers, stack, setup) {
    const ports = await listen(servers, "documents");
    const clients = stack.use(startPeer("apps_clients.ts"));
    const provider = setup === "devts" ? "y-websocket" : "hocuspocus";
    await clients.ask("open", { ports, provider, documents: 1_000 });
    return (count) => timed(() => clients.ask("documents", { count }));
  },
}];

async function timed(run: () => Promise<unknown>): Promise<{ time: number }> {
  const begin = performance.now();
  await run();
  return { time: performance.now() - begin };
}

function askAll(
  servers: Servers,
  verb: string,
  args: Named = {},
): Promise<Values[]> {
  return Promise.all(servers.map((server) => server.ask(verb, args)));
}

/** Returns the share of server `i`. The shares add up to `total`. */
function shareOf(total: number, i: number, { length }: Servers): number {
  return Math.floor((total + i) / length);
}

/** Makes calls on all servers at the same time. */
function call(
  servers: Servers,
  feature: string,
  count: number,
): Promise<unknown> {
  return Promise.all(
    servers.map((server, i) =>
      server.ask("call", {
        feature,
        count: shareOf(count, i, servers),
        callers: shareOf(CALLERS, i, servers),
      })
    ),
  );
}

/** Makes timed calls, on one server after the other. */
async function oneByOne(
  servers: Servers,
  args: Named,
  count: number,
): Promise<void> {
  for (const [i, server] of servers.entries()) {
    await server.ask("time", { ...args, count: shareOf(count, i, servers) });
  }
}

async function latency(servers: Servers): Promise<Turn> {
  const all = (await askAll(servers, "latencies"))
    .flatMap((answer) => answer.text("all").split(" ").filter(Boolean));
  return { latency: median(all.map(Number)) };
}

/** Starts a worker on each server. They stop with the stack. */
async function work(
  servers: Servers,
  stack: AsyncDisposableStack,
): Promise<void> {
  await askAll(servers, "work", { concurrency: CONCURRENCY });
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

/** Starts a web server in each server, and returns their ports. */
async function listen(servers: Servers, site: string): Promise<string> {
  const answers = await askAll(servers, "listen", { site });
  return answers.map((answer) => answer.number("port")).join(" ");
}

/** Prepares browsers that send requests to a path. */
async function requests(
  servers: Servers,
  stack: AsyncDisposableStack,
  path: string,
): Promise<Run> {
  const ports = await listen(servers, "sessions");
  const clients = stack.use(startPeer("apps_clients.ts"));
  return (count) =>
    timed(() => clients.ask("sessions", { count, ports, path }));
}
