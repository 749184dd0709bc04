/** The workloads of `bench:apps` that kill or replace servers. A turn is one such fault. */
import { Fleet } from "../../tests/harness/postgres_fleet.ts";
import type { Child } from "../harness/child.ts";
import { newFolder } from "../harness/folder.ts";
import { startPeer } from "../peers/program.ts";
import { pause } from "../harness/serve.ts";
import { startDatabase } from "./database.ts";
import { timed } from "./servers.ts";
import { argsOfStorage } from "./setups.ts";
import type { Work } from "./work.ts";

const FAULT = {
  figure: "latency",
  groups: ["faults"],
  warmUp: 0,
  size: 1,
} as const;
/** Number of calls before and after each disturbance: enough to reach every key. */
const CALLS = 400;
/** Time for which a server runs before it crashes, in ms. */
const UPTIME = 1_500;

/** Crashes of an only server, and disturbances of three. */
export const FAULT_WORKS: readonly Work[] = [
  crash(
    "crash-postgres",
    "PostgreSQL",
    async (stack) => (await startDatabase(stack)).url,
  ),
  crash(
    "crash-sqlite",
    "SQLite",
    async (stack) => `${await newFolder(stack)}/only.db`,
  ),
  stall("deploy", "longest call in a rolling deploy", async (fleet) => {
    for (const old of [...fleet.serving]) {
      await fleet.start();
      await fleet.signal(old, "SIGTERM");
    }
  }),
  stall(
    "kill",
    "longest call after kill -9",
    (fleet) => fleet.signalFirst(1, "SIGKILL"),
  ),
];

/** Returns a workload that times the first write from the kill on, including the start of the new process. */
function crash(
  name: string,
  storage: string,
  placeIn: (stack: AsyncDisposableStack) => Promise<string>,
): Work {
  return {
    ...FAULT,
    name,
    title: `first answer after a crash of the only server, on ${storage}`,
    async prepare(_, stack) {
      const args = argsOfStorage(await placeIn(stack));
      let server: Child;
      let writes = 0;
      const write = async (): Promise<void> => {
        const count = (await server.ask("increment", { key: "key" })).number(
          "count",
        );
        if (count !== ++writes) {
          throw new Error(`Write ${writes} was counted as ${count}`);
        }
      };
      const start = async (): Promise<void> => {
        server = stack.use(startPeer("apps_devts.ts"));
        await server.ask("open", args);
        await write();
      };
      await start();
      return async () => {
        await pause(UPTIME);
        await write();
        const { time } = await timed(() => server.kill().then(start));
        return { latency: time };
      };
    },
  };
}

/** Returns a workload that finds the longest call of three servers on PostgreSQL. No call may fail or be lost. */
function stall(
  name: string,
  title: string,
  disturb: (fleet: Fleet) => Promise<void>,
): Work {
  return {
    ...FAULT,
    name,
    title,
    async prepare(_, stack) {
      const fleet = stack.use(new Fleet((await startDatabase(stack)).url));
      stack.defer(async () => {
        const losses = await fleet.losses();
        const faults = [...fleet.failures, ...losses];
        if (faults.length > 0) {
          throw new Error(`Calls failed or were lost:\n${faults.join("\n")}`);
        }
      });
      fleet.load();
      return async () => {
        while (fleet.serving.length < 3) await fleet.start();
        await fleet.balanced();
        await fleet.progress(CALLS);
        fleet.longest = 0;
        await disturb(fleet);
        await fleet.progress(CALLS);
        return { latency: fleet.longest };
      };
    },
  };
}
