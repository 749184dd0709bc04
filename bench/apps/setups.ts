/** The setups of `bench:apps`: servers of an application, with their database if they have one. */
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { sql } from "../../tests/harness/_postgres.ts";
import type { Release } from "../../tests/harness/released.ts";
import type { Child } from "../harness/child.ts";
import { newFolder } from "../harness/folder.ts";
import { startRedisServer } from "../peers/broker.ts";
import { installServer } from "../peers/install.ts";
import { startPeer } from "../peers/program.ts";
import {
  OTHERS,
  type Place,
  type Running as Log,
  startDevts,
} from "../peers/topics.ts";
import type { Named } from "../harness/values.ts";
import { type Database, startDatabase } from "./database.ts";
import { installRelease } from "./install.ts";
import { freePort } from "../../tools/runner/_ports.ts";

/** The groups of setups with equal durability, and their titles. */
export const GROUPS = {
  steady: "Steady loads on 20 queues, on PostgreSQL",
  application: "An application of 45 features, three servers on PostgreSQL",
  postgres: "Three servers on PostgreSQL",
  distant: "Three servers, with PostgreSQL 1 ms away",
  topics: "A topic on one server, beside JetStream and Redis Streams",
  ceilings: "One object, queue or topic, three servers on PostgreSQL",
  three: "Three SQLite servers, beside Redis with two replicas",
  one: "One SQLite server, beside one Redis",
  memory: "Three servers in memory, beside Redis without a log",
  faults: "Crashes and deploys",
} as const;

export type Group = keyof typeof GROUPS;

/** The processes of a setup. */
export interface Running {
  readonly servers: readonly Child[];
  /** Process ids of Redis or PostgreSQL. */
  readonly databases: readonly number[];
  readonly postgres?: Database;
  /** Remark beside its figures. */
  readonly note?: string;
}

/** Starts a setup. It ends with the stack. */
type Start = (stack: AsyncDisposableStack) => Promise<Running>;

export interface Setup {
  readonly group: Group;
  readonly name: string;
  readonly start: Start;
  /** Its workloads, if not all of its group. */
  readonly only?: readonly string[];
}

/** The release beside which some workloads run. */
export const PREVIOUS: Release = "0.7.0";

const APPLICATION = ["idle-early", "idle", "app-jobs-early", "app-jobs"];
const COUNTERS = [
  "quiet",
  "write",
  "latency",
  "slow-read",
  "slow-write",
  "statements",
  "new-key",
];
const SESSIONS = ["sessions", "visits"];
const QUEUES = ["jobs", "start", "backlog"];
const BUSY_QUEUES = ["backlog-keep0", "backlog-10ms", "long-queue"];
const TOPICS = [
  "topic",
  "topic-keyless",
  "topic-latency",
  "topic-keyless-latency",
];
const ONCE = ["once-steps", "once-batches"];
const WORKFLOWS = [
  "workflows",
  "workflow-latency",
  "children-parallel",
  "children-serial",
];

