/** The systems whose topics `bench/topics` and `bench:apps` measure. Each has a client in a process of its own, which stores nothing. */
import { Postgres } from "../../tests/harness/_postgres.ts";
import { Child } from "../harness/child.ts";
import { newFolder } from "../harness/folder.ts";
import { startBroker, startRedisServer } from "../peers/broker.ts";
import { firstLine, installServer } from "../peers/install.ts";
import { UNDER_NODE } from "../peers/program.ts";
import type { Named } from "../harness/values.ts";
import { freePort } from "../../tools/runner/_ports.ts";

/** A system that runs. */
export interface Running {
  readonly client: Child;
  /** The ids of its other processes. */
  readonly pids: readonly number[];
  /** The guarantees of its version, if they vary. */
  readonly note?: string;
}

/** A cluster of devts. */
export interface Cluster extends Running {
  readonly servers: Child[];
  /** Starts a server again, in place of one that was killed. */
  restart(at: number): Promise<void>;
}

/** The places in which devts can store a topic. */
export const PLACES = ["one SQLite", "three SQLite", "PostgreSQL"] as const;
export type Place = typeof PLACES[number];

async function open(
  stack: AsyncDisposableStack,
  name: string,
  args: Named,
): Promise<Child> {
  const program = new URL(`./programs/${name}`, import.meta.url);
  const flags = [...UNDER_NODE.flags ?? [], "--expose-gc"];
  const child = stack.use(new Child(program, { ...UNDER_NODE, flags }));
  await child.ask("open", args);
  return child;
}

/** Starts devts. `databaseServers` is the number of servers on PostgreSQL. */
export async function startDevts(
  stack: AsyncDisposableStack,
  place: Place,
  { databaseServers = 1, hasObjects = false } = {},
): Promise<Cluster> {
  const database = place === "PostgreSQL" &&
    stack.use(await Postgres.start({ fsync: "on" }));
  const count = database ? databaseServers : place === "one SQLite" ? 1 : 3;
  const ids = ["a", "b", "c"].slice(0, count);
  const folder = await newFolder(stack);
  const addresses = ids.map(() => `tcp://127.0.0.1:${freePort()}`);
  const start = (at: number): Promise<Child> =>
    open(stack, "topics_devts.ts", {
      id: ids[at] ?? "client",
      storage: database ? database.url : ids[at] ? `${folder}/${at}.db` : "",
      voters: ids.join(" "),
      listen: addresses[at] ?? "tcp://127.0.0.1:0",
      join: database ? "" : addresses.filter((_, i) => i !== at).join(" "),
      ...hasObjects && { hasObjects: 1 },
    });
  const servers = await Promise.all(ids.map((_, at) => start(at)));
  return {
    client: await start(count),
    servers,
    pids: [...servers, ...database ? [database] : []].map(({ pid }) => pid),
    async restart(at) {
      servers[at] = await start(at);
    },
  };
}

/** The functions that start the other systems, by name. */
export const OTHERS = {
  JetStream: startJetStream,
  async "Redis Streams"(stack: AsyncDisposableStack): Promise<Running> {
    const command = await installServer("redis-server");
    const { port, pid } = await startRedisServer(stack, command, true);
    return await clientOf(stack, `redis://127.0.0.1:${port}`, pid);
  },
  async "plain table"(stack: AsyncDisposableStack): Promise<Running> {
    const { url, pid } = stack.use(await Postgres.start({ fsync: "on" }));
    return await clientOf(stack, url, pid);
  },
} as const;

async function clientOf(
  stack: AsyncDisposableStack,
  storage: string,
  pid: number,
): Promise<Running> {
  const client = await open(stack, "topics_others.ts", { storage });
  return { client, pids: [pid] };
}

/** JetStream syncs before it acknowledges only from version 2.10 on. */
async function startJetStream(stack: AsyncDisposableStack): Promise<Running> {
  const command = await installServer("nats-server");
  const [version = ""] = /2\.\d+/.exec(await firstLine(command, "-v")) ?? [];
  const syncs = Number(version.slice(2)) >= 10;
  const folder = await newFolder(stack);
  const port = freePort();
  await Deno.writeTextFile(
    `${folder}/nats.conf`,
    `listen: "127.0.0.1:${port}"\njetstream { store_dir: "${folder}"${
      syncs ? ", sync_interval: always" : ""
    } }`,
  );
  const nats = await startBroker(stack, {
    command,
    args: ["--config", `${folder}/nats.conf`],
    log: "stderr",
    ready: /Server is ready/,
  });
  return {
    ...await clientOf(stack, `nats://127.0.0.1:${port}`, nats.pid),
    note: `${version}, ${syncs ? "syncs" : "does not sync"}`,
  };
}
