/** Everything that stores, on PostgreSQL: on a real server if one is installed, and on PGlite otherwise. */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { PGlite } from "@electric-sql/pglite";
import pg from "pg";
import postgresJs from "postgres";
import { createNode } from "@devts/devts";
import { coordination } from "@devts/node/coordination";
import { KeyedObject, objects } from "@devts/node/objects";
import { natsRouter } from "@devts/routing/nats";
import { map, presence } from "@devts/node/state";
import { eventually, Log } from "../../node/tests/_support.ts";
import { NatsServer, SERVER as NATS } from "../../routing/nats/_nats_server.ts";
import { documents } from "../documents/mod.ts";
import { jobs } from "../jobs/mod.ts";
import { rateLimit } from "../rate_limit/mod.ts";
import { sessions } from "../sessions/mod.ts";
import { TestDatabase } from "./_database.ts";
import { PgBouncer, PGBOUNCER_BIN, Postgres, POSTGRES_BIN } from "./_server.ts";
import { postgres, type PostgresClient, type PostgresOptions } from "./mod.ts";

class Room extends KeyedObject<unknown> {
  say(line: unknown): number {
    this.store.append("line/", line);
    this.emit(line);
    return this.lines().length;
  }
  lines(): unknown[] {
    return this.store.list("line/");
  }
  fill(rows: number): void {
    for (let i = 0; i < rows; i++) {
      this.store.set(`big/${i}`, new Uint8Array(500_000).fill(i));
    }
  }
  sum(): number {
    return this.store.list<Uint8Array>("big/").reduce(
      (sum, bytes) => sum + (bytes.at(-1) ?? 0),
      0,
    );
  }
  remind(at: number): void {
    this.setAlarm(at);
  }
  override onAlarm(): void {
    this.say("reminder");
  }
  override onWatch(): unknown[] {
    return this.lines();
  }
}

/** Starts a server of an application with every feature. */
async function serve(
  source: string | PostgresClient,
  options: PostgresOptions,
) {
  const log = new Log();
  const node = createNode({
    cluster: "shop",
    storage: postgres(source, options),
    logger: log,
  });
  const server = {
    node,
    log,
    rooms: node.use("rooms", objects(Room)),
    mails: node.use("mails", jobs<unknown, string>({ keep: 60_000 })),
    logins: node.use("logins", sessions()),
    texts: node.use("texts", documents()),
    limit: node.use("limit", rateLimit({ limit: 1, window: 60_000 })),
    one: node.use("one", coordination()),
    [Symbol.asyncDispose]: async () => void await node.drain(),
  };
  await node.start({ listen: "tcp://127.0.0.1:0" });
  return server;
}

