/**
 * Runs finish on real processes, and repeat no completed step, whatever happens to the servers and the database.
 * With `RUNTIMES=node,bun` after `deno task npm`, the workers also run on those.
 */
import { assert, assertEquals } from "@std/assert";
import { DatabaseAddress } from "../../devts/postgres/_proxy.ts";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";
import type { Server } from "../harness/postgres_fleet.ts";
import { PROGRAM, WorkflowFleet } from "../harness/_workflows_fleet.ts";
import { freePort } from "../../tools/runner/_ports.ts";

const runtimes = Deno.env.get("RUNTIMES")?.split(",") ?? [];

/** Returns a function that returns the command of each runtime in turn, or `undefined` for Deno. */
async function commandsIn(folder: string): Promise<() => string[] | undefined> {
  const program = `${folder}/program.ts`;
  if (runtimes.length > 0) {
    await Deno.writeTextFile(`${folder}/package.json`, '{"type":"module"}');
    await Deno.copyFile(PROGRAM, program);
    const { code, stderr } = await new Deno.Command("npm", {
      args: [
        ...["install", "--install-links", "--ignore-scripts", "--prefix"],
        ...[folder, new URL("dist", ROOT).pathname, "pg@8"],
      ],
    }).output();
    assertEquals(code, 0, new TextDecoder().decode(stderr));
  }
  const all = [...runtimes.map((runtime) => [runtime, program]), undefined];
  let count = 0;
  return () => all[count++ % all.length];
}

async function stop(server: Server, signal: Deno.Signal): Promise<void> {
  server.signal(signal);
  await server.exited;
}

Deno.test({
  name:
    "500 runs finish through kills, deploys with changed code, and a failover of PostgreSQL",
  ignore: POSTGRES_BIN === undefined,
}, async () => {
  await using primary = await Postgres.start();
  await using address = await DatabaseAddress.of(primary);
  await using fleet = new WorkflowFleet(500);
  const next = await commandsIn(fleet.folder);
  const { url } = address;
  const start = (first = "charge"): Promise<Server> =>
    fleet.start({ url, first }, next());
  const workers = await Promise.all([start(), start()]);
  const web = await fleet.start({ url, callOnly: true });
  /** Starts a further worker, and stops the oldest one. */
  const replace = async (
    signal: Deno.Signal,
    first?: string,
  ): Promise<void> => {
    workers.push(await start(first));
    for (const oldest of workers.splice(0, 1)) await stop(oldest, signal);
  };
  const blocked = async (): Promise<string[]> =>
    [await web.ask("list", "blocked")].flat().map(String);
  await web.ask("start", ...fleet.ids);
  await fleet.progress();

  for (const _ of [1, 2]) {
    await replace("SIGKILL");
    await fleet.progress();
  }
  assert(fleet.interrupted() > 0);

  // All runs have passed the step that this deploy renames.
  await replace("SIGTERM", "bill");
  await replace("SIGTERM", "bill");
  await eventually(async () => (await blocked()).length === fleet.ids.length);
  await replace("SIGTERM");
  await replace("SIGTERM");
  // This spares the minute until they try again.
  await web.ask("retry", ...await blocked());
  await fleet.progress();

  // The standby has all commits, as with synchronous replication.
  address.moveTo(null);
  await using standby = await primary.copy("standby");
  await primary.crash();
  address.moveTo(standby);
  await replace("SIGKILL");
  await fleet.progress();

  assertEquals(await fleet.violations(web), [], fleet.log);
  const all = [...fleet.executions().values()].flat();
  assert(all.every(({ pid }) => pid !== web.pid));
  assertEquals(await web.ask("list", "running"), []);
});

Deno.test("runs finish through a kill and a deploy of three servers on SQLite", async () => {
  await using fleet = new WorkflowFleet(100);
  const next = await commandsIn(fleet.folder);
  const voters = Object.fromEntries(
    ["a", "b", "c"].map((id) => [id, `tcp://127.0.0.1:${freePort()}`]),
  );
  const start = (id: string): Promise<Server> =>
    fleet.start(
      { replica: { id, voters, folder: `${fleet.folder}/${id}` } },
      next(),
    );
  const [a, b] = await Promise.all([start("a"), start("b"), start("c")]);
  await a.ask("start", ...fleet.ids);
  await fleet.progress();
  await stop(a, "SIGKILL");
  await fleet.progress();
  const restarted = await start("a");
  await stop(b, "SIGTERM");
  await start("b");
  await fleet.progress();
  assertEquals(await fleet.violations(restarted), [], fleet.log);
});
