// deno-lint-ignore-file no-console -- prints its results

/**
 * `deno run -A bench/apps/chaos_run.ts [JOBS] [SEED]` counts the jobs that devts and BullMQ lose or do
 * twice while their servers are killed, paused and started again: both at the same time, with the same
 * faults at the same moments. It also prints what happened to each job that began twice.
 *
 * @module
 */
import { newFolder } from "../harness/folder.ts";
import { startRedisServer } from "../peers/broker.ts";
import { installPackages, installServer } from "../peers/install.ts";
import { startPeer } from "../peers/program.ts";
import { chaos, type ChaosOptions, devtsIn, faultsOf } from "./chaos.ts";

const jobs = Number(Deno.args[0] ?? 5_000);
const seed = Number(Deno.args[1] ?? Math.floor(1_000 * Math.random()));
/** Time between two jobs, in ms. */
const INTERVAL = 20;
/** Longest pause of a server, in ms. */
const PAUSE = 15_000;

await installPackages();
await using stack = new AsyncDisposableStack();
const faults = faultsOf(seed, jobs * INTERVAL, PAUSE);
const pauses = faults.filter(({ pause }) => pause > 0).length;
console.log(
  `seed ${seed}: ${faults.length - pauses} kills and ${pauses} pauses`,
);

async function run(name: string, start: ChaosOptions["start"], folder: string) {
  const options = { folder, jobs, interval: INTERVAL, faults, start };
  const { stories, ...runs } = await chaos(options);
  console.log(name, runs);
  for (const story of stories) console.log(`  ${story}`);
}

const [own, other] = [await newFolder(stack), await newFolder(stack)];
const server = await installServer("redis-server");
const { port } = await startRedisServer(stack, server, true);
await Promise.all([
  run("devts", devtsIn(own), own),
  run(
    "BullMQ",
    (id) => startPeer("chaos_bullmq.ts", id, other, `${port}`),
    other,
  ),
]);