Deno.test("postgres()", async (test) => {
  await using database = await TestDatabase.start();
  const { source } = database;

  await test.step("servers find each other, and their data outlives all of them", async () => {
    const options = { schema: database.newSchema() };
    let id: string;
    {
      const [first, second] = await Promise.all([
        serve(source, options),
        serve(source, options),
      ]);
      await using a = first;
      await using b = second;
      await eventually(() => a.node.members.has(b.node.id));
      const seen: unknown[] = [];
      using _ = b.rooms.watch("lobby", {
        start: (lines) => seen.splice(0, Infinity, ...lines),
        event: (line) => seen.push(line),
      });
      await a.rooms.get("lobby").say("hello");
      await eventually(() => seen.includes("hello"));
      await a.rooms.get("big").fill(20);
      await a.logins.create("sid", { user: "ada" }, 3_600_000);
      await b.texts.edit(
        "notes",
        (doc) => doc.getText("text").insert(0, "tea"),
      );
      await b.mails.schedule("yearly", "0 0 1 1 *", { data: "new year" });
      id = await b.mails.add("ada");
      await using lock = await a.one.lock("printer");
      assertEquals([lock.isHeld, await b.one.tryLock("printer")], [true, null]);
      await a.one.set("motd", "open");
      await a.rooms.get("later").remind(Date.now() + 1_000);
      assertEquals([...a.log.of("error"), ...b.log.of("error")], []);
    }
    assertEquals(
      await database.sql(`select from ${options.schema}.members`),
      [],
    );
    await using c = await serve(source, options);
    c.mails.work((to) => `sent to ${to}`);
    assertEquals(await c.mails.result(id), "sent to ada");
    assertEquals(await c.rooms.get("lobby").lines(), ["hello"]);
    assertEquals(await c.rooms.get("big").sum(), 190);
    assertEquals(await c.logins.get("sid"), { user: "ada" });
    assertEquals(
      (await c.texts.read("notes")).getText("text").toString(),
      "tea",
    );
    assertEquals((await c.mails.schedules()).map(({ name }) => name), [
      "yearly",
    ]);
    assertEquals((await c.one.get("motd")).value, "open");
    const reminded = Promise.withResolvers<void>();
    using _ = c.rooms.watch("later", {
      start: (lines) => lines.length > 0 && reminded.resolve(),
      event: () => reminded.resolve(),
    });
    await reminded.promise;
    assertEquals((await Array.fromAsync(c.rooms.keys())).sort(), [
      "big",
      "later",
      "lobby",
    ]);
  });

  await test.step("a rate limit commits nothing, and a node that only calls owns nothing", async () => {
    const schema = database.newSchema();
    await using server = await serve(source, { schema });
    await using script = await serve(source, { schema, callOnly: true });
    assertEquals(await script.rooms.get("lobby").say("hello"), 1);
    assertEquals(
      [server, script].map(({ rooms }) => rooms.counters.ownedPartitions),
      [256, 0],
    );
    assertEquals((await server.limit.take("ada")).isAllowed, true);
    assertEquals(
      await database.sql(
        `select distinct feature from ${schema}.keys where feature like '%limit%'`,
      ),
      [],
    );
    await server.node.drain();
    await eventually(() => script.node.members.size === 0);
    await assertRejects(
      () => script.rooms.get("lobby", { timeout: 100 }).lines(),
      Error,
      "no running server can own the key",
    );
  });

  await test.step("jobs from SQL run once, also if they were added while no server ran", async () => {
    const schema = database.newSchema();
    await (await serve(source, { schema })).node.drain();
    await database.sql(
      `select ${schema}.add_job('shop', 'mails', to_jsonb(n)) from generate_series(1, 1200) n`,
    );
    await database.sql(
      `select ${schema}.add_job('shop', 'mails', '{"to":"ada"}', id => 'late', delay => 1e7, key => 'k')`,
    );
    await database.sql(
      `insert into ${schema}.outbox (cluster, queue, id, data, options) values ('shop', 'mails', 'bad', '1', '{"delay":"x"}')`,
    );
    await assertRejects(
      () =>
        database.sql(
          `select ${schema}.add_job('shop', 'mails', '1', id => '')`,
        ),
      Error,
      "its id must have",
    );
    await using server = await serve(source, { schema });
    const done: number[] = [];
    server.mails.work((n) => String(done.push(Number(n))), { concurrency: 50 });
    await eventually(() => done.length >= 1_200);
    assertEquals(
      done.sort((a, b) => a - b),
      Array.from({ length: 1_200 }, (_, i) => i + 1),
    );
    assertEquals(
      await database.sql(
        `select cluster, queue, id, state, data, key from ${schema}.jobs where id in ('late', 'bad') and state <> 'outbox' order by id`,
      ),
      [
        {
          cluster: "shop",
          queue: "mails",
          id: "bad",
          state: "refused",
          data: 1,
          key: null,
        },
        {
          cluster: "shop",
          queue: "mails",
          id: "late",
          state: "waiting",
          data: { to: "ada" },
          key: "k",
        },
      ],
    );
  });

  await test.step("find_job returns the row of the view, and an async iterable is added", async () => {
    const schema = database.newSchema();
    await using server = await serve(source, { schema });
    const ids = ["done", "runs", "a\x01'b"];
    const inputs = ids.map((id, at) => ({
      data: id,
      id,
      delay: at === 2 ? 1e7 : 0,
    }));
    assertEquals(await server.mails.addMany(ReadableStream.from(inputs)), 3);
    const [started, released] = [
      Promise.withResolvers<void>(),
      Promise.withResolvers<string>(),
    ];
    server.mails.work((id) =>
      id === "done" ? "sent" : (started.resolve(), released.promise)
    );
    await Promise.all([started.promise, server.mails.result("done")]);
    await database.sql(
      `select ${schema}.add_job('shop', 'other', '1', 'runs')`,
    );
    const find = (queue: string, id: string): Promise<unknown> =>
      database.sql(
        `select state, result from ${schema}.find_job('shop', '${queue}', '${
          id.replace("'", "''")
        }')`,
      );
    const found = await Promise.all(
      [...ids, "none"].map((id) => find("mails", id)),
    );
    const rest = await database.sql(
      `table ${schema}.jobs except select found.* from unnest(array['done', 'runs']) wanted, ${schema}.find_job('shop', 'mails', wanted) found`,
    );
    released.resolve("");
    assertEquals(
      [...found, await find("other", "runs"), rest.length],
      [
        [{ state: "done", result: "sent" }],
        [{ state: "running", result: null }],
        [{ state: "waiting", result: null }],
        [],
        [{ state: "outbox", result: null }],
        2,
      ],
    );
  });

  await test.step("the view of objects shows rows as JSON", async () => {
    const schema = database.newSchema();
    await using server = await serve(source, { schema });
    const plain = {
      text: "é\\😀",
      long: "x".repeat(300),
      list: [0, -1, -200, 70_000, -3e9, 1.5, 1e21, true, null],
    };
    const dates = [new Date(0), new Date(1_800_000_000_123), new Date(-1_500)];
    await server.rooms.get("lobby").say({
      ...plain,
      dates,
      nul: "a\0b",
      bytes: Uint8Array.of(1, 2),
    });
    assertEquals(
      await database.sql(
        `select cluster, name, key, value from ${schema}.objects where name = 'rooms'`,
      ),
      [{
        cluster: "shop",
        name: "rooms",
        key: "lobby",
        value: {
          ...plain,
          dates: dates.map((date) => date.toISOString()),
          nul: "ab",
          bytes: "AQI=",
        },
      }],
    );
  });

  await test.step({
    name: "servers that accept no connections work through natsRouter()",
    ignore: NATS === undefined,
    async fn() {
      await using nats = await NatsServer.start();
      const storage = postgres(source, { schema: database.newSchema() });
      await using stack = new AsyncDisposableStack();
      const start = async () => {
        const router = natsRouter({ servers: nats.url, cluster: "shop" });
        const node = stack.use(
          createNode({ cluster: "shop", storage, router, logLevel: "none" }),
        );
        const rooms = node.use("rooms", objects(Room));
        await node.start();
        return { node, lobby: rooms.get("lobby") };
      };
      const old = await start();
      assertEquals(await old.lobby.say("hello"), 1);
      const fresh = await start();
      assertEquals(
        [fresh.node.addresses, await fresh.lobby.say("again")],
        [[], 2],
      );
      await old.node.drain();
      assertEquals(await fresh.lobby.lines(), ["hello", "again"]);
    },
  });

  await test.step("replicated state is refused with the cause", async () => {
    const storage = postgres(source);
    await using node = createNode({ cluster: "shop", logLevel: "none" });
    await assertRejects(
      () => node.use("prices", map({ storage })).ready,
      Error,
      "each node needs a storage of its own",
    );
    await using server = createNode({ cluster: "shop", storage });
    assertThrows(() => server.use("prices", map()), TypeError, "sqlite(path)");
    server.use("online", presence("here"));
  });
});

