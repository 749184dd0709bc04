/** Real servers of the previous release beside new ones: whichever side runs first keeps serving, and loses nothing. */
import { DatabaseSync } from "node:sqlite";
import { assert, assertEquals, assertRejects } from "@std/assert";
// @ts-types="@types/pg"
import pg from "pg";
import { run } from "../../devts/cli/_run.ts";
import { Postgres, POSTGRES_BIN, sql } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import { NatsServer, SERVER } from "../../routing/nats/_nats_server.ts";
import { OLD, type Server, Site } from "../harness/_upgrade_servers.ts";
import { NodeProcess } from "../harness/process.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const ON_SQLITE = { ignore: OLD === null };
const ON_POSTGRES = { ignore: OLD === null || !POSTGRES_BIN };

async function assertStarting(...servers: Server[]): Promise<void> {
  for (const server of servers) {
    assertEquals(await server.ask("program.state"), "starting", server.log);
  }
}

function versionOf(file: string): unknown {
  using database = new DatabaseSync(file, { readOnly: true });
  return database.prepare("PRAGMA user_version").get()?.user_version;
}

async function schemaOf(url: string): Promise<unknown> {
  return (await sql(url, "select max(version) from devts.migrations"))[0]?.max;
}

Deno.test(
  `a single server and one of ${PREVIOUS} refuse each other's file`,
  ON_SQLITE,
  async () => {
    await using site = new Site(["a"]);
    const [old] = await site.start("old");
    await old.ask("hall.say", "first");
    const early = site.spawn("new", "a", { listen: "tcp://127.0.0.1:0" });
    await assertRejects(() => early.started(), Error, "an earlier release");
    await early.kill();
    await old.ask("hall.say", "second");
    assertEquals(versionOf(site.fileOf("a")), 1);
    await old.kill();

    const [upgraded] = await site.start("new");
    await upgraded.ask("hall.say", "third");
    // The new version is only in the write-ahead log.
    await upgraded.kill();
    const late = site.spawn("old", "a");
    await assertRejects(() => late.started(), Error, "it has version 2");
    await late.kill();
    const [again] = await site.start("new");
    assertEquals(await again.ask("hall.lines"), ["first", "second", "third"]);
  },
);

Deno.test(
  `replicas wait for those of ${PREVIOUS}, and then refuse them`,
  ON_SQLITE,
  async (test) => {
    await using site = new Site(["a", "b", "c"]);
    const [a, b, c] = await site.start("old");
    assert(b && c);
    await a.ask("hall.say", "first");
    await c.stop();
    const before = await Deno.readFile(site.fileOf("c"));
    let oldC = c;
    let waiting: Server[] = [];

    const steps: Record<string, () => Promise<void>> = {
      async "a new server names them, and leaves its file to the old release"() {
        const early = site.spawn("new", "c");
        await early.logs("start() waits for the old nodes to stop");
        for (const id of "ab") await early.logs(`runs on node "${id}"`);
        await a.ask("hall.say", "second");
        await assertStarting(early);
        await assertRejects(
          () => site.devts("new", "objects", "keys", "rooms"),
          Error,
          'runs on node "a"',
        );
        await early.stop();
        assertEquals(await Deno.readFile(site.fileOf("c")), before);
        oldC = await site.spawn("old", "c").started();
        await oldC.ask("hall.say", "third");
      },
      async "a majority of new servers waits too, and goes on once the last old one is killed"() {
        await Promise.all([b.kill(), oldC.kill()]);
        waiting = [site.spawn("new", "b"), site.spawn("new", "c")];
        // The third report comes after 14 s, and the fourth after any time limit.
        await eventually(() =>
          waiting.every(({ log }) => log.split('to stop: "a"').length > 4)
        );
        await assertStarting(...waiting);
        assertEquals(["b", "c"].map((id) => versionOf(site.fileOf(id))), [
          1,
          1,
        ]);
        await a.kill();
        for (const server of waiting) await server.started();
      },
      async "an old server with an old file is refused, and does no harm"() {
        const [server] = waiting;
        assert(server);
        const late = site.spawn("old", "a");
        await assertRejects(() => late.started(), Error, 'runs on node "a"');
        await server.logs('runs on node "a"');
        await server.ask("hall.say", "fourth");
        await late.kill();
        const last = await site.spawn("new", "a").started();
        await server.kill();
        assertEquals(await last.ask("hall.lines"), [
          "first",
          "second",
          "third",
          "fourth",
        ]);
      },
    };
    for (const [name, step] of Object.entries(steps)) {
      if (!await test.step(name, step)) return;
    }
  },
);

for (const version of ["0.2.0", PREVIOUS] as const) {
  const root = await sharedCheckoutOf(version);
  Deno.test({
    name: `a node of ${version} that has only events and state is refused`,
    ignore: root === null,
  }, async () => {
    assert(root);
    await using node = new NodeProcess({});
    await using old = new NodeProcess({}, { root });
    const address = await node.listen();
    await assertRejects(
      () => old.order("join", address),
      Error,
      "a release before",
    );
  });
}

