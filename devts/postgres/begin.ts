/** Begins a transaction with the pool or the ORM of an application. As in `transactions.ts`, its methods tell which it is. */
import { type Properties, propertiesOf } from "@devts/node/internal";
import { dropBrokenConnections, onConnection } from "./pg_pool.ts";
import { withoutPool } from "./pool_guard.ts";
import {
  has,
  invoke,
  isPgPool,
  LIBRARIES,
  type Transaction,
  transactionOf,
} from "./transactions.ts";

/**
 * The transaction that a pool or an ORM passes to its callback.
 *
 * @internal
 */
export type TransactionOf<Database> =
  // pg
  Database extends {
    readonly totalCount: number;
    connect: { (): Promise<infer Client>; (callback: never): void };
  } ? Client
    // Prisma
    : Database extends { $connect: unknown; $transaction: unknown }
      ? Omit<Database, "$connect" | "$disconnect" | "$on" | "$use" | "$extends">
    // Sequelize
    : Database extends
      { getQueryInterface: unknown; transaction(): Promise<infer T> } ? T
    // Kysely
    : Database extends {
      executeQuery: unknown;
      transaction(): {
        execute(work: (transaction: infer T) => never): unknown;
      };
    } ? T
    // postgres.js and Bun.SQL
    : Database extends
      { begin(options: string, work: (transaction: infer T) => never): unknown }
      ? T
    // Drizzle, Knex and PGlite
    : Database extends
      { transaction(work: (transaction: infer T) => never): unknown } ? T
    : never;

/** Gets the transaction of the library, and the same for the statements of devts. */
type Work<T> = (given: unknown, own: Transaction) => Promise<T>;

/**
 * Runs work in a new transaction, and commits unless it throws.
 *
 * @throws {TypeError} If `database` is no pool.
 */
export async function inTransaction<T>(
  database: unknown,
  work: Work<T>,
): Promise<T> {
  const own = propertiesOf(database);
  let result: { readonly value: T } | undefined;
  const run = async (given: unknown): Promise<void> => {
    const transaction = transactionOf(given);
    if (!transaction) throw noPool();
    result = { value: await withoutPool(own, () => work(given, transaction)) };
  };
  if (isConnection(own)) throw noPool();
  if (isPgPool(own)) await inPgPool(own, run);
  else if (has(own, "$transaction")) await invoke(own, "$transaction", run);
  else if (has(own, "unsafe", "begin")) await inSqlPool(own, run);
  else if (has(own, "executeQuery", "transaction")) {
    await invoke(propertiesOf(invoke(own, "transaction")), "execute", run);
  } else if (has(own, "transaction", "selectDistinctOn")) {
    await inDrizzle(own, run);
  } else if (has(own, "transaction")) await invoke(own, "transaction", run);
  else throw noPool();
  // Knex resolves after a `rollback()` of the work.
  if (!result) {
    throw new Error("Cannot commit once(): its work has rolled back");
  }
  return result.value;
}

function noPool(): TypeError {
  return new TypeError(
    `Cannot run once(): pass a pool or a database of ${LIBRARIES}. It begins a transaction of its own, which it cannot do in another one, or on a connection that handlers share`,
  );
}

/** Returns true for a transaction, and for a single connection. */
function isConnection(own: Properties): boolean {
  return own.isTransaction === true || has(own, "rollback") ||
    has(own, "savepoint") || has(own, "unsafe", "release") ||
    has(own, "$transaction") && !has(own, "$connect") ||
    // Drizzle on a client of pg
    has(propertiesOf(own.$client), "escapeLiteral");
}

type Run = (given: unknown) => Promise<void>;

async function inPgPool(pool: Properties, run: Run): Promise<void> {
  dropBrokenConnections(pool);
  const client = propertiesOf(await invoke(pool, "connect"));
  let isBroken = false;
  const guard = new Guard();
  try {
    await invoke(client, "query", "begin");
    await run(guard.around(client)).finally(() => guard.end());
    await invoke(client, "query", "commit");
  } catch (error) {
    await Promise.resolve(invoke(client, "query", "rollback"))
      .catch(() => isBroken = true);
    throw error;
  } finally {
    invoke(client, "release", isBroken);
  }
}

/** When its connection ends, postgres.js rejects at once, and sends later statements wherever that connects next. */
async function inSqlPool(pool: Properties, run: Run): Promise<void> {
  const guard = new Guard();
  try {
    await invoke(
      pool,
      "begin",
      (sql: object) => guard.whileOpen(run(guard.around(sql))),
    );
  } finally {
    guard.end();
  }
}

/** Drizzle passes on the habits of both drivers. With pg, it keeps a connection whose `begin` fails. */
async function inDrizzle(database: Properties, run: Run): Promise<void> {
  const guard = new Guard();
  let release: ((mustClose?: unknown) => void) | undefined;
  const watched = onConnection(database, (client) => {
    const own = { release: client.release };
    let isReleased = false;
    release = (mustClose): void => {
      if (!isReleased) invoke(own, "release", mustClose);
      isReleased = true;
    };
    // The pool replaces this function each time that it lends the connection.
    Object.assign(client, { release });
  });
  try {
    await invoke(watched, "transaction", (transaction: Properties) => {
      const session = propertiesOf(transaction.session);
      const client = propertiesOf(session.client);
      if (has(client, "unsafe")) {
        Object.assign(session, { client: guard.around(client) });
      }
      return guard.whileOpen(run(transaction));
    });
  } finally {
    guard.end();
    // A `begin` that has timed out may still open a transaction.
    release?.(true);
  }
}

/** Keeps statements from a connection once its transaction has ended. They would commit without the receipt. */
class Guard {
  #hasEnded = false;

  end(): void {
    this.#hasEnded = true;
  }

  /** Returns a stand-in for a connection. */
  around(connection: object): object {
    const check = (): void => {
      if (!this.#hasEnded) return;
      throw new Error(
        "Cannot use the transaction of once(): it has ended. Await each statement inside once()",
      );
    };
    return new Proxy(connection, {
      apply(target, self, args): unknown {
        check();
        return typeof target === "function" && target.apply(self, args);
      },
      get(target, name): unknown {
        const value: unknown = Reflect.get(target, name);
        if (typeof value !== "function" || name === "constructor") return value;
        return new Proxy(value, {
          apply(method, _, args): unknown {
            check();
            return method.apply(target, args);
          },
        });
      },
    });
  }

  /** Settles as the work does, but never after the end: the library would then send its `commit` or `rollback`. */
  whileOpen(work: Promise<void>): Promise<void> {
    return work.finally(() => this.#hasEnded && new Promise(() => {}));
  }
}