/** Checks that a job exists if and only if its transaction commits. */
async function checkTransactions(
  client: PostgresClient,
  schema: string,
  transact: (
    work: (transaction: PostgresClient) => Promise<void>,
  ) => Promise<unknown>,
): Promise<void> {
  await using server = await serve(client, { schema });
  const done: unknown[] = [];
  server.mails.work((data) => String(done.push(data)));
  const undone = transact(async (transaction) => {
    await server.mails.add("never", { transaction });
    throw new Error("rolled back");
  });
  await assertRejects(() => undone, Error, "rolled back");
  const data = { at: new Date(5) };
  await transact(async (transaction) =>
    void await server.mails.add(data, { transaction, attempts: Infinity })
  );
  await eventually(() => done.length > 0);
  assertEquals(done, [data]);
  assert(await server.rooms.get("lobby").say("hello") === 1);
}

Deno.test("postgres() takes PGlite, and its transactions", async () => {
  await using lite = await PGlite.create();
  await checkTransactions(lite, "devts", (work) => lite.transaction(work));
});

Deno.test({
  name:
    "postgres() takes pg and postgres.js, and their transactions, also behind PgBouncer",
  ignore: !POSTGRES_BIN || !PGBOUNCER_BIN,
  async fn() {
    await using server = await Postgres.start();
    await using pooler = await PgBouncer.start(server);
    const pool = new pg.Pool({ connectionString: pooler.url });
    await checkTransactions(pool, "with_pg", async (work) => {
      const client = await pool.connect();
      await client.query("begin");
      await work(client).then(() => client.query("commit")).finally(
        async () => {
          await client.query("rollback");
          client.release();
        },
      );
    });
    await pool.end();
    const sql = postgresJs(server.url, { onnotice: () => {} });
    await checkTransactions(sql, "with_js", (work) => sql.begin(work));
    await sql.end();
  },
});

/** Heartbeats after which a server reports another one with its id. */
const BEATS = 7;

Deno.test("a node with two storages does not take itself for another server", async () => {
  await using database = await TestDatabase.start();
  const schema = database.newSchema();
  const storage = () => postgres(database.source, { schema });
  const logger = new Log();
  await using node = createNode({
    cluster: "shop",
    storage: storage(),
    logger,
  });
  node.use("first", jobs());
  node.use("second", jobs({ storage: storage() }));
  await node.start({ listen: "tcp://127.0.0.1:0" });
  const beats = new Set<unknown>();
  await eventually(async () => {
    const [row] = await database.sql(
      `select seen::text from ${schema}.members order by run limit 1`,
    );
    return beats.add(row?.seen).size > BEATS;
  });
  assertEquals(logger.of("error"), []);
});
