/**
 * A SQLite file beside tools, copies and second servers, each in a process of its own. `RUNTIMES=node,bun` adds other
 * runtimes; `deno task npm` has to come first.
 */
import { DatabaseSync } from "node:sqlite";
import { assertEquals, assertMatch } from "@std/assert";
import { ROOT } from "../../tools/members.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";
import {
  deno,
  fileAlone,
  type Runtime,
  RUNTIMES,
  Server,
} from "../harness/_sqlite_servers.ts";
import { eventually } from "../../node/tests/_support.ts";

/** It knows no lock file, so it can open a file that is in use. */
const OLD = await sharedCheckoutOf("0.5.0");
const WITHOUT_SUMS = await sharedCheckoutOf("0.7.0");
const previous = await sharedCheckoutOf(PREVIOUS);
const IN_USE = /^refused: Cannot \w+ \S+: another process has it open/;
const NOT_OWN = /^refused: Cannot write \S+: another (process|server) has/;
const PYTHON = new Deno.Command("sh", { args: ["-c", "command -v python3"] })
  .outputSync().success;
const VISITOR = `
import sqlite3, sys
for line in sys.stdin:
    tool = sqlite3.connect(sys.argv[1])
    tool.execute("SELECT * FROM devts").fetchall()
    tool.close()
    print("done")
`;

/** A file in a folder of its own, and its servers. */
class Site {
  readonly folder = Deno.realPathSync(Deno.makeTempDirSync());
  readonly path = `${this.folder}/shop.db`;
  readonly #servers: Server[] = [];
  #visitor: Server | null = null;

  constructor(readonly runtime: Runtime) {}

  async start(runtime = this.runtime): Promise<Server> {
    const server = new Server([...runtime(this.path), this.path]);
    this.#servers.push(server);
    server.state = await server.line();
    return server;
  }

  /** Starts a server that has committed the row "a". */
  async first(): Promise<Server> {
    const server = await this.start();
    assertEquals(await server.ask("set a"), "done");
    return server;
  }

  /** Starts a second server once the first has lost its locks. That takes them again each second, and may be faster. */
  async beside(
    first: Server,
    ends: string,
    runtime?: Runtime,
  ): Promise<Server> {
    for (;;) {
      await first.dropLocks(ends);
      const second = await this.start(runtime);
      first.resume();
      if (second.state === "open") return second;
      assertMatch(second.state, IN_USE);
    }
  }