/** All setups. The first one that runs a workload is devts. */
export const SETUPS: readonly Setup[] = [
  ...steady(3, ["steady-500", "steady-50", "steady-5"]),
  ...steady(10, ["steady-ten"]),
  {
    group: "application",
    name: "devts",
    start: devtsOnPostgres({ args: { features: "many" } }),
    only: [...APPLICATION, "app-statements"],
  },
  {
    group: "application",
    name: "devts with 4 features",
    start: devtsOnPostgres({ args: { features: "few" } }),
    only: ["idle-early", "idle"],
  },
  {
    group: "application",
    name: "graphile-worker",
    start: onPostgres("graphile-worker"),
    only: [...APPLICATION, "app-statements"],
  },
  {
    group: "application",
    name: "devts",
    start: nothing,
    only: ["app-start", "app-start-cpu", "app-deploy"],
  },
  {
    group: "application",
    name: `devts ${PREVIOUS}`,
    start: devtsOnPostgres({ args: { features: "many" }, release: PREVIOUS }),
    only: APPLICATION,
  },
  {
    group: "application",
    name: `devts ${PREVIOUS}`,
    start: nothing,
    only: ["app-start-cpu"],
  },
  ...(["postgres", "distant"] as const).flatMap((group): Setup[] => {
    const isDistant = group === "distant";
    return [
      {
        group,
        name: "devts",
        start: devtsOnPostgres({ isDistant }),
        only: [...COUNTERS, ...SESSIONS, ...QUEUES, ...BUSY_QUEUES],
      },
      { group, name: "SQL", start: onPostgres("", isDistant), only: COUNTERS },
      {
        group,
        name: "graphile-worker",
        start: onPostgres("graphile-worker", isDistant),
        only: [...QUEUES, ...BUSY_QUEUES],
      },
    ];
  }),
  {
    group: "postgres",
    name: "SQL transaction",
    start: onPostgres("transaction"),
    only: ["write", "latency", "slow-write"],
  },
  {
    group: "postgres",
    name: `devts ${PREVIOUS}`,
    start: devtsOnPostgres({ release: PREVIOUS }),
    only: [...COUNTERS, ...SESSIONS, ...QUEUES, ...BUSY_QUEUES],
  },
  {
    group: "postgres",
    name: "connect-pg-simple",
    start: onPostgres(""),
    only: SESSIONS,
  },
  {
    group: "postgres",
    name: "pg-boss",
    start: onPostgres("pg-boss"),
    only: QUEUES,
  },
  {
    group: "postgres",
    name: "devts",
    start: topics("topics_devts.ts"),
    only: TOPICS,
  },
  {
    group: "postgres",
    name: "SQL",
    start: topics("topics_others.ts"),
    only: TOPICS,
  },
  {
    group: "postgres",
    name: `devts ${PREVIOUS}`,
    start: topics("topics_devts.ts", PREVIOUS),
    only: TOPICS,
  },
  {
    group: "postgres",
    name: "devts",
    start: devtsOnPostgres({}),
    only: ["find"],
  },
  { group: "postgres", name: "SQL", start: onPostgres(""), only: ["find"] },
  {
    group: "postgres",
    name: `devts ${PREVIOUS}`,
    start: devtsOnPostgres({ release: PREVIOUS }),
    only: ["find"],
  },
  {
    group: "postgres",
    name: "devts",
    start: workflows("devts"),
    only: WORKFLOWS,
  },
  {
    group: "postgres",
    name: "DBOS",
    start: workflows("dbos"),
    only: WORKFLOWS,
  },
  { group: "postgres", name: "devts", start: once("devts"), only: ONCE },
  {
    group: "postgres",
    name: "devts without once",
    start: once("plain"),
    only: ONCE,
  },
  {
    group: "postgres",
    name: "DBOS",
    start: once("dbos"),
    only: ["once-steps"],
  },
  { group: "topics", name: "devts", start: devtsLog("PostgreSQL") },
  { group: "topics", name: "devts on SQLite", start: devtsLog("one SQLite") },
  { group: "topics", name: "JetStream", start: log(OTHERS.JetStream) },
  {
    group: "topics",
    name: "Redis Streams",
    start: log(OTHERS["Redis Streams"]),
  },
  {
    group: "ceilings",
    name: "devts",
    start: devtsOnPostgres({}),
    only: ["one-object", "one-queue"],
  },
  {
    group: "ceilings",
    name: "devts",
    start: topics("topics_devts.ts"),
    only: ["one-topic", "one-topic-consumed"],
  },
  { group: "three", name: "devts", start: devts(3, "disk") },
  { group: "three", name: "Redis", start: redis(3, "disk", "batch") },
  {
    group: "three",
    name: "Redis, a WAIT per write",
    start: redis(3, "disk", "each"),
    only: ["write"],
  },
  { group: "one", name: "devts", start: devts(1, "disk") },
  { group: "one", name: "Redis", start: redis(1, "disk") },
  { group: "memory", name: "devts", start: devts(3, "memory") },
  { group: "memory", name: "Redis", start: redis(3, "memory") },
  { group: "faults", name: "devts", start: nothing },
];

const IDS = ["a", "b", "c"];
const TABLES = `create table counters (key text primary key, count bigint);
  create table session (sid varchar primary key, sess json not null, expire timestamp(6) not null);
  create index on session (expire);
  create table orders (key text primary key, seller text, state text, created timestamptz default now());
  create index on orders (seller, created);
  create index on orders (state, created)`;

/** Returns setups of `count` servers that have only the 20 queues. */
function steady(count: number, only: readonly string[]): Setup[] {
  const args = { features: "queues" };
  return Object.entries({
    devts: devtsOnPostgres({ args, count }),
    "graphile-worker": onPostgres("graphile-worker", false, count),
    [`devts ${PREVIOUS}`]: devtsOnPostgres({ args, count, release: PREVIOUS }),
  }).map(([name, start]) => ({ group: "steady", name, start, only }));
}

/** For workloads that start and kill their own processes. */
function nothing(): Promise<Running> {
  return Promise.resolve({ servers: [], databases: [] });
}

