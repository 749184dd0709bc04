/** Kills or pauses servers that hold work, and returns how long that waits for another server. */
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { PgBouncer, Postgres } from "../../tests/harness/_postgres.ts";
import { Child } from "../harness/child.ts";
import { newFolder } from "../harness/folder.ts";
import { pause } from "../harness/serve.ts";
import type { Values } from "../harness/values.ts";

const PROGRAM = new URL("./server.ts", import.meta.url);

/**
 * - `postgres`, `relay`: three servers on TCP, or on the relay.
 * - `polling`: the relay with a pool of the application.
 * - `pooler`: TCP behind PgBouncer.
 * - `sqlite`: three replicas.
 * - `file`: one server with SQLite, and without an `id`.
 */
export type Setup =
  | "postgres"
  | "relay"
  | "polling"
  | "pooler"
  | "sqlite"
  | "file";

/** One server is `killed` or `hangs`, or all are killed and `restarted`. */
export type Fault = "killed" | "hangs" | "restarted";

/** Options of {@linkcode failOver}. */
export interface Scenario {
  readonly setup: Setup;
  readonly fault: Fault;
  /** Chooses the server that holds the work. */
  readonly victim: number;
  /** Time in which the servers finish sharing their objects, in ms. */
  readonly settle: number;
  /** The kinds of things to wait for. */
  readonly waits: readonly string[];
  /** The lease of jobs, messages and steps, in ms. */
  readonly lease: number;
}

/** Returns the time of each wait in ms: since the fault, or since the start of the new process. */
export async function failOver(
  { setup, fault, victim, settle, waits, lease }: Scenario,
): Promise<Values> {
  await using stack = new AsyncDisposableStack();
  const folder = await newFolder(stack);
  const isOnDisk = setup === "sqlite" || setup === "file";
  const database = isOnDisk
    ? null
    : stack.use(await Postgres.start({ fsync: "on" }));
  const entry = database && setup === "pooler"
    ? stack.use(await PgBouncer.start(database))
    : database;
  const secret = encodeSecret(createSecret());
  const start = async (): Promise<Child[]> => {
    const servers: Child[] = [];
    const join: string[] = [];
    for (const id of setup === "file" ? ["0"] : ["0", "1", "2"]) {
      const location = entry?.url ?? `${folder}/${id}.db`;
      const args = [
        setup,
        id,
        secret,
        location,
        `${lease}`,
        ...join.slice(0, 1),
      ];
      const server = stack.use(new Child(PROGRAM, { args }));
      const address = (await server.ask("address")).text("address");
      if (isOnDisk) join.push(address);
      servers.push(server);
    }
    return servers;
  };
  const servers = await start();
  for (const server of servers) {
    while ((await server.ask("share")).number("partitions") === 0) {
      await pause(100);
    }
  }
  await pause(settle);
  const [failing] = servers.splice(victim % servers.length, 1);
  if (!failing) throw new RangeError("A server is missing");
  await failing.ask("hold");
  failing.signal(fault === "hangs" ? "SIGSTOP" : "SIGKILL");
  const isNew = fault === "restarted";
  if (isNew) await Promise.all([failing, ...servers].map((one) => one.kill()));
  const [survivor] = isNew ? await start() : servers;
  if (!survivor) throw new RangeError("A server is missing");
  return await survivor.ask("recover", {
    waits: waits.join(),
    isNew: Number(isNew),
  });
}