  /** Kills all servers, and returns the keys that the next one finds. */
  async keysAfterCrash(): Promise<string[]> {
    for (const server of this.#servers) await server.kill();
    return (await (await this.start()).ask("keys")).split(",");
  }

  /** Opens the file as an SQLite client does. */
  tool(path = this.path): DatabaseSync {
    return new DatabaseSync(path, { timeout: 5_000 });
  }

  /** Opens the file, counts its rows, and closes it. */
  look(path = this.path): number {
    using tool = this.tool(path);
    const sql = 'SELECT count(*) AS count FROM "state:seats"';
    return Number(tool.prepare(sql).get()?.count);
  }

  /** Opens and closes the file in Python. Without a lock on the file, that deletes the log. Deno's SQLite is too new for it. */
  async visit(): Promise<void> {
    if (!PYTHON) return void this.look();
    this.#visitor ??= new Server(["python3", "-uISc", VISITOR, this.path]);
    assertEquals(await this.#visitor.ask("visit"), "done");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const server of this.#servers) await server.kill();
    await this.#visitor?.kill();
    await Deno.remove(this.folder, { recursive: true });
  }
}

for (const [name, runtime] of Object.entries(RUNTIMES)) {
  Deno.test(`${name}: tools copy a file in use, and checkpoint it as Litestream does`, async () => {
    await using site = new Site(runtime);
    const first = await site.first();
    await first.ask("load");
    using tool = site.tool();
    tool.exec("CREATE TABLE _litestream_seq (id INTEGER PRIMARY KEY, seq)");
    for (let seq = 0; seq < 5; seq++) {
      tool.exec(`REPLACE INTO _litestream_seq VALUES (1, ${seq})`);
      tool.exec("PRAGMA wal_checkpoint(TRUNCATE)");
    }
    const count = Number(await first.ask("stop"));
    const copy = `${site.folder}/copy.db`;
    tool.prepare("VACUUM INTO ?").run(copy);
    assertEquals(site.look(copy), count + 1);
    assertMatch((await site.start()).state, IN_USE);
    // The tool stays while its server restarts.
    assertEquals((await site.keysAfterCrash()).length, count + 1);
  });

  Deno.test(`${name}: no commit is lost after a copy has dropped the lock, and a tool has deleted the log`, async () => {
    await using site = new Site(runtime);
    const first = await site.first();
    await first.ask("read ");
    await site.visit();
    assertEquals(await first.ask("set b"), "done");
    await Deno.remove(`${site.path}-wal`);
    assertEquals(await first.ask("set c"), "done");
    assertEquals(await site.keysAfterCrash(), ["a", "b", "c"]);
  });

  Deno.test(`${name}: after a copy of the folder, only one of two servers commits`, async () => {
    await using site = new Site(runtime);
    const first = await site.first();
    const second = await site.beside(first, ",-wal,-shm,-lock");
    assertMatch(await first.ask("set late"), NOT_OWN);
    assertEquals(await second.ask("set b"), "done");
    assertEquals(await second.ask("close"), "done");
    assertMatch(await first.ask("set later"), NOT_OWN);
    await first.ask("close");
    assertEquals(await site.keysAfterCrash(), ["a", "b"]);
  });

  Deno.test(`${name}: a server commits nothing once another one has opened its file`, async () => {
    await using site = new Site(runtime);
    const first = await site.first();
    await Deno.remove(`${site.path}-lock`);
    const second = await site.start();
    assertEquals(second.state, "open");
    assertMatch(await first.ask("set late"), /another server has opened it/);
    await first.ask("close");
    assertEquals(await second.ask("set b"), "done");
    assertMatch((await site.start()).state, IN_USE);
    assertEquals(await site.keysAfterCrash(), ["a", "b"]);
  });

  Deno.test({
    name: `${name}: a server and one of ${PREVIOUS} respect each other's lock`,
    ignore: previous === null,
    async fn() {
      const old = (): string[] => deno(previous ?? ROOT, "-A");
      await using site = new Site(runtime);
      const first = await site.start(old);
      assertMatch((await site.start()).state, IN_USE);
      assertEquals(await first.ask("set a"), "done");
      await first.ask("close");
      const second = await site.start();
      assertMatch((await site.start(old)).state, IN_USE);
      assertEquals(await second.ask("set b"), "done");
      assertEquals(await site.keysAfterCrash(), ["a", "b"]);
    },
  });

  Deno.test({
    name:
      `${name}: rows get checksums after an upgrade from 0.7.0, also after its rollback from ${PREVIOUS}`,
    ignore: WITHOUT_SUMS === null,
    async fn() {
      await using site = new Site(runtime);
      const runs = { b: () => deno(previous ?? ROOT, "-A"), c: runtime };
      for (const [added, next] of Object.entries(runs)) {
        const old = await site.start(() => deno(WITHOUT_SUMS ?? ROOT, "-A"));
        assertEquals(await old.ask("change a"), "done");
        assertEquals(await old.ask(`set ${added}`), "done");
        await old.kill();
        const upgraded = await site.start(next);
        assertMatch(await upgraded.ask("keys"), /^a,b/);
        await eventually(() => {
          using tool = site.tool();
          return !tool.prepare('SELECT 1 FROM "state:seats" WHERE sum IS NULL')
            .get();
        });
        await upgraded.kill();
      }
      assertEquals(await site.keysAfterCrash(), ["a", "b", "c"]);
    },
  });

  Deno.test({
    name: `${name}: a server of 0.5.0 refuses a file whose lock was lost`,
    ignore: OLD === null,
    async fn() {
      await using site = new Site(runtime);
      const first = await site.first();
      await first.dropLocks("");
      const second = await site.start(() => deno(OLD ?? ROOT, "-A"));
      first.resume();
      assertMatch(second.state, /^refused: /);
      assertEquals(await first.ask("set b"), "done");
      assertEquals(await site.keysAfterCrash(), ["a", "b"]);
    },
  });
}

for (const [name, runtime] of Object.entries({ ...RUNTIMES, fileAlone })) {
  Deno.test(`${name}: no commit is lost between copies and tools under load`, async () => {
    await using site = new Site(runtime);
    const first = await site.first();
    for (let round = 0; round < 40; round++) {
      await first.ask("read ");
      // The commit meets the tool while that closes the file.
      const [, answer] = await Promise.all([
        site.visit(),
        first.ask(`set ${round}`),
      ]);
      assertEquals(answer, "done");
    }
    assertEquals((await site.keysAfterCrash()).length, 41);
  });
}

Deno.test({
  name: "on Linux, a commit takes the lock on the index of the log again",
  ignore: Deno.build.os !== "linux",
  async fn() {
    await using site = new Site(() => deno(ROOT, "-A"));
    const first = await site.first();
    await first.ask("read -shm");
    assertEquals(await first.ask("set b"), "done");
    const { ino } = await Deno.stat(`${site.path}-shm`);
    assertMatch(await Deno.readTextFile("/proc/locks"), RegExp(`:${ino} 128 `));
  },
});

Deno.test("with permissions for the file alone, tools read it, and a second server is refused", async () => {
  await using site = new Site(fileAlone);
  const first = await site.first();
  assertEquals(site.look(), 1);
  assertMatch((await site.start()).state, IN_USE);
  await first.ask("read ");
  await site.visit();
  // It changes nothing, and a tool deletes an empty log without writing to the file.
  assertEquals(await first.ask("set a"), "done");
  await first.ask("read ");
  await site.visit();
  assertEquals(await first.ask("set b"), "done");
  assertEquals(await site.keysAfterCrash(), ["a", "b"]);
});
