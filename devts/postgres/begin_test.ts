/** Runs `once` with the real libraries. The types of their transactions are checked, too. */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { PGlite, type Transaction as LiteTx } from "@electric-sql/pglite";
import { sql as raw } from "drizzle-orm";
import { drizzle as drizzlePg } from "drizzle-orm/node-postgres";
import { drizzle as drizzleJs } from "drizzle-orm/postgres-js";
import knex, { type Knex } from "knex";
import {
  CamelCasePlugin,
  Kysely,
  PostgresDialect,
  sql as kyselySql,
  type Transaction as KyselyTx,
} from "kysely";
import pg from "pg";
import postgresJs from "postgres";
import { Sequelize, type Transaction as SequelizeTx } from "sequelize";
import { createNode } from "@devts/devts";
import { eventually, Log } from "../../node/tests/_support.ts";
import { jobs, type Once, type OnceOptions } from "../jobs/mod.ts";
import { prismaClient, type PrismaTransaction } from "./_prisma.ts";
import {
  PgBouncer,
  PGBOUNCER_BIN,
  Postgres,
  POSTGRES_BIN,
  sql,
} from "./_server.ts";
import { inTransaction, type TransactionOf } from "./begin.ts";
import { isClient } from "./driver.ts";
import { postgres } from "./mod.ts";

type Work = (run: (text: string) => PromiseLike<unknown>) => Promise<string>;

/** A library that is connected to a database. */
interface Library {
  readonly database: unknown;
  transact(once: Once, work: Work, options?: OnceOptions): Promise<string>;
  /** Runs a statement outside of any transaction. */
  onPool(text: string): PromiseLike<unknown>;
  close(): PromiseLike<unknown>;
}

/** Compiles only if a transaction has exactly this type. */
function typed<T>(): <U>(
  value: U,
  ...wrong: 0 extends 1 & U ? [never]
    : [T, U] extends [U, T] ? []
    : [never]
) => U {
  return (value, ..._) => value;
}

function library<D>(
  database: D,
  run: (transaction: TransactionOf<D>, text: string) => PromiseLike<unknown>,
  close: () => PromiseLike<unknown>,
): Library {
  return {
    database,
    transact: (once, work, options) =>
      once(database, (tx) => work((text) => run(tx, text)), options),
    // All but Sequelize use their pool as they use a transaction.
    onPool: (text) =>
      database instanceof Sequelize
        ? database.query(text)
        : run(database as TransactionOf<D>, text),
    close,
  };
}

type Tables = { users: { name: string } };
type Callback<F> = F extends (work: (tx: infer T) => never) => unknown ? T
  : never;

const LIBRARIES: Readonly<Record<string, (url: string) => Library>> = {
  "pg"(connectionString) {
    const pool = new pg.Pool({ connectionString });
    return library(
      pool,
      (tx, text) => typed<pg.PoolClient>()(tx).query(text),
      () => pool.end(),
    );
  },
  "postgres.js"(url) {
    const sql = postgresJs(url, {
      transform: postgresJs.camel,
      prepare: false,
    });
    return library(
      sql,
      (tx, text) => typed<postgresJs.TransactionSql>()(tx)`${tx.unsafe(text)}`,
      () => sql.end({ timeout: 1 }),
    );
  },
  "Prisma"(url) {
    const prisma = prismaClient(url);
    return library(
      prisma,
      (tx, text) => typed<PrismaTransaction>()(tx).$executeRawUnsafe(text),
      () => prisma.$disconnect(),
    );
  },
  "Drizzle on pg"(url) {
    const db = drizzlePg(url);
    return library(
      db,
      (tx, text) =>
        typed<Callback<typeof db.transaction>>()(tx).execute(raw.raw(text)),
      () => db.$client.end(),
    );
  },
  "Drizzle on postgres.js"(url) {
    const db = drizzleJs(postgresJs(url, { prepare: false }));
    return library(
      db,
      (tx, text) => tx.execute(raw.raw(text)),
      () => db.$client.end({ timeout: 1 }),
    );
  },
  "Kysely"(connectionString) {
    const pool = new pg.Pool({ connectionString });
    // Kysely hides its connections, so only the application can do this.
    pool.on("connect", (client) => client.on("error", () => {}));
    const db = new Kysely<Tables>({
      dialect: new PostgresDialect({ pool }),
      plugins: [new CamelCasePlugin()],
    });
    return library(
      db,
      (tx, text) => kyselySql.raw(text).execute(typed<KyselyTx<Tables>>()(tx)),
      () => db.destroy(),
    );
  },
  "Knex"(connection) {
    const db = knex({ client: "pg", connection, log: { warn() {} } });
    return library(
      db,
      (tx, text) => typed<Knex.Transaction>()(tx).raw(text),
      () => db.destroy(),
    );
  },
  "Sequelize"(url) {
    const db = new Sequelize(url, { logging: false, dialectModule: pg });
    return library(
      db,
      (tx, text) => db.query(text, { transaction: typed<SequelizeTx>()(tx) }),
      () => db.close(),
    );
  },
};

