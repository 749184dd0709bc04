/** A ledger of objects, published events and workflows keeps its total through kills, live backups and moves. */
import { isDeepStrictEqual } from "node:util";
import { assert, assertEquals } from "@std/assert";
import { propertiesOf } from "@devts/node/internal";
import {
  PgBouncer,
  PGBOUNCER_BIN,
  Postgres,
  POSTGRES_BIN,
} from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";
import { CommandProcess } from "../harness/command_process.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const PROGRAM =
  new URL("../harness/ledger_program.ts", import.meta.url).pathname;
const RUN = ["run", "-A", "--no-check"];
const OLD = await sharedCheckoutOf(PREVIOUS);

/** A process of the bank. */
class Server extends CommandProcess {
  readonly #root: URL;

  constructor(place: readonly string[], root = ROOT) {
    const config = `--config=${new URL("deno.json", root).pathname}`;
    super([Deno.execPath(), ...RUN, config, PROGRAM, ...place]);
    this.#root = root;
  }

  async ask(verb: string): Promise<unknown> {
    return (await this.command(verb, [])).value;
  }

  async list(verb: "started" | "done"): Promise<string[]> {
    const ids = await this.ask(verb);
    assert(Array.isArray(ids));
    return ids.map(String);
  }

  /** Starts transfers without end. Resolves to the ids of those so far, once there are enough. */
  async load(): Promise<string[]> {
    const before = (await this.list("started")).length;
    await this.ask("load");
    await eventually(async () =>
      (await this.list("started")).length >= before + 30
    );
    return await this.list("started");
  }

  /** Runs the command line of its release, and returns its warnings. */
  async devts(...args: string[]): Promise<unknown> {
    const cli = new URL("devts/cli/mod.ts", this.#root).pathname;
    const join = ["--join", String(await this.ask("address"))];
    const output = await new Deno.Command(Deno.execPath(), {
      args: [...RUN, cli, ...args, ...join, "--cluster", "bank", "--json"],
    }).output();
    const decoder = new TextDecoder();
    assert(output.success, decoder.decode(output.stderr));
    return propertiesOf(JSON.parse(decoder.decode(output.stdout))).warnings;
  }

  /** Checks that each transfer ends with one debit, one event and one credit, and that some are among them. */
  async audit(acknowledged: readonly string[]): Promise<void> {
    let found: unknown;
    let right: unknown;
    let done: string[] = [];
    await eventually(async () => {
      found = await this.ask("audit");
      done = await this.list("done");
      const { length } = done;
      const counts = { debits: length, credits: length, events: length };
      right = { balance: 0, ...counts, runs: length, open: 0 };
      return isDeepStrictEqual(found, right);
    }).catch(() => {});
    assertEquals(found, right, this.log);
    assertEquals(acknowledged.filter((id) => !done.includes(id)), []);
    // The next transfer must not get the number of an earlier one.
    assert(Number(await this.ask("last")) >= Math.max(...done.map(Number)));
  }
}

Deno.test({
  name: "a ledger keeps its total",
  ignore: POSTGRES_BIN === undefined,
}, async (test) => {
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const database = stack.use(await Postgres.start());
  const { url } = PGBOUNCER_BIN
    ? stack.use(await PgBouncer.start(database))
    : database;
  const file = `${folder}/bank.devts`;
  const start = async (...place: string[]): Promise<Server> => {
    const server = stack.use(new Server(place));
    await server.ask("address");
    return server;
  };
  const acknowledged: string[] = [];
  let server = await start(`${folder}/first.db`);
  let other: Server | null = null;

  /** Backs up under load, kills all servers, and restores elsewhere. */
  const recoverIn = async (...place: string[]): Promise<void> => {
    acknowledged.push(...await server.load());
    assertEquals(await server.devts("backup", file), undefined);
    await Promise.all([server.kill(), other?.kill()]);
    server = await start(...place);
    await server.devts("restore", file);
    await server.audit(acknowledged);
  };

  /** Moves under load. No transfer is lost that was acknowledged before the freeze. */
  const moveTo = async (...place: string[]): Promise<void> => {
    await server.load();
    await server.devts("backup", file, "--freeze");
    acknowledged.push(...await server.list("started"));
    await server.kill();
    server = await start(...place);
    await server.devts("restore", file);
    await server.audit(acknowledged);
  };

  const steps: Record<string, () => Promise<void>> = {
    async "through a kill on SQLite"() {
      acknowledged.push(...await server.load());
      await server.kill();
      server = await start(`${folder}/first.db`);
      await server.audit(acknowledged);
    },
    "through a live backup of SQLite": () => recoverIn(url, "first"),
    async "through a kill on PostgreSQL"() {
      const victim = await start(url, "first");
      acknowledged.push(...await victim.load());
      await victim.kill();
      other = await start(url, "first");
      await server.audit(acknowledged);
    },
    "through a live backup of two servers on PostgreSQL": () =>
      recoverIn(`${folder}/second.db`),
    "through a move to PostgreSQL": () => moveTo(url, "second"),
    "through a move to SQLite": () => moveTo(`${folder}/third.db`),
  };
  for (const [name, step] of Object.entries(steps)) {
    if (!await test.step(name, step)) return;
  }
});

Deno.test({
  name:
    `a live backup of ${PREVIOUS} is a snapshot, which this release restores`,
  ignore: OLD === null,
}, async () => {
  assert(OLD);
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const file = `${folder}/bank.devts`;
  const source = stack.use(new Server([`${folder}/source.db`], OLD));
  const acknowledged = await source.load();
  assertEquals(await source.devts("backup", file), undefined);
  await source.kill();
  const target = stack.use(new Server([`${folder}/target.db`]));
  await target.devts("restore", file);
  await target.audit(acknowledged);
});