Deno.test({
  name: `with NATS, a node and one of ${PREVIOUS} do not become members`,
  ignore: OLD === null || !SERVER,
}, async () => {
  assert(OLD);
  await using nats = await NatsServer.start();
  const settings = { router: "nats", servers: [nats.url] } as const;
  await using old = new NodeProcess({ ...settings, id: "old" }, { root: OLD });
  await using node = new NodeProcess(settings);
  await Promise.all([old.order("join"), node.order("join")]);
  await eventually(() => node.log.includes('runs on node "old"'));
  for (const one of [old, node]) {
    assertEquals(await one.order("members", 0), []);
  }
});

Deno.test({
  name: `with NATS, a server with a new file waits for one of ${PREVIOUS}`,
  ignore: OLD === null || !SERVER,
}, async () => {
  await using nats = await NatsServer.start();
  await using site = new Site(["a"]);
  const old = await site.spawn("old", "a", { nats: nats.url }).started();
  const server = site.spawn("new", "b", { nats: nats.url });
  await server.logs('the old nodes to stop: "a"');
  await assertStarting(server);
  await old.stop();
  await server.started();
});

Deno.test(
  `on PostgreSQL, new servers wait for each node of ${PREVIOUS}, and then refuse them`,
  ON_POSTGRES,
  async (test) => {
    await using database = await Postgres.start();
    const { url } = database;
    await using site = new Site(["old"], url);
    const [old] = await site.start("old");
    await old.ask("hall.say", "first");
    const caller = await site.spawn("old", "web", {
      cluster: "blog",
      postgres: { callOnly: true, relay: true },
    }).started();
    const names = '"old" of cluster "shop", "web" of cluster "blog"';
    await sql(
      url,
      `create role app login password 'app'; grant usage on schema devts to app;
      grant execute on function devts.call to app`,
    );
    const server = site.spawn("new", "new");

    const steps: Record<string, () => Promise<void>> = {
      async "servers, `devts schema` and the command line change nothing"() {
        const place = Object.assign(new URL(url), {
          username: "app",
          password: "app",
        }).href;
        const limited = site.spawn("new", "limited", {
          place,
          postgres: { callOnly: true, relay: true },
        });
        for (const one of [server, limited]) await one.logs(names);
        await assertStarting(server, limited);
        await limited.stop();
        await assertRejects(
          async () =>
            await sql(url, (await run("schema", "--role", "app")).out),
          Error,
          names,
        );
        await assertRejects(
          () => site.devts("new", "objects", "keys", "rooms"),
          Error,
          "an earlier release",
        );
        await old.ask("hall.say", "second");
        assertEquals(await schemaOf(url), 6);
        assertEquals(
          await sql(url, "select id from devts.admissions order by id"),
          [{ id: "old" }, { id: "web" }],
        );
      },
      async "an outage of the database does not make old servers seem gone"() {
        await database.crash();
        // Their heartbeats would otherwise be too recent.
        const crashedAt = performance.now();
        await eventually(() => performance.now() - crashedAt > 11_000);
        await database.restart();
        await old.ask("hall.say", "third");
        // Until then, it would not log the cause of a further failure.
        await old.logs("answers again");
        assertEquals(await schemaOf(url), 6);
      },
      async "a server goes on once they are gone, and one that was only paused commits nothing"() {
        await caller.kill();
        old.signal("SIGSTOP");
        await server.started();
        assertEquals(await schemaOf(url), 7);
        old.signal("SIGCONT");
        old.ask("hall.say", "paused").catch(() => {});
        await old.logs("a newer devts has upgraded the schema");
        await server.ask("hall.say", "fourth");
        await old.kill();
      },
      async "an old server that starts later is refused"() {
        const late = site.spawn("old", "late");
        await assertRejects(() => late.started(), Error, "to version 7");
        assertEquals(await server.ask("hall.lines"), [
          "first",
          "second",
          "third",
          "fourth",
        ]);
      },
    };
    for (const [name, step] of Object.entries(steps)) {
      if (!await test.step(name, step)) return;
    }
  },
);

Deno.test(
  `a server of ${PREVIOUS} that starts during the migration never serves`,
  ON_POSTGRES,
  async () => {
    await using database = await Postgres.start();
    const { url } = database;
    await using site = new Site(["a"], url);
    const [first] = await site.start("old");
    await first.ask("hall.say", "first");
    await first.stop();
    const admin = site.adopt(new pg.Client(url), (client) => client.end());
    await admin.connect();
    await admin.query(`begin; ${(await run("schema")).out}`);
    const late = site.spawn("old", "late");
    // It has found version 6.
    await eventually(async () =>
      (await sql(url, "select from pg_locks where not granted")).length > 0
    );
    await admin.query("commit");
    late.ask("hall.say", "late").catch(() => {});
    await assertRejects(() => late.started(), Error, "a newer devts");
    const [server] = await site.start("new");
    assertEquals(await server.ask("hall.lines"), ["first"]);
  },
);
