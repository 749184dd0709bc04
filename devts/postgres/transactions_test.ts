/** Adds jobs in the transactions of the real libraries. Their types are those that applications have. */
import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { drizzle as drizzlePg } from "drizzle-orm/node-postgres";
import { drizzle as drizzleJs } from "drizzle-orm/postgres-js";
import knex from "knex";
import { CamelCasePlugin, Kysely, PostgresDialect } from "kysely";
import pg from "pg";
import postgresJs from "postgres";
import { Sequelize } from "sequelize";
import { DataSource } from "typeorm";
import { createNode } from "@devts/devts";
import { Log } from "../../node/tests/_support.ts";
import { jobs } from "../jobs/mod.ts";
import { prismaClient, type PrismaTransaction } from "./_prisma.ts";
import { prisma8 } from "./_prisma_8.ts";
import { Postgres, POSTGRES_BIN } from "./_server.ts";
import { postgres, type PostgresTransaction } from "./mod.ts";

/** A library that is connected to a database. */
interface Library {
  transact(
    work: (transaction: PostgresTransaction) => Promise<void>,
  ): PromiseLike<unknown>;
  /** Its object that is easily mistaken for a transaction. */
  readonly pool?: PostgresTransaction;
  close(): PromiseLike<unknown>;
}

const LIBRARIES: Readonly<
  Record<string, (url: string) => Library | Promise<Library>>
> = {
  "pg"(connectionString) {
    const pool = new pg.Pool({ connectionString });
    const transact: Library["transact"] = async (work) => {
      const client = await pool.connect();
      try {
        await client.query("begin");
        await work(client);
        await client.query("commit");
      } finally {
        await client.query("rollback");
        client.release();
      }
    };
    return { transact, pool, close: () => pool.end() };
  },
  "postgres.js"(url) {
    const sql = postgresJs(url, { transform: postgresJs.camel });
    return { transact: (work) => sql.begin(work), pool: sql, close: sql.end };
  },
  "Prisma 7"(url) {
    const prisma = prismaClient(url);
    return {
      transact: (work) =>
        prisma.$transaction((tx: PrismaTransaction) => work(tx)),
      pool: prisma,
      close: () => prisma.$disconnect(),
    };
  },
  "Prisma 8"(url) {
    const db = prisma8(url);
    return {
      transact: (work) => db.transaction((tx) => work(tx)),
      close: () => db.close(),
    };
  },
  async "TypeORM"(url) {
    const db = await new DataSource({ type: "postgres", driver: pg, url })
      .initialize();
    return {
      transact: (work) => db.transaction((manager) => work(manager)),
      pool: db,
      close: () => db.destroy(),
    };
  },
  "Drizzle on pg"(url) {
    const db = drizzlePg(url);
    return {
      transact: (work) => db.transaction((tx) => work(tx)),
      pool: db,
      close: () => db.$client.end(),
    };
  },
  "Drizzle on postgres.js, in a savepoint"(url) {
    const db = drizzleJs(url);
    return {
      transact: (work) =>
        db.transaction((outer) => outer.transaction((tx) => work(tx))),
      pool: db,
      close: () => db.$client.end(),
    };
  },
  "Kysely"(connectionString) {
    const db = new Kysely<{ users: { name: string } }>({
      dialect: new PostgresDialect({ pool: new pg.Pool({ connectionString }) }),
      plugins: [new CamelCasePlugin()],
    });
    return {
      transact: (work) => db.transaction().execute((trx) => work(trx)),
      pool: db,
      close: () => db.destroy(),
    };
  },
  "Knex"(connection) {
    const db = knex({ client: "pg", connection });
    return {
      transact: (work) => db.transaction((trx) => work(trx)),
      pool: db,
      close: () => db.destroy(),
    };
  },
  "Sequelize"(url) {
    const db = new Sequelize(url, { logging: false, dialectModule: pg });
    return {
      transact: (work) => db.transaction((transaction) => work(transaction)),
      close: () => db.close(),
    };
  },
};

