// deno-lint-ignore-file no-console -- prints the results

/**
 * Measures the memory of a backup under load, and of its restore: `large_backups.ts JOBS MEGABYTES [FROM] [TO]`. The
 * megabytes are those of one key. The others are URLs of empty databases; without them, it uses SQLite. It needs Linux.
 */
import { deepStrictEqual } from "node:assert";
import { BacklogServer } from "../../tests/harness/backlog_server.ts";

const [jobs = "100000", megabytes = "0", from, to] = Deno.args;
await using stack = new AsyncDisposableStack();
const folder = await Deno.makeTempDir();
stack.defer(() => Deno.remove(folder, { recursive: true }));
const file = `${folder}/shop.devts`;

async function start(place: string): Promise<BacklogServer> {
  const server = stack.use(new BacklogServer(place));
  await server.ask("watchMemory", 500);
  return server;
}

/** Returns the highest resident memory of a process so far, in MiB; 0 once it has exited. */
async function residentOf(pid: number): Promise<number> {
  const status = await Deno.readTextFile(`/proc/${pid}/status`).catch(() => "");
  return Math.round(Number(/VmHWM:\s*(\d+)/.exec(status)?.[1] ?? 0) / 1_024);
}

async function measure(server: BacklogServer, command: string): Promise<void> {
  await server.ask("peak");
  await new Promise((resolve) => setTimeout(resolve, 3_000));
  const before = await server.ask("peak");
  const [program = "", ...args] = await server.commandLine([command, file]);
  const begun = performance.now();
  const child = new Deno.Command(program, { args, stdout: "null" }).spawn();
  let resident = 0;
  const timer = setInterval(async () => {
    const now = await residentOf(child.pid);
    resident = Math.max(resident, now);
  }, 20);
  const { success } = await child.status;
  clearInterval(timer);
  if (!success) throw new Error(`The ${command} failed: ${server.log}`);
  const seconds = Math.round((performance.now() - begun) / 1_000);
  console.log(
    `${command}: ${seconds} s; the command: ${resident} MiB resident; the server: ${before} MiB in use before, at most ${await server
      .ask("peak")}, and ${await residentOf(server.pid)} resident`,
  );
}

const source = await start(from || `${folder}/from.db`);
await source.ask("fill", Number(jobs));
await source.ask("archive", Number(megabytes));
await source.ask("startChurn");
await measure(source, "backup");
const { size } = await Deno.stat(file);
console.log(
  `${await source.ask("stopChurn")} commits meanwhile, ${size} bytes`,
);
const sum = await source.ask("sum");
await source.stop();
const target = await start(to || `${folder}/to.db`);
await measure(target, "restore");
const state = await target.ask("state");
const turns = Array.isArray(state) ? Number(state[0]) : NaN;
deepStrictEqual(state, [turns, turns, Number(jobs) + turns + 2]);
deepStrictEqual(await target.ask("sum"), sum);
deepStrictEqual(
  await target.ask("work", Math.min(Number(jobs) / 2, 2_000)),
  true,
);
console.log(`The restore is the snapshot after commit ${turns}.`);
