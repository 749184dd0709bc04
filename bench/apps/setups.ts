/** The setups of `bench:apps`: servers of an application, with their database if they have one. */
import { Postgres, POSTGRES_BIN, sql } from "../../tests/harness/_postgres.ts";
import type { Child } from "../child.ts";
import { newFolder } from "../folder.ts";
import { freePort, startRedisServer } from "../peers/broker.ts";
import { installServer } from "../peers/install.ts";
import { startPeer } from "../peers/program.ts";
import type { Named } from "../values.ts";

/** The groups of setups with equal durability, and their titles. */
export const GROUPS = {
  postgres: "Three servers on PostgreSQL",
  three: "Three SQLite servers, beside Redis with two replicas",
  one: "One SQLite server, beside one Redis",
  memory: "Three servers in memory, beside Redis without a log",
} as const;

export type Group = keyof typeof GROUPS;

/** The processes of a setup. */
export interface Running {
  readonly servers: readonly Child[];
  /** Process ids of Redis or PostgreSQL. */
  readonly databases: readonly number[];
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

const WRITES = ["quiet", "write", "latency"];
const QUEUES = ["backlog", "start"];

/** All setups. The first of each group is devts. */
export const SETUPS: readonly Setup[] = [
  { group: "postgres", name: "devts", start: devtsOnPostgres },
  { group: "postgres", name: "SQL", start: onPostgres(""), only: WRITES },
  {
    group: "postgres",
    name: "connect-pg-simple",
    start: onPostgres(""),
    only: ["sessions", "visits"],
  },
  {
    group: "postgres",
    name: "graphile-worker",
    start: onPostgres("graphile-worker"),
    only: QUEUES,
  },
  {
    group: "postgres",
    name: "pg-boss",
    start: onPostgres("pg-boss"),
    only: QUEUES,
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
];

const IDS = ["a", "b", "c"];
const TABLES = `create table counters (key text primary key, count bigint);
  create table session (sid varchar primary key, sess json not null, expire timestamp(6) not null);
  create index on session (expire)`;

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

async function devtsOnPostgres(stack: AsyncDisposableStack): Promise<Running> {
  const { url, pid } = await startPostgres(stack);
  const args = {
    storage: url,
    voters: "",
    listen: "tcp://127.0.0.1:0",
    join: "",
  };
  const servers = await open(stack, "apps_devts.ts", 3, () => args);
  return { servers, databases: [pid] };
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

function onPostgres(queue: string): Start {
  return async (stack) => {
    const { url, pid } = await startPostgres(stack);
    await sql(url, TABLES);
    const servers = await open(
      stack,
      "apps_postgres.ts",
      3,
      () => ({ url, queue }),
    );
    return { servers, databases: [pid] };
  };
}

async function startPostgres(stack: AsyncDisposableStack): Promise<Postgres> {
  if (!POSTGRES_BIN) {
    throw new Error(
      "Cannot find PostgreSQL: install it, or set POSTGRES_BIN to the folder with initdb",
    );
  }
  return stack.use(await Postgres.start({ fsync: "on" }));
}

function open(
  stack: AsyncDisposableStack,
  program: string,
  length: number,
  argsOf: (i: number) => Named,
): Promise<Child[]> {
  return Promise.all(Array.from({ length }, async (_, i) => {
    const server = stack.use(startPeer(program));
    await server.ask("open", argsOf(i));
    return server;
  }));
}
