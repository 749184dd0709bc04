/** Runs `once` with streams, hooks and wrappers of single libraries. The application adds no error listeners. */
import process from "node:process";
import { pipeline } from "node:stream/promises";
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { drizzle } from "drizzle-orm/node-postgres";
import { drizzle as drizzleSql } from "drizzle-orm/postgres-js";
import knex, { type Knex } from "knex";
import { Kysely, PostgresDialect, sql as raw } from "kysely";
import pg from "pg";
import Cursor from "pg-cursor";
import postgresJs from "postgres";
import { Sequelize } from "sequelize";
import { propertiesOf } from "@devts/node/internal";
import { prisma8 } from "../_prisma_8.ts";
import { DatabaseAddress } from "../_proxy.ts";
import { Postgres, POSTGRES_BIN } from "../_server.ts";
import type { TransactionOf } from "../once/begin.ts";
import { KNEX } from "../libraries/knex.ts";
import { invoke } from "../libraries/library.ts";
import { postgres } from "../mod.ts";
import { UserPool } from "../user_pool.ts";
import { LIBRARIES } from "./_libraries.ts";
import { Trial, until } from "./_trial.ts";

const SELL = "insert into sales values ('a')";
const SLEEP = "select pg_sleep(600)";
const ROWS = "select generate_series(1, 9)";

/** Aborts a function at its pause, and resumes it after the rollback. It must then fail. */
async function abortAtPause<D>(
  trial: Trial,
  database: D,
  work: (tx: TransactionOf<D>, pause: () => Promise<void>) => Promise<unknown>,
  backend: "idle" | "gone" = "idle",
): Promise<void> {
  const paused = Promise.withResolvers<void>();
  const resumed = Promise.withResolvers<void>();
  let ended: Promise<unknown> | undefined;
  const pause = (): Promise<void> => (paused.resolve(), resumed.promise);
  const call = trial.job((once) =>
    once(database, (tx) => ended = work(tx, pause))
  );
  await paused.promise;
  const [holder] = await trial.sql(
    "select pid from pg_locks where relation = 'sales'::regclass",
  );
  await call.abort();
  await assertRejects(() => call.result);
  await until(
    async () => {
      const [row] = await trial.sql(
        `select state from pg_stat_activity where pid = ${holder?.pid}`,
      );
      return (row?.state ?? "gone") === backend;
    },
    2_000,
  ).finally(resumed.resolve);
  await assertRejects(async () => await ended);
  assertEquals(await trial.sold(), "");
}

/** Runs `once` with a database whose `transaction` sends a statement of its own after the function. */
async function checkWrapper<D extends object>(
  trial: Trial,
  database: D,
  run: (tx: TransactionOf<D>, text: string) => PromiseLike<unknown>,
): Promise<void> {
  type Work = (tx: TransactionOf<D>) => Promise<unknown>;
  function call(work: Work, after: Work): Promise<unknown> {
    const value = (body: Work, options: unknown): unknown =>
      invoke(
        propertiesOf(database),
        "transaction",
        (tx: TransactionOf<D>) => body(tx).finally(() => after(tx)),
        options,
      );
    const wrapper: D = Object.create(database, { transaction: { value } });
    return trial.job((once) => once(wrapper, work)).result;
  }
  const sell: Work = async (tx) => void await run(tx, SELL);
  await trial.reset();
  await assertRejects(
    () => call(() => Promise.reject(new Error("sold out")), sell),
    Error,
    "sold out",
  );
  await assertRejects(() =>
    call(sell, (tx) => Promise.allSettled([run(tx, "select 1 / 0")]))
  );
  assertEquals(await trial.sold(), "");

  const resumed = Promise.withResolvers<void>();
  let branch: Promise<unknown> | undefined;
  await call((tx) => {
    branch = resumed.promise.then(() => sell(tx));
    return sell(tx);
  }, async (tx) => {
    resumed.resolve();
    await assertRejects(async () => await branch);
    await run(tx, "insert into sales values ('b')");
  });
  assertEquals(await trial.sold(), "a b");
  await trial.reset();
}

