/** Searches are right or reject after an upgrade and after restores, also if 0.6.0 has written after a rollback. */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import { freePort } from "../../tools/runner/_ports.ts";
import { ROOT } from "../../tools/members.ts";
import { CommandProcess } from "../harness/command_process.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const PROGRAM = new URL("../harness/labels_program.ts", import.meta.url);
const STATES = ["open", "paid", null];
const previous = await sharedCheckoutOf(PREVIOUS);
/** It knows no labels. */
const version6 = await sharedCheckoutOf("0.6.0");

class Server extends CommandProcess {
  constructor(id: string, place: string, root: URL) {
    const config = new URL("deno.json", root).pathname;
    super([
      Deno.execPath(),
      "run",
      "-A",
      "--config",
      config,
      PROGRAM.pathname,
      id,
      place,
      `${root !== version6}`,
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
  assert(previous && version6);
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const join = ids.map(() => `tcp://127.0.0.1:${freePort()}`);
  const servers = new Map<string, Server>();
  async function start(id: string, root: URL): Promise<Server> {
    const server = stack.use(new Server(id, url ?? folder, root));
    servers.set(id, server);
    await server.ask("start", { listen: join[ids.indexOf(id)], join });
    return server;
  }
  /** Stops all servers before it starts any. Returns the first one. */
  async function replaceAll(root: URL): Promise<Server> {
    for (const server of servers.values()) await server.kill();
    servers.clear();
    const [first] = await Promise.all(ids.map((id) => start(id, root)));
    assert(first);
    return first;
  }
  const first = await replaceAll(version6);
  await first.ask("put", statesOf(0));
  await first.ask("backup", `${folder}/old`);
  const labelled = await replaceAll(previous);
  await assertFinds(labelled, 0);
  await labelled.ask("put", statesOf(1));
  await labelled.ask("backup", `${folder}/new`);

  // These changes are stored without their entries in the index.
  await (await replaceAll(version6)).ask("put", statesOf(2));
  const a = await replaceAll(ROOT);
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
  name: "labels on SQLite survive a rollback, an upgrade and restores",
  ignore: previous === null,
  fn: () => upgrade(["a", "b", "c"]),
});

Deno.test({
  name: "labels on PostgreSQL survive a rollback, an upgrade and restores",
  ignore: previous === null || !POSTGRES_BIN,
  async fn() {
    await using database = await Postgres.start();
    await upgrade(["a", "b"], database.url);
  },
});