/** Runs a job whose attempts go wrong in each way, and checks that its effect is there once. */
async function check(
  name: string,
  { transact, database }: Library,
  storage: string | PGlite,
  query: (text: string) => Promise<unknown[]>,
): Promise<void> {
  await query("drop table if exists sales");
  await query("create table sales (attempt int, isolation text)");
  await using node = createNode({
    cluster: name,
    storage: postgres(storage),
    logger: new Log(),
  });
  const queue = node.use(
    "sales",
    jobs<null, string>({ attempts: 9, backoff: 1 }),
  );
  const errors: string[] = [];
  queue.work(async (_, { once, attempt }) => {
    const result = await transact(once, async (run) => {
      await run(
        `insert into sales values (${attempt}, current_setting('transaction_isolation'))`,
      );
      if (attempt === 1) throw new Error("undone");
      if (attempt === 2) await run("select 1 / 0").then(null, () => {});
      if (attempt === 3 && typeof storage === "string") {
        // As the idle timeout does. Later statements must not commit by themselves.
        await query(
          "select pg_terminate_backend(pid) from pg_stat_activity where state = 'idle in transaction'",
        );
        await eventually(async () =>
          (await query(
            "select from pg_stat_activity where state = 'idle in transaction'",
          )).length === 0
        );
        await run("insert into sales values (0)");
      }
      if (attempt === 3) throw new Error("undone");
      return `of attempt ${attempt}`;
    }, { isolation: "repeatable read" }).catch((error) => {
      errors.push(String(error));
      throw error;
    });
    if (attempt === 4) throw new Error("after the commit");
    return result;
  });
  assertEquals(await queue.result(await queue.add(null)), "of attempt 4");
  assertEquals(await query("select * from sales"), [
    { attempt: 4, isolation: "repeatable read" },
  ]);
  assertEquals(errors.length, 3);
  assertMatch(errors[1] ?? "", /use a savepoint/);
  await inTransaction(database, (transaction) =>
    assertRejects(
      () => inTransaction(transaction, () => Promise.resolve()),
      TypeError,
      "pass a pool",
    ));
}

Deno.test({
  name: "once commits once with each library, directly and through PgBouncer",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using server = await Postgres.start();
    await using pooler = PGBOUNCER_BIN ? await PgBouncer.start(server) : null;
    for (const [name, connect] of Object.entries(LIBRARIES)) {
      for (const { url } of [server, pooler ?? []].flat()) {
        const title = url === server.url ? name : `${name}, through PgBouncer`;
        await test.step(title, async () => {
          await using stack = new AsyncDisposableStack();
          const library = connect(url);
          stack.defer(async () => void await library.close());
          await check(title, library, url, (text) => sql(server.url, text));
        });
      }
    }
  },
});

