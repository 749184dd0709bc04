/** Searches are right or reject through a rolling upgrade from 0.6.0, a rollback and restores. */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { Postgres, POSTGRES_BIN } from "../devts/postgres/_server.ts";
import { eventually } from "../node/tests/_support.ts";
import { freePort } from "../tools/_ports.ts";
import { CommandProcess } from "./harness/command_process.ts";
import { sharedCheckoutOf } from "./harness/released.ts";

const PROGRAM = new URL("./harness/labels_program.ts", import.meta.url);
const STATES = ["open", "paid", null];
const root = await sharedCheckoutOf("0.6.0");

class Server extends CommandProcess {
  constructor(id: string, place: string, isNew: boolean) {
    const config = `${isNew ? "" : root?.pathname}deno.json`;
    super([
      Deno.execPath(),
      "run",
      "-A",
      "--config",
      config,
      PROGRAM.pathname,
      id,
      place,
      `${isNew}`,
    ]);
  }

  async ask(verb: string, args?: unknown): Promise<unknown> {
    return (await this.command(verb, args)).result;
  }
}

/** Returns the state of each order after a round of writes. Each round changes all, and erases a third. */
function statesOf(round: number): [string, string | null][] {
  return Array.from(
    { length: 90 },
    (_, n) => [`o${n}`, STATES[(n + round) % 3] ?? null],
  );
}

function keysOf(round: number, ...states: string[]): string[] {
  return statesOf(round).filter(([, state]) => states.includes(state ?? ""))
    .map(([key]) => key).sort();
}

/** Waits until searches no longer reject. Their first answers must be right. */
async function assertFinds(server: Server, round: number): Promise<void> {
  for (const state of ["open", "paid"]) {
    await eventually(async () => {
      const found = await server.ask("find", state).catch((error) =>
        assertStringIncludes(`${error}`, "SearchError")
      );
      if (found) assertEquals(found, [keysOf(round, state), 30]);
      return Boolean(found);
    });
  }
  assertEquals(await server.ask("keys"), keysOf(round, "open", "paid"));
}

async function upgrade(ids: readonly string[], url?: string): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const join = ids.map(() => `tcp://127.0.0.1:${freePort()}`);
  const servers = new Map<string, Server>();
  async function replace(id: string, isNew: boolean): Promise<Server> {
    await servers.get(id)?.ask("drain");
    await servers.get(id)?.kill();
    const server = stack.use(new Server(id, url ?? folder, isNew));
    servers.set(id, server);
    await server.ask("start", { listen: join[ids.indexOf(id)], join });
    return server;
  }
  const [first] = await Promise.all(ids.map((id) => replace(id, false)));
  assert(first);
  await first.ask("put", statesOf(0));
  await first.ask("backup", `${folder}/old`);

  const a = await replace("a", true);
  await a.ask("put", statesOf(1));
  await assertRejects(
    () => a.ask("find", "open"),
    Error,
    "results could be missing",
  );
  for (const id of ids.slice(1)) await replace(id, true);
  await assertFinds(a, 1);
  await a.ask("backup", `${folder}/new`);

  // With SQLite, a majority of the disks now stores changes without their entries.
  for (const id of ids.slice(1)) await replace(id, false);
  await eventually(async () => await servers.get("b")?.ask("owned") !== 0);
  await a.ask("put", statesOf(2));
  await assertRejects(
    () => a.ask("find", "open"),
    Error,
    "results could be missing",
  );
  for (const id of ids.slice(1)) await replace(id, true);
  await assertFinds(a, 2);

  for (const [round, file] of ["old", "new"].entries()) {
    await a.ask("restore", `${folder}/${file}`);
    await assertFinds(a, round);
  }

  const relabelled = await a.ask("relabelled");
  await servers.get("b")?.kill();
  await a.ask("put", statesOf(0));
  assertEquals(await a.ask("find", "open"), [keysOf(0, "open"), 30]);
  assertEquals(await a.ask("relabelled"), relabelled);
  assert(!a.log.includes("outdated labels"), a.log);
}

Deno.test({
  name: "labels on SQLite survive an upgrade, a rollback and restores",
  ignore: root === null,
  fn: () => upgrade(["a", "b", "c"]),
});

Deno.test({
  name: "labels on PostgreSQL survive an upgrade, a rollback and restores",
  ignore: root === null || !POSTGRES_BIN,
  async fn() {
    await using database = await Postgres.start();
    await upgrade(["a", "b"], database.url);
  },
});
