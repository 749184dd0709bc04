/** The real libraries, behind one interface. This also runs in Node.js and Bun. */
import { AsyncLocalStorage } from "node:async_hooks";
import type { PGlite, Transaction as LiteTx } from "@electric-sql/pglite";
import { sql as raw } from "drizzle-orm";
import { drizzle as drizzlePg } from "drizzle-orm/node-postgres";
import { withReplicas } from "drizzle-orm/pg-core";
import { drizzle as drizzleJs } from "drizzle-orm/postgres-js";
import knex, { type Knex } from "knex";
import {
  CamelCasePlugin,
  CompiledQuery,
  Kysely,
  type KyselyPlugin,
  ParseJSONResultsPlugin,
  PostgresDialect,
  type Transaction as KyselyTx,
} from "kysely";
import pg from "pg";
import postgresJs from "postgres";
import { Sequelize, type Transaction as SequelizeTx } from "sequelize";
import { DataSource, type EntityManager } from "typeorm";
import type { Once, OnceOptions } from "../../jobs/mod.ts";
import { prismaClient, type PrismaTransaction } from "../_prisma.ts";
import { prisma8, type Prisma8Transaction, runIn } from "../_prisma_8.ts";
import type { TransactionOf } from "../once/begin.ts";

/** A transaction, or a savepoint. */
export interface Tx {
  /** Returns the library's own query, which may be lazy. */
  run(text: string): PromiseLike<unknown>;
  savepoint(work: (inner: Tx) => Promise<unknown>): PromiseLike<unknown>;
}

/** A library that is connected to a database. */
export interface Connected {
  readonly database: unknown;
  transact(
    once: Once,
    work: (tx: Tx) => unknown,
    options?: OnceOptions,
  ): Promise<unknown>;
  /** Runs a statement outside of any transaction. */
  onPool(text: string): PromiseLike<unknown>;
  close(): PromiseLike<unknown>;
}

/** The settings of a pool, as pg names them. postgres.js and `Bun.SQL` have no such time limits. */
export type Settings =
  & Pick<pg.PoolConfig, "query_timeout" | "connectionTimeoutMillis">
  & {
    readonly connectionString: string;
    readonly max: number;
  };

/** `isPooled` is true behind a PgBouncer, which may not know named statements. */
export type Connect = (
  settings: Settings,
  isPooled?: boolean,
) => Connected | Promise<Connected>;

/** Compiles only if a transaction has exactly this type. */
export function typed<T>(): <U>(
  value: U,
  ...wrong: 0 extends 1 & U ? [never] : [T, U] extends [U, T] ? [] : [never]
) => U {
  return (value, ..._) => value;
}

/** Without `savepoint`, savepoints are statements. */
export function connected<D>(
  database: D,
  run: (tx: TransactionOf<D>, text: string) => PromiseLike<unknown>,
  close: () => PromiseLike<unknown>,
  savepoint = async (
    tx: TransactionOf<D>,
    work: (inner: TransactionOf<D>) => Promise<unknown>,
  ): Promise<unknown> => {
    const name = `"${crypto.randomUUID()}"`;
    await run(tx, `savepoint ${name}`);
    try {
      return await work(tx);
    } catch (error) {
      await run(tx, `rollback to ${name}`);
      throw error;
    }
  },
): Connected {
  const adapt = (tx: TransactionOf<D>): Tx => ({
    run: (text) => run(tx, text),
    savepoint: (work) => savepoint(tx, (inner) => work(adapt(inner))),
  });
  return {
    database,
    transact: (once, work, options) =>
      once(database, (tx) => work(adapt(tx)), options),
    // All but Sequelize use their pool as they use a transaction.
    onPool: (text) =>
      database instanceof Sequelize
        ? database.query(text, { transaction: null })
        : run(database as TransactionOf<D>, text),
    close,
  };
}