Deno.test({
  name:
    "once refuses its own statements on the pool, but not those of other code or of the storage",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using server = await Postgres.start();
    await sql(server.url, "create table strays (n int)");
    for (const [name, connect] of Object.entries(LIBRARIES)) {
      await test.step(name, async () => {
        await using stack = new AsyncDisposableStack();
        const { database, transact, onPool, close } = connect(server.url);
        stack.defer(async () => void await close());
        const isDriver = ["pg", "postgres.js"].includes(name) &&
          isClient(database);
        const storage = postgres(isDriver ? database : server.url);
        const logger = new Log();
        await using node = createNode({ cluster: name, storage, logger });
        const queue = node.use("sales", jobs<null, string>({ backoff: 1 }));
        const mails = node.use("mails", jobs<null>());
        const inside = Promise.withResolvers<void>();
        const beside = inside.promise.then(() => onPool("select 1"));
        queue.work(async (_, { once, attempt }) => {
          await transact(once, async (run) => {
            await run("select 1");
            inside.resolve();
            await beside;
            await mails.add(null, { id: "one" });
            if (attempt === 1) await onPool("insert into strays values (1)");
            return "";
          });
          await onPool("select 1");
          return `attempt ${attempt}`;
        });
        assertEquals(await queue.result(await queue.add(null)), "attempt 2");
        assertEquals(await sql(server.url, "select from strays"), []);
        const [warning = "", ...others] = logger.of("warn");
        assertMatch(
          warning,
          /threw in attempt 1.*Cannot use the pool inside once/s,
        );
        assertEquals(others, []);
      });
    }
    await test.step("the end of an idle connection does not end the process", async () => {
      for (
        const wrap of [
          (pool: pg.Pool) => pool,
          (pool: pg.Pool) => drizzlePg(pool),
        ]
      ) {
        const pool = new pg.Pool({
          connectionString: server.url,
          "application_name": "idle",
        });
        await inTransaction(wrap(pool), () => Promise.resolve());
        await sql(
          server.url,
          "select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'idle'",
        );
        await eventually(() => pool.totalCount === 0);
        await pool.end();
      }
    });
  },
});

Deno.test({
  name: "a connection that breaks at begin leaves the pool of Drizzle",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using server = await Postgres.start();
    const pool = new pg.Pool({ connectionString: server.url, max: 1 });
    const db = drizzlePg(pool);
    pool.once("acquire", (client) => {
      if (client instanceof pg.Client) client.connection.stream.destroy();
    });
    await assertRejects(() => inTransaction(db, () => Promise.resolve()));
    assertEquals(pool.totalCount, 0);
    assertEquals(await inTransaction(db, () => Promise.resolve(1)), 1);
    await pool.end();
  },
});

Deno.test({
  name:
    "once gets a connection after Drizzle's own transaction has lost the only one",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using server = await Postgres.start();
    const pool = new pg.Pool({ connectionString: server.url, max: 1 });
    const db = drizzlePg(pool);
    const work = (): Promise<number> => Promise.resolve(1);
    await inTransaction(db, work);
    pool.once("acquire", (client) => {
      if (client instanceof pg.Client) client.connection.stream.destroy();
    });
    const own = assertRejects(() => db.transaction(work));
    const waiting = inTransaction(db, work);
    await own;
    await eventually(() => pool.waitingCount === 0);
    assertEquals(await waiting, 1);

    // A holder can still release its broken connection.
    const held = await pool.connect();
    await assertRejects(() =>
      held.query("select pg_terminate_backend(pg_backend_pid())")
    );
    await eventually(() => pool.totalCount === 0);
    held.release();
    assertEquals(await inTransaction(db, work), 1);
    await pool.end();
  },
});

Deno.test("once commits once in a PGlite that is also the storage", async () => {
  await using db = new PGlite();
  const lite = library(
    db,
    (tx, text) => typed<LiteTx>()(tx).query(text),
    () => db.close(),
  );
  await check("lite", lite, db, async (text) => (await db.query(text)).rows);
});

Deno.test("once refuses a single connection", async () => {
  for (const database of [new pg.Client(), drizzlePg(new pg.Client()), "url"]) {
    await assertRejects(
      () => inTransaction(database, () => Promise.resolve()),
      TypeError,
      "pass a pool",
    );
  }
});
