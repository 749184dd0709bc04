/** The workloads of `bench:apps`. */
import type { App, Servers, Start } from "./systems.ts";
import { startDevts, startRedis } from "./systems.ts";
import { startPeer } from "../peers/program.ts";

/** A system that takes turns. */
export interface System {
  readonly name: string;
  /** Does the work once with this number of operations. */
  run(count: number): Promise<Turn>;
}

/** The result of a turn. */
export interface Turn {
  /** Operations per second. */
  readonly rate: number;
  /** CPU time of all servers for an operation, in µs. */
  readonly cpu: number;
  /** Memory of all servers, in MiB. */
  readonly memory: number;
}

/** A workload. */
export interface Work {
  readonly name: string;
  readonly unit: string;
  readonly app: App;
  /** The package with which devts is compared. */
  readonly other: string;
  readonly isDurable: boolean;
  /** Number of operations until the code is compiled. */
  readonly warmUp: number;
}

const APPS: readonly Omit<Work, "isDurable">[] = [
  {
    app: "chat",
    unit: "lines",
    other: "a list and a channel",
    warmUp: 24_000,
    name: "A chat of 64 rooms with history, until all 9 visitors have a line",
  },
  {
    app: "jobs",
    unit: "jobs",
    other: "BullMQ",
    warmUp: 16_000,
    name: "Short jobs, until the last one is done",
  },
  {
    app: "limits",
    unit: "calls",
    other: "rate-limit-redis",
    warmUp: 200_000,
    name: "Rate limits of 1,000 users",
  },
  {
    app: "sessions",
    unit: "requests",
    other: "connect-redis",
    warmUp: 24_000,
    name: "Requests that change a session, with Express",
  },
  {
    app: "visits",
    unit: "requests",
    other: "connect-redis",
    warmUp: 24_000,
    name: "Requests that only read a session, with Express",
  },
  {
    app: "documents",
    unit: "keystrokes",
    other: "Hocuspocus",
    warmUp: 10_000,
    name: "Keystrokes in 1,000 documents, until other editors have them",
  },
];

/** All workloads. Hocuspocus has no option to store each keystroke. */
export const WORKS: readonly Work[] = APPS.flatMap((app) =>
  [false, true].filter((isDurable) => !isDurable || app.app !== "documents")
    .map((isDurable) => ({ ...app, isDurable }))
);

/** Number of operations that a server or its clients have open at the same time. */
const IN_FLIGHT = 64;
const DOCUMENTS = 1_000;
/** Number of visitors in each room of the chat. */
const VISITORS = 9;

/** Starts both systems. They end with the stack. */
export async function start(
  work: Work,
  stack: AsyncDisposableStack,
): Promise<readonly System[]> {
  const systems: readonly (readonly [string, Start])[] = [
    ["devts", startDevts],
    [`${work.other} with Redis`, startRedis],
  ];
  return await Promise.all(systems.map(async ([name, start]) => {
    const servers = await start(stack, work.app, work.isDurable);
    const run = await RUNS[work.app](servers, stack, name);
    return {
      name,
      async run(count) {
        const before = servers.cpu();
        const time = await run(count);
        return {
          rate: 1_000 * count / time,
          cpu: 1_000 * (servers.cpu() - before) / count,
          memory: servers.memory(),
        };
      },
    };
  }));
}

/** Prepares the clients. Returns a function that resolves to the time for `count` operations, in ms. */
type Prepare = (
  servers: Servers,
  stack: AsyncDisposableStack,
  system: string,
) => Promise<(count: number) => Promise<number>>;

/** Prepares browsers that send requests to a path. */
function requests(
  { ports }: Servers,
  stack: AsyncDisposableStack,
  path: string,
): ReturnType<Prepare> {
  const clients = stack.use(startPeer("apps_clients.ts"));
  return Promise.resolve(async (count) =>
    (await clients.ask("sessions", { count, ports, path })).number("time")
  );
}

const RUNS: Readonly<Record<App, Prepare>> = {
  async chat({ ports }, stack) {
    const visitors = stack.use(startPeer("apps_visitors.ts"));
    await visitors.ask("open", { ports, rooms: IN_FLIGHT, visitors: VISITORS });
    return async (count) =>
      (await visitors.ask("say", { count })).number("time");
  },
  /** One server adds the jobs, and all do them. */
  jobs: ({ programs }) =>
    Promise.resolve(async (count) => {
      const answer = await programs[0]?.ask("jobs", {
        count,
        inFlight: IN_FLIGHT,
      });
      return answer?.number("time") ?? NaN;
    }),
  /** All servers count at the same time. */
  limits: ({ programs }) =>
    Promise.resolve(async (count) => {
      const each = Math.ceil(count / programs.length);
      const answers = await Promise.all(programs.map((program) =>
        program.ask("limits", { count: each, inFlight: IN_FLIGHT })
      ));
      return Math.max(...answers.map((answer) =>
        answer.number("time")
      ));
    }),
  sessions: (servers, stack) => requests(servers, stack, "/"),
  visits: (servers, stack) => requests(servers, stack, "/look"),
  async documents({ ports }, stack, system) {
    const clients = stack.use(startPeer("apps_clients.ts"));
    await clients.ask("open", { ports, system, documents: DOCUMENTS });
    return async (count) =>
      (await clients.ask("documents", { count })).number("time");
  },
};