/** Adapts postgres.js or `Bun.SQL`. Each statement is a fragment of another query. */
export function connectedSql(sql: postgresJs.Sql): Connected {
  return connected(
    sql,
    (tx, text) => typed<postgresJs.TransactionSql>()(tx)`${tx.unsafe(text)}`,
    () => sql.end({ timeout: 0.1 }),
    // Only postgres.js has `batch`, and a nested `begin`. Drizzle uses its `savepoint`.
    (tx, work) =>
      "batch" in tx && "begin" in tx && typeof tx.begin === "function"
        ? tx.begin(work)
        : tx.savepoint(work),
  );
}

/** Adapts a PGlite, which its caller closes. */
export function connectedLite(db: PGlite): Connected {
  // Unlike `query`, this method does not check whether its transaction has ended.
  const run = (tx: LiteTx, text: string) =>
    tx.sql(Object.assign([text], { raw: [text] }));
  return connected(
    db,
    (tx, text) => run(typed<LiteTx>()(tx), text),
    () => Promise.resolve(),
  );
}

function sqlOf(
  { connectionString, max }: Settings,
  isPooled = false,
  options: postgresJs.Options<Record<string, never>> = {},
): postgresJs.Sql {
  return postgresJs(connectionString, {
    max,
    ...isPooled && { prepare: false },
    onnotice() {},
    ...options,
  });
}