Deno.test({
  name: "once with the features of single libraries",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using server = await Postgres.start();
    await using stack = new AsyncDisposableStack();
    const { url } = server;
    const newPool = (): pg.Pool =>
      stack.adopt(new pg.Pool({ connectionString: url }), (one) => one.end());
    const sql = stack.adopt(
      postgresJs(url),
      (one) => one.end({ timeout: 0.1 }),
    );
    const kysely = new Kysely<{ sales: { item: string } }>({
      dialect: new PostgresDialect({ pool: newPool(), cursor: Cursor }),
    });
    const trial = await Trial.start({ name: "pg", connect: LIBRARIES.pg, url });
    stack.defer(() => trial.close());

    await test.step("a commit adds no listener, and a statement after it is logged as an error", async () => {
      const resumed = Promise.withResolvers<void>();
      const before = process.listenerCount("unhandledRejection");
      let late: Promise<unknown> | undefined;
      await trial.job((once) =>
        once(drizzle(newPool()), (tx) => {
          late = resumed.promise.then(() => tx.execute(SELL));
        })
      ).result;
      assertEquals(process.listenerCount("unhandledRejection"), before);
      resumed.resolve();
      assertEquals(await trial.sold(), "");
      await assertRejects(async () => await late);
      assertMatch(trial.errors.join(), /that statement is lost/);
    });

    await test.step("an abort closes the connection of an open stream of Kysely", () =>
      abortAtPause(trial, kysely, async (tx, pause) => {
        await raw.raw(SELL).execute(tx);
        for await (const _ of tx.selectFrom("sales").selectAll().stream(1)) {
          await pause();
        }
      }, "gone"));

    await test.step("an abort closes a cursor or a copy of postgres.js", async () => {
      await abortAtPause(trial, sql, async (tx, pause) => {
        await tx.unsafe(SELL);
        for await (const _ of tx.unsafe(ROWS).cursor()) await pause();
      });
      await abortAtPause(trial, sql, async (tx, pause) => {
        await tx.unsafe(SELL);
        await tx.unsafe(ROWS).cursor(pause);
      });
      await abortAtPause(trial, sql, async (tx, pause) => {
        const stream = await tx`copy sales from stdin`.writable();
        stream.write("a\n");
        await pause();
        await pipeline(["b\n"], stream);
      });
    });

    await test.step("an abort leaves no unhandled rejection of pg", () =>
      abortAtPause(trial, newPool(), async (tx, pause) => {
        await tx.query(SELL);
        const cancelled = tx.query(SLEEP);
        await pause();
        const refused = tx.query(ROWS);
        await cancelled;
        await refused;
      }));

    await test.step("an abort terminates a backend of Kysely that ignores a cancellation", async () => {
      const call = trial.job((once) =>
        once(
          kysely,
          (tx) =>
            raw`do 'begin loop begin perform pg_sleep(600); exception when query_canceled then null; end; end loop; end'`
              .execute(tx),
        )
      );
      await trial.sleeping();
      await call.abort();
      await assertRejects(() => call.result);
      assertEquals(await trial.sold(), "");
    });

    await test.step("an abort frees the locks of a wrapper", async () => {
      // The address of the trial has idle connections, which a cut would end too.
      const address = stack.use(await DatabaseAddress.of(server));
      const pool = stack.adopt(
        new pg.Pool({ connectionString: address.url }),
        (one) => one.end(),
      );
      const wrapper = {
        async transaction(work: (tx: pg.PoolClient) => unknown): Promise<void> {
          const client = await pool.connect();
          await client.query("begin");
          try {
            await work(client);
          } finally {
            await client.query("rollback").finally(() => client.release());
          }
        },
      };
      const isLocked = (): Promise<number> =>
        trial.open(
          "pid in (select pid from pg_locks where relation = 'sales'::regclass)",
        );
      for (const isSilent of [false, true]) {
        const resumed = Promise.withResolvers<void>();
        const late = Promise.withResolvers<unknown>();
        let isSold = false;
        const call = trial.job((once) =>
          once(wrapper, async (tx) => {
            await tx.query(SELL);
            isSold = true;
            await resumed.promise;
            late.resolve(tx.query(SELL));
          })
        );
        await until(() => isSold);
        if (isSilent) address.silence();
        await call.abort();
        await until(async () => !await isLocked(), 2_000);
        await assertRejects(() => call.result);
        if (isSilent) address.cut();
        resumed.resolve();
        await assertRejects(() => late.promise);
        assertEquals(await trial.sold(), "");
      }
    });

    await test.step("a late rejection with a value that has no string form is logged", async () => {
      const resumed = Promise.withResolvers<void>();
      const { result } = trial.call(() => {
        resumed.promise.then(() => Promise.reject(Object.create(null)));
        throw new Error("undone");
      });
      await assertRejects(() => result, Error, "undone");
      resumed.resolve();
      await until(() => trial.warnings.join().includes("cannot be shown"));
    });

    await test.step("a refused execute() of postgres.js is logged outside of the function's async context", async () => {
      const given = Promise.withResolvers<postgresJs.TransactionSql>();
      await trial.job((once) => once(sql, (tx) => given.resolve(tx))).result;
      const before = trial.warnings.length;
      given.promise.then((tx) => tx.unsafe(SELL).execute());
      await until(() =>
        trial.warnings.slice(before).join().includes("ignores a rejection")
      );
    });

    await test.step("the option pool takes only the pool of a driver", async () => {
      const db = new Kysely({
        dialect: new PostgresDialect({ pool: newPool() }),
      });
      const call = trial.job((once) => once(db, () => {}, { pool: db }));
      await assertRejects(() => call.result, TypeError, "Pass the pool of pg");
    });

    await test.step("Prisma 8 finds its connection as it has left it", async () => {
      const pool = newPool();
      const db = stack.adopt(prisma8(pool), (one) => one.close());
      const states = new Set<string>();
      for (const item of ["a", "b", "c"]) {
        await trial.job((once) =>
          once(db, (tx) => tx.orm.public.Sale.create({ item }))
        ).result;
        const client = await pool.connect();
        states.add(
          [client.listenerCount("error"), Object.hasOwn(client, "query")]
            .join(),
        );
        client.release();
      }
      assertEquals([states.size, await trial.sold()], [1, "a b c"]);
      await trial.reset();
    });

    await test.step("a failure interrupts the only connection of a pool that the storage shares", async () => {
      async function check<D>(
        client: pg.Pool | postgresJs.Sql,
        database: D,
        sleep: (tx: TransactionOf<D>) => unknown,
      ): Promise<void> {
        const shared = await Trial.start({
          ...trial.setup,
          postgres: () => postgres(client),
        });
        try {
          const { result } = shared.job((once) =>
            once(database, async (tx) => {
              // Nothing handles this statement. In postgres.js, its rejection has no async context.
              sleep(tx);
              await trial.sleeping();
              throw new Error("undone");
            })
          );
          await assertRejects(() => result, Error, "undone");
          assertEquals(await trial.sold(), "");
        } finally {
          await shared.close();
          await client.end();
        }
      }
      const pool = new pg.Pool({ connectionString: url, max: 1 });
      const db = new Kysely({ dialect: new PostgresDialect({ pool }) });
      await check(pool, db, (tx) => raw.raw(SLEEP).execute(tx));
      const single = postgresJs(url, { max: 1 });
      await check(single, single, (tx) => tx.unsafe(SLEEP).execute());
    });

    await test.step("a statement of a wrapper before the claim is in the transaction", async () => {
      const db = drizzle(newPool());
      const { transaction } = db;
      Object.assign(db, {
        transaction(this: typeof db, work: (tx: unknown) => Promise<void>) {
          return transaction.call(this, async (tx) => {
            await tx.execute("set local app.tenant = 'ada'");
            await work(tx);
          });
        },
      });
      const { result } = trial.job((once) =>
        once(db, async (tx) => (await tx.execute("show app.tenant")).rows)
      );
      assertEquals(await result, [{ "app.tenant": "ada" }]);
    });

    await test.step("Knex does not reuse a connection that once has closed", async () => {
      const db = stack.adopt(
        knex({ client: "pg", connection: url, pool: { min: 0, max: 1 } }),
        (one) => one.destroy(),
      );
      KNEX.poolOf(propertiesOf(db));
      await assertRejects(async () =>
        await KNEX.transact(propertiesOf(db), async ({ query, destroy }) => {
          await query("select pg_terminate_backend(pg_backend_pid())").finally(
            destroy,
          );
        })
      );
      assertEquals((await db.raw("select 1 as n")).rows, [{ n: 1 }]);
    });

    await test.step("a wrapper of Knex may drop the options of transaction()", async () => {
      const db = stack.adopt(
        knex({ client: "pg", connection: url }),
        (one) => one.destroy(),
      );
      const wrapper: Knex = Object.create(db, {
        transaction: {
          value: (work: () => Promise<void>) => db.transaction(work),
        },
      });
      await trial.job((once) =>
        once(wrapper, async (tx) => void await tx.raw(SELL))
      ).result;
      assertEquals(await trial.sold(), "a");
    });

    await test.step("a wrapper of the transaction can send statements after the function, and a branch of that cannot", async () => {
      const [onPg, onSql] = [drizzle(newPool()), drizzleSql(sql)];
      await checkWrapper(trial, onPg, (tx, text) => tx.execute(text));
      await checkWrapper(trial, onSql, (tx, text) => tx.execute(text));
      const db = stack.adopt(
        knex({ client: "pg", connection: url }),
        (one) => one.destroy(),
      );
      await checkWrapper(trial, db, (tx, text) => tx.raw(text));
    });

    await test.step("a function can wrap `query`, and restore it or leave it", async () => {
      for (const end of ["deletes", "assigns", "leaves"]) {
        const pool = newPool();
        const seen: string[] = [];
        let late = (): Promise<unknown> => Promise.resolve();
        await trial.job((once) =>
          once(pool, async (tx) => {
            const { query } = tx;
            Object.assign(tx, {
              query: (
                ...args: [string]
              ): unknown => (seen.push(args[0]),
                Reflect.apply(query, tx, args)),
            });
            await tx.query(ROWS);
            if (end === "deletes") Reflect.deleteProperty(tx, "query");
            if (end === "assigns") tx.query = query;
            await tx.query(ROWS);
            late = () => Reflect.apply(query, tx, [ROWS]);
          })
        ).result;
        await assertRejects(late, Error, "it has ended");
        assertEquals(pool.totalCount, end === "leaves" ? 0 : 1);
        await pool.query(ROWS);
        assertEquals(
          seen.filter((text) => text === ROWS).length,
          end === "leaves" ? 2 : 1,
        );
      }
    });

    await test.step("an object that derives from the transaction keeps its own properties", async () => {
      await trial.reset();
      await trial.job((once) =>
        once(newPool(), async (tx) => {
          const query = (text: string): unknown => tx.query(text);
          const views: { item: string; query: typeof query }[] = ["a", "b"].map(
            (item) => Object.assign(Object.create(tx), { item, query }),
          );
          for (const view of views) {
            await view.query(`insert into sales values ('${view.item}')`);
          }
        })
      ).result;
      assertEquals(await trial.sold(), "a b");
    });

    await test.step("a subclass of the client sees `begin` and `commit`", async () => {
      for (const binds of [true, false]) {
        const seen: unknown[] = [];
        class Client extends pg.Client {
          constructor(config?: pg.ClientConfig) {
            super(config);
            if (binds) this.query = this.query.bind(this);
          }
        }
        Object.assign(Client.prototype, {
          query(this: Client, ...args: unknown[]): unknown {
            seen.push(args[0]);
            return Reflect.apply(pg.Client.prototype.query, this, args);
          },
        });
        const pool = stack.adopt(
          new pg.Pool({ connectionString: url, Client }),
          (one) => one.end(),
        );
        await trial.job((once) => once(pool, () => {})).result;
        assertEquals(
          seen.filter((one) => one === "begin" || one === "commit"),
          ["begin", "commit"],
        );
      }
    });

    await test.step("afterCommit of Sequelize gets the transaction of the function", async () => {
      const db = stack.adopt(
        new Sequelize(url, { logging: false, dialectModule: pg }),
        (one) => one.close(),
      );
      let isSame = false;
      await trial.job((once) =>
        once(db, (tx) => tx.afterCommit((one) => void (isSame = one === tx)))
      ).result;
      assert(isSame);
    });
  },
});

Deno.test("a spare connection sends the password of its pool, and gives up a silent handshake", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { hostname: host, port } = listener.addr;
  const pool = new pg.Pool({ host, port, user: "ada", password: "sesame" });
  const opening = new UserPool(pool).openSpare().catch(String);
  const peer = await listener.accept();
  // This is the message AuthenticationCleartextPassword.
  await peer.write(Uint8Array.of(82, 0, 0, 0, 8, 0, 0, 0, 3));
  const received = peer.readable.pipeThrough(new TextDecoderStream(), {
    signal: AbortSignal.timeout(30_000),
  });
  assertMatch((await Array.fromAsync(received)).join(""), /sesame/);
  assertMatch(String(await opening), /timeout expired/);
});
