// deno-lint-ignore-file no-console -- prints its results

/**
 * Measures workflows in Node.js, on one PostgreSQL with `fsync`. CPU times include the database.
 *
 * - `steps`: a run of 2,000 parallel steps beside DBOS, in alternating turns.
 * - `jobs`: a run that awaits 1,000 jobs, and one that awaits 10,000, in alternating turns.
 * - `sleepers [COUNT]`: a deploy with no runs, and with a million that sleep.
 * - `kill`: the time from `kill -9` until the last run of that server has resumed.
 *
 * `--built` uses the package of the last call again.
 *
 * @module
 */
import { loadavg } from "node:os";
import { parseArgs } from "@std/cli/parse-args";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { Postgres, sql } from "../../tests/harness/_postgres.ts";
import { install } from "./install.ts";
import { Child } from "../harness/child.ts";
import { median } from "../report/figures.ts";
import { newFolder } from "../harness/folder.ts";
import { UNDER_NODE } from "../peers/program.ts";
import { cpuOf, cpuOfTree } from "../harness/processes.ts";
import { now, pause } from "../harness/serve.ts";

const TURNS = 7;
const WIDE = { runs: 1, width: 1, steps: 2_000 };
/** Number of sleeping runs that really start. SQL copies them up to the count. */
const STARTED = 50_000;

const args = parseArgs(Deno.args, { boolean: ["built"] });
const [scenario = "steps", count = 1_000_000] = args._;
if (!args.built) await install();
const secret = encodeSecret(createSecret());
await using stack = new AsyncDisposableStack();
const database = stack.use(
  await Postgres.start({
    fsync: "on",
    "shared_buffers": "512MB",
    "max_wal_size": "4GB",
  }),
);

async function serve(system = "devts"): Promise<Child> {
  const child = stack.use(
    new Child(new URL("../peers/programs/workflows.ts", import.meta.url), {
      ...UNDER_NODE,
      flags: [...UNDER_NODE.flags ?? [], "--expose-gc"],
      args: [system, database.url, secret],
    }),
  );
  await child.ask("stats");
  return child;
}

/** Prints the median of each figure. */
function print(
  title: string,
  turns: readonly Readonly<Record<string, number>>[],
): void {
  const figures = Object.keys(turns[0] ?? {}).map((name) =>
    `${median(turns.map((turn) => turn[name] ?? NaN)).toFixed(1)} ${name}`
  );
  console.log(
    `${title}: ${figures.join(", ")}; load ${loadavg()[0]?.toFixed(1)}`,
  );
}

async function steps(): Promise<void> {
  const servers = { devts: await serve(), DBOS: await serve("dbos") };
  const turns = new Map<string, Record<string, number>[]>();
  // The first turns warm up.
  for (let turn = -2; turn < TURNS; turn++) {
    for (const [name, server] of Object.entries(servers)) {
      const before = [cpuOf(server.pid), cpuOfTree(database.pid)] as const;
      const answer = await server.ask("run", WIDE);
      const perStep = 1_000 / WIDE.steps;
      const own = perStep * (cpuOf(server.pid) - before[0]);
      const figures = {
        "ms per run": answer.number("median"),
        "µs of CPU per step": own +
          perStep * (cpuOfTree(database.pid) - before[1]),
        "of them in the server": own,
      };
      if (turn >= 0) turns.getOrInsert(name, []).push(figures);
    }
  }
  for (const [name, all] of turns) print(name, all);
}

async function jobs(): Promise<void> {
  const server = await serve();
  const cpu = (): number => cpuOf(server.pid) + cpuOfTree(database.pid);
  const turns = new Map<number, Record<string, number>[]>();
  // The first turn warms up.
  for (let turn = -1; turn < TURNS; turn++) {
    for (const count of [1_000, 10_000]) {
      const [start, before] = [now(), cpu()];
      await server.ask("jobs", { count });
      const figures = {
        "ms per run": now() - start,
        "µs of CPU per job": 1_000 * (cpu() - before) / count,
      };
      if (turn >= 0) turns.getOrInsert(count, []).push(figures);
    }
  }
  for (const [count, all] of turns) print(`${count} jobs`, all);
}

/** Resolves once each server owns about its share. */
async function balanced(...servers: readonly Child[]): Promise<void> {
  for (const server of servers) {
    while ((await server.ask("stats")).number("owned") < 200 / servers.length) {
      await pause(250);
    }
  }
}

async function sleepers(): Promise<void> {
  let server = await serve();
  async function deploys(title: string): Promise<void> {
    const turns: Record<string, number>[] = [];
    while (turns.length < 5) {
      const [start, before] = [now(), cpuOfTree(Deno.pid)];
      const next = await serve();
      server.signal("SIGTERM");
      await server.exited;
      await next.ask("long", { runs: 1 });
      const time = now() - start;
      // The new owner reads its alarms in the background.
      await pause(2_000);
      const cpu = cpuOfTree(Deno.pid) - before;
      const heap = (await next.ask("stats")).number("heap");
      turns.push({ ms: time, "ms of CPU": cpu, "MiB of heap": heap });
      server = next;
    }
    print(`a deploy with ${title}`, turns);
  }
  await deploys("no runs");
  const started = Math.min(STARTED, Number(count));
  await server.ask("long", { runs: started });
  while ((await server.ask("stats")).number("objects") > 0) await pause(1_000);
  // The copies are in the partitions of their originals. That does not matter, as nobody loads them.
  await sql(
    database.url,
    `set search_path = devts;
     create temporary table copies as select id as original, gen_random_uuid() as id, n as copy
       from (select id from keys where feature = 'bench/long/workflow') runs,
         generate_series(2, ${Math.round(Number(count) / started)}) n;
     insert into keys select copies.id, feature, part, key || copy, epoch, n, size, due
       from copies join keys on keys.id = original;
     insert into rows select copies.id, slot, long_name, value from copies join rows on rows.id = original;
     analyze`,
  );
  await sql(database.url, "checkpoint");
  const [{ runs } = {}] = await sql(
    database.url,
    "select count(*) as runs from devts.keys",
  );
  await deploys(`${runs} sleeping runs`);
}

async function kill(): Promise<void> {
  const file = `${await newFolder(stack)}/steps`;
  await Deno.writeTextFile(file, "");
  const read = async (): Promise<number[][]> =>
    (await Deno.readTextFile(file)).split("\n").slice(0, -1).map((line) =>
      line.split(" ").map(Number)
    );
  const times: number[] = [];
  while (times.length < 5) {
    const servers = [await serve(), await serve(), await serve()] as const;
    await balanced(...servers);
    await servers[1].ask("long", { runs: 500, file });
    while ((await read()).length < 500) await pause(50);
    const lost =
      (await read()).filter(([pid]) => pid === servers[0].pid).length;
    const killed = now();
    await servers[0].kill();
    while ((await read()).length < 500 + lost) await pause(50);
    times.push(Math.max(...(await read()).map(([, at = 0]) => at)) - killed);
    print(`${lost} runs have resumed`, [{ ms: times.at(-1) ?? NaN }]);
    await Promise.all(servers.map((one) => one.kill()));
    await sql(database.url, "drop schema devts cascade");
    await Deno.writeTextFile(file, "");
  }
}

const run = new Map(Object.entries({ steps, jobs, sleepers, kill }))
  .get(String(scenario));
if (!run) throw new TypeError("Name a scenario: steps, jobs, sleepers or kill");
await run();
