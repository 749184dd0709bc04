/** Adds jobs while the servers that do them are killed, paused and started again. */
import { seededRandom } from "@devts/routing/testing";
import { Child } from "../harness/child.ts";
import { now, pause } from "../harness/serve.ts";
import { type JobRuns, log, readRuns } from "./chaos_log.ts";
import { freePort } from "../../tools/runner/_ports.ts";

/** A fault of a server. */
export interface Fault {
  /** Time since the first job was added, in ms. */
  readonly at: number;
  readonly server: string;
  /** Length of its pause, in ms. With 0, it is killed and started again. */
  readonly pause: number;
}

/** Options of {@linkcode chaos}. */
export interface ChaosOptions {
  /** Folder with the log of the jobs. */
  readonly folder: string;
  /** Number of jobs. */
  readonly jobs: number;
  /** Time between two jobs, in ms. */
  readonly interval: number;
  readonly faults: readonly Fault[];
  /** Starts a server, again if it has run before. */
  start(id: string): Child;
}

const SERVERS = ["a", "b", "c"];
/** Number of jobs that are added at the same time. */
const BATCH = 20;
/** Average time between two faults, in ms: after the end of a pause, or after a kill. */
const CALM = 4_000;
/** Time in which a server starts again, in ms. */
const RESTART = 1_000;

/** Returns the same faults for the same seed. Each ends before the next one. */
export function faultsOf(
  seed: number,
  length: number,
  longestPause: number,
): Fault[] {
  const random = seededRandom(seed);
  const faults: Fault[] = [];
  for (let at = 0;;) {
    at += CALM * (0.5 + random());
    if (at >= length) return faults;
    const server = SERVERS[Math.floor(random() * SERVERS.length)] ?? "";
    const pause = random() < 0.5 ? Math.ceil(longestPause * random()) : 0;
    faults.push({ at, server, pause });
    at += pause || RESTART;
  }
}

/** Returns a function that starts the servers with devts, and the one that adds jobs. */
export function devtsIn(folder: string): ChaosOptions["start"] {
  const program = new URL("chaos_devts.ts", import.meta.url);
  const addresses = new Map(
    [...SERVERS, "adder"].map((id) => [id, `tcp://127.0.0.1:${freePort()}`]),
  );
  return (id) => {
    const args = [id, folder, addresses.get(id) ?? "", ...addresses.values()];
    return new Child(program, { args });
  };
}

/** Resolves to the runs of the jobs once no job is left. */
export async function chaos(
  { folder, jobs, interval, faults, start }: ChaosOptions,
): Promise<JobRuns> {
  const servers = new Map<string, Child>();
  const restart = async (id: string): Promise<void> => {
    const before = servers.get(id);
    servers.delete(id);
    await before?.[Symbol.asyncDispose]();
    const server = start(id);
    servers.set(id, server);
    await server.ask("ready").catch((error) => {
      if (servers.get(id) === server) throw error;
    });
  };
  try {
    await Promise.all([...SERVERS, "adder"].map(restart));
    const begin = now();
    const until = (at: number): Promise<void> =>
      pause(Math.max(0, begin + at - now()));
    const adder = servers.get("adder");
    const add = async (first: number): Promise<void> => {
      await until(first * interval);
      const batch = { first, count: Math.min(BATCH, jobs - first) };
      // A second attempt adds no second job.
      while (!await adder?.ask("add", batch).then(() => true, () => false));
    };
    const fail = async ({ at, server, pause: length }: Fault) => {
      await until(at);
      log(folder, server, length > 0 ? "paused" : "killed");
      if (length === 0) return await restart(server);
      servers.get(server)?.signal("SIGSTOP");
      await until(at + length);
      log(folder, server, "continues");
      servers.get(server)?.signal("SIGCONT");
    };
    const batches = Math.ceil(jobs / BATCH);
    await Promise.all([
      ...Array.from({ length: batches }, (_, i) => add(BATCH * i)),
      ...faults.map(fail),
    ]);
    while ((await adder?.ask("left"))?.number("left") !== 0) await pause(100);
    return readRuns(folder, jobs);
  } finally {
    for (const one of servers.values()) await one[Symbol.asyncDispose]();
  }
}