/** Each server is a replica of everything. */
function devts(count: 1 | 3, medium: "disk" | "memory"): Start {
  return async (stack) => {
    const folder = await newFolder(stack);
    const addresses = IDS.map(() => `tcp://127.0.0.1:${freePort()}`);
    const servers = await open(stack, "apps_devts.ts", count, (i) => ({
      id: IDS[i] ?? "",
      storage: medium === "disk" ? `${folder}/${i}.db` : medium,
      voters: count === 1 ? "" : IDS.join(" "),
      listen: addresses[i] ?? "",
      join: count === 1 ? "" : addresses.join(" "),
    }));
    return { servers, databases: [] };
  };
}

/** Returns the arguments with which `apps_devts.ts` needs no other addresses. */
export function argsOfStorage(storage: string): Named {
  return { storage, voters: "", listen: "tcp://127.0.0.1:0", join: "" };
}

/** Builds a release, and resolves to the flags with which a server uses it. */
export async function flagsOf(release: Release | undefined): Promise<string[]> {
  if (!release) return [];
  await installRelease(release);
  return [`--release=${release}`];
}

function devtsOnPostgres(
  { isDistant, args, release, count = 3 }: {
    count?: number;
    isDistant?: boolean;
    args?: Named;
    release?: Release;
  },
): Start {
  return async (stack) => {
    const postgres = await startDatabase(stack, isDistant);
    const servers = await open(
      stack,
      "apps_devts.ts",
      count,
      () => ({ ...argsOfStorage(postgres.url), ...args }),
      ...await flagsOf(release),
    );
    return { servers, databases: [postgres.pid], postgres };
  };
}

/** With `wait`, Redis has two replicas, and writes wait for one: in batches, or each by itself. */
function redis(
  count: 1 | 3,
  medium: "disk" | "memory",
  wait: "" | "batch" | "each" = "",
): Start {
  return async (stack) => {
    const command = await installServer("redis-server");
    const start = (...args: string[]) =>
      startRedisServer(stack, command, medium === "disk", ...args);
    const { port, pid } = await start("--repl-diskless-sync-delay", "0");
    const databases = [pid];
    while (wait !== "" && databases.length < 3) {
      databases.push((await start("--replicaof", "127.0.0.1", `${port}`)).pid);
    }
    const servers = await open(
      stack,
      "apps_redis.ts",
      count,
      () => ({ port, wait }),
    );
    return { servers, databases };
  };
}

/** `variant` names the package for jobs, or is "transaction" for counters that are read and then written. */
function onPostgres(variant: string, isDistant = false, count = 3): Start {
  return async (stack) => {
    const postgres = await startDatabase(stack, isDistant);
    const { url, pid } = postgres;
    await sql(url, TABLES);
    const servers = await open(
      stack,
      "apps_postgres.ts",
      count,
      () => ({ url, variant }),
    );
    return { servers, databases: [pid], postgres };
  };
}

function topics(program: string, release?: Release): Start {
  return async (stack) => {
    const { url, pid } = await startDatabase(stack);
    const flags = await flagsOf(release);
    const servers = IDS.map(() => stack.use(startPeer(program, ...flags)));
    // One at a time, as the first creates the schema.
    for (const server of servers) {
      await server.ask("open", { ...argsOfStorage(url), id: "" });
    }
    return { servers, databases: [pid] };
  };
}

/** The client is the only server of the setup. All else counts as its database. */
function log(start: (stack: AsyncDisposableStack) => Promise<Log>): Start {
  return async (stack) => {
    const { client, pids, note = "" } = await start(stack);
    return { servers: [client], databases: pids, note };
  };
}

function devtsLog(place: Place): Start {
  return log((stack) => startDevts(stack, place));
}

function once(system: "devts" | "plain" | "dbos"): Start {
  return async (stack) => {
    const { url, pid } = await startDatabase(stack);
    const secret = encodeSecret(createSecret());
    // One at a time, as the first creates the tables.
    const servers = await Array.fromAsync(IDS, async () => {
      const server = stack.use(startPeer("once.ts", system, url, secret));
      await server.ask("written");
      return server;
    });
    return { servers, databases: [pid] };
  };
}

function workflows(system: "devts" | "dbos"): Start {
  return async (stack) => {
    const { url, pid } = await startDatabase(stack);
    const secret = encodeSecret(createSecret());
    // One at a time, as the first creates the schema.
    const servers = await Array.fromAsync(IDS, async () => {
      const server = stack.use(startPeer("workflows.ts", system, url, secret));
      await server.ask("run", { runs: 1, width: 1, steps: 10 });
      return server;
    });
    return { servers, databases: [pid] };
  };
}

function open(
  stack: AsyncDisposableStack,
  program: string,
  length: number,
  argsOf: (i: number) => Named,
  ...flags: readonly string[]
): Promise<Child[]> {
  return Promise.all(Array.from({ length }, async (_, i) => {
    const server = stack.use(startPeer(program, ...flags));
    await server.ask("open", argsOf(i));
    return server;
  }));
}