Deno.test({
  name: "a job exists if and only if its transaction commits",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using server = await Postgres.start();
    // Libraries look for parameters in a statement, but must leave its values alone.
    const data = {
      text: "$1 ? :name ' \\ \0",
      at: new Date(5),
      big: 2n ** 60n,
    };
    for (const [name, connect] of Object.entries(LIBRARIES)) {
      await test.step(name, async () => {
        await using stack = new AsyncDisposableStack();
        const logger = new Log();
        const storage = postgres(server.url);
        const node = stack.use(createNode({ cluster: name, storage, logger }));
        const mails = node.use("mails", jobs());
        const { transact, pool, close } = await connect(server.url);
        stack.defer(async () => void await close());
        const add = async (transaction: PostgresTransaction): Promise<void> => {
          await mails.add(data, { id: "$1?'", transaction });
          await mails.addMany([{ data: 1 }], { transaction });
          await mails.addMany(ReadableStream.from([{ data: 2 }]), {
            transaction,
          });
        };
        const stored = (): Promise<unknown[]> =>
          Array.fromAsync(mails.list("waiting"), (job) => job.data);
        const warnings = (): string[] =>
          logger.of("warn").filter((line) => line.includes("is a pool"));

        const undone = transact(async (transaction) => {
          await add(transaction);
          throw new Error("rolled back");
        });
        await assertRejects(async () => await undone, Error, "rolled back");
        assertEquals(await stored(), []);
        await transact(async (transaction) => {
          await add(transaction);
          assertEquals(await stored(), []);
          await assertRejects(
            // @ts-expect-error: the transaction is no options
            () => mails.add(3, transaction),
            TypeError,
            "as { transaction }",
          );
        });
        assertEquals([await stored(), warnings()], [[data, 1, 2], []]);
        let ended: PostgresTransaction = { query: () => Promise.resolve() };
        await transact((transaction) =>
          Promise.resolve(void (ended = transaction))
        );
        // A client of pg is a connection, and no transaction.
        if (name !== "pg") await assertRejects(() => add(ended));
        if (!pool) return;
        await add(pool);
        assertEquals(
          [await stored(), warnings().length],
          [[data, 1, 2, 1, 2], 1],
        );
      });
    }

    await test.step("postgres.js before version 4 is refused", async () => {
      await using node = createNode({
        cluster: "old",
        storage: postgres(server.url),
        logger: new Log(),
      });
      const old = Object.assign(postgresJs(server.url), { batch: undefined });
      assertThrows(() => postgres(old), TypeError, "needs version 4");
      const queue = node.use("mails", jobs<null>({ attempts: 1 }));
      await assertRejects(
        () => queue.add(null, { transaction: old }),
        TypeError,
        "needs version 4",
      );
      queue.work((_, { once }) => once(drizzleJs(old), () => {}));
      await assertRejects(
        async () => queue.result(await queue.add(null)),
        Error,
        "needs version 4",
      );
    });

    await test.step("Drizzle on pg is refused with query_timeout, except in once", async () => {
      const logger = new Log();
      const storage = postgres(server.url);
      await using node = createNode({ cluster: "timed", storage, logger });
      await using stack = new AsyncDisposableStack();
      const db = drizzlePg({
        connection: { connectionString: server.url, "query_timeout": 120_000 },
      });
      stack.defer(() => db.$client.end());
      const mails = node.use("mails", jobs<number>());
      await assertRejects(
        () => db.transaction((transaction) => mails.add(1, { transaction })),
        TypeError,
        "Use `statement_timeout`",
      );
      const first = node.use("first", jobs<null, string>());
      first.work((_, { once }) =>
        once(db, (transaction) => mails.add(2, { transaction }))
      );
      const id = await first.result(await first.add(null));
      assertEquals((await mails.get(id))?.data, 2);
    });
  },
});