function convertingSqlOf(settings: Settings): postgresJs.Sql {
  const from = (value: unknown): unknown =>
    typeof value === "string" && /^[["]/.test(value)
      ? JSON.parse(value)
      : value;
  const transform = { column: { from: postgresJs.toCamel }, value: { from } };
  return sqlOf(settings, false, { transform });
}

function drizzleOnSql(sql: postgresJs.Sql): Connected {
  return connected(
    drizzleJs(sql),
    (tx, text) => tx.execute(raw.raw(text)),
    () => sql.end({ timeout: 0.1 }),
    (tx, work) => tx.transaction(work),
  );
}

function knexOf(
  { max, connectionTimeoutMillis = 60_000, ...connection }: Settings,
  config: Knex.Config = {},
): Connected {
  const db = knex({
    client: "pg",
    connection: () => ({ ...connection } as Knex.PgConnectionConfig),
    pool: { min: Math.min(2, max), max },
    acquireConnectionTimeout: connectionTimeoutMillis,
    log: { warn() {} },
    ...config,
  });
  return connected(
    db,
    (tx, text) => typed<Knex.Transaction>()(tx).raw(text),
    () => db.destroy(),
    (tx, work) => tx.transaction(work),
  );
}

function drizzleOnPg(settings: Settings, hasReplica: boolean): Connected {
  const pool = new pg.Pool(settings);
  const primary = drizzlePg(pool);
  const db: typeof primary = hasReplica
    ? withReplicas(primary, [primary])
    : primary;
  type Own = Parameters<Parameters<typeof db.transaction>[0]>[0];
  return connected(
    db,
    (tx, text) => typed<Own>()(tx).execute(raw.raw(text)),
    () => pool.end(),
    (tx, work) => tx.transaction(work),
  );
}

function kyselyOn(
  pool: pg.Pool,
  own: OnceOptions,
  plugins: KyselyPlugin[] = [],
): Connected {
  type Tables = { users: { name: string } };
  const db = new Kysely<Tables>({
    dialect: new PostgresDialect({ pool }),
    plugins,
  });
  const library = connected(
    db,
    (tx, text) =>
      typed<KyselyTx<Tables>>()(tx).executeQuery(CompiledQuery.raw(text)),
    () => db.destroy(),
  );
  return {
    ...library,
    transact: (once, work, options) =>
      library.transact(once, work, { ...options, ...own }),
  };
}

function sequelizeOf(
  { connectionString, max, connectionTimeoutMillis, ...dialectOptions }:
    Settings,
): Sequelize {
  const pool = { max, acquire: connectionTimeoutMillis ?? 60_000 };
  return new Sequelize(connectionString, {
    logging: false,
    dialectModule: pg,
    pool,
    dialectOptions,
  });
}

/** Each has its default settings, except for its logs, the size of its pool, and what a scenario or a pooler needs. */
export const LIBRARIES = {
  "pg"(settings) {
    const pool = new pg.Pool(settings);
    return connected(
      pool,
      (tx, text) => typed<pg.PoolClient>()(tx).query(text),
      () => pool.end(),
    );
  },
  "postgres.js": (settings, isPooled?) =>
    connectedSql(sqlOf(settings, isPooled)),
  "Drizzle on pg": (settings) => drizzleOnPg(settings, false),
  "Drizzle on postgres.js": (settings, isPooled?) =>
    drizzleOnSql(sqlOf(settings, isPooled)),
  "Kysely": (settings) => kyselyOn(new pg.Pool(settings), {}),
  "Knex": (settings) => knexOf(settings),
  "Sequelize"(settings) {
    const db = sequelizeOf(settings);
    return connected(
      db,
      (tx, text) => db.query(text, { transaction: typed<SequelizeTx>()(tx) }),
      () => db.close(),
      (transaction, work) => db.transaction({ transaction }, work),
    );
  },
  "Prisma 7"(settings) {
    const prisma = prismaClient(settings.connectionString, settings);
    return connected(
      prisma,
      (tx, text) => typed<PrismaTransaction>()(tx).$executeRawUnsafe(text),
      () => prisma.$disconnect(),
      (tx, work) => tx.$transaction(work),
    );
  },
  "Prisma 8"(settings, isPooled?) {
    // The pool that Prisma opens has no such option, and sends a startup parameter that PgBouncer 1.18 refuses.
    const pool = settings.query_timeout || isPooled
      ? new pg.Pool(settings)
      : null;
    const db = prisma8(pool ?? settings.connectionString, settings.max);
    return connected(
      db,
      (tx, text) => runIn(typed<Prisma8Transaction>()(tx), text),
      () => db.close().then(() => pool?.end()),
      (tx, work) => tx.transaction(work),
    );
  },
  async "TypeORM"({ connectionString: url, ...extra }) {
    const db = await new DataSource({
      type: "postgres",
      driver: pg,
      url,
      extra,
    }).initialize();
    return connected(
      db,
      (tx, text) => typed<EntityManager>()(tx).query(text),
      () => db.destroy(),
      (tx, work) => tx.transaction(work),
    );
  },
} satisfies Record<string, Connect>;

/** Setups in which statements take another way to their connection. */
export const VARIANTS = {
  "Drizzle with replicas": (settings) => drizzleOnPg(settings, true),
  "Kysely with the option pool"(settings) {
    const pool = new pg.Pool(settings);
    return kyselyOn(pool, { pool });
  },
  "Knex on a pool of pg"(settings) {
    const pool = new pg.Pool(settings);
    return {
      ...connected(
        knex({ client: "pg", connectionPool: pool }),
        (tx, text) => tx.raw(text),
        () => pool.end(),
        (tx, work) => tx.transaction(work),
      ),
      onPool: (text) => pool.query(text),
    };
  },
  "Sequelize with CLS"(settings) {
    const store = new AsyncLocalStorage<Map<string, unknown>>();
    Sequelize.useCLS({
      bind: AsyncLocalStorage.bind,
      run: (work: () => void) => store.run(new Map(store.getStore()), work),
      get: (name: string) => store.getStore()?.get(name),
      set: (name: string, value: unknown) => store.getStore()?.set(name, value),
    });
    const db = sequelizeOf(settings);
    return connected(db, (_, text) => db.query(text), () => {
      Reflect.deleteProperty(Sequelize, "_cls");
      return db.close();
    });
  },
} satisfies Record<string, Connect>;

/** Setups that convert results. */
export const CONVERTING = {
  "postgres.js with a transform": (settings) =>
    connectedSql(convertingSqlOf(settings)),
  "Drizzle with a transform": (settings) =>
    drizzleOnSql(convertingSqlOf(settings)),
  "Kysely with plugins": (settings) =>
    kyselyOn(new pg.Pool(settings), {}, [
      new CamelCasePlugin(),
      new ParseJSONResultsPlugin(),
    ]),
  "Knex with postProcessResponse": (settings) =>
    knexOf(settings, {
      postProcessResponse: (result) => ({ count: result?.rowCount }),
    }),
} satisfies Record<string, Connect>;
