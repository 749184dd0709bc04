/**
 * Runs a statement in a transaction of the application, whichever library has begun it. Libraries are told
 * apart by their methods, so that devts depends on none.
 */
import { type Properties, propertiesOf } from "@devts/node/internal";
import { isClient, type PostgresClient, rowsOf } from "./driver.ts";

/** A transaction of the application. */
export type PostgresTransaction =
  // pg, postgres.js, Bun.SQL and PGlite
  | PostgresClient
  // Prisma
  | { $queryRawUnsafe(text: string, ...values: string[]): PromiseLike<unknown> }
  // Drizzle
  | {
    execute(query: never): PromiseLike<unknown>;
    selectDistinctOn(...args: never[]): unknown;
  }
  // Kysely
  | {
    executeQuery(query: never): PromiseLike<unknown>;
    readonly isTransaction: boolean;
  }
  // Knex
  | { raw(...args: never[]): unknown; queryBuilder(): unknown }
  // Sequelize
  | { afterCommit(hook: never): unknown; commit(): PromiseLike<unknown> };

/** The libraries, for messages. */
export const LIBRARIES =
  "pg, postgres.js, Bun.SQL, PGlite, Prisma, Drizzle, Kysely, Knex or Sequelize";

/** A transaction, whatever its library is. */
export interface Transaction {
  /** Runs a statement, and returns its rows. `value` is its parameter `$1`, if it has one. */
  query(text: string, value?: string): Promise<readonly unknown[]>;
  /** Returns true if the last statement is known to have run outside of a transaction, as in a pool. */
  isAutocommit(): boolean;
  /** Returns true if the driver knows that the transaction is open, and that all its statements have succeeded. */
  isIntact?(): boolean;
}

/** Returns the transaction that a value stands for, or `null`. */
export function transactionOf(value: unknown): Transaction | null {
  const own = propertiesOf(value);
  if (has(own, "$queryRawUnsafe")) {
    return adapted(
      (text, values) => invoke(own, "$queryRawUnsafe", text, ...values),
      () => has(own, "$connect"),
    );
  }
  if (has(own, "execute", "selectDistinctOn")) {
    // Drizzle takes any object with `getSQL`, and compiles the result with `toQuery`.
    const adapter = adapted(
      (sql, params) =>
        invoke(own, "execute", {
          getSQL: () => ({ toQuery: () => ({ sql, params }) }),
        }),
      // Drizzle still runs the statements of a transaction that has ended.
      () => isAutocommit(own.$client ?? propertiesOf(own.session).client),
    );
    return {
      ...adapter,
      isIntact: () => isIntact(propertiesOf(own.session).client),
    };
  }
  if (has(own, "executeQuery") && "isTransaction" in own) {
    return adapted(
      (sql, parameters) =>
        invoke(own, "executeQuery", {
          sql,
          parameters,
          query: { kind: "RawNode", sqlFragments: [sql], parameters: [] },
          queryId: { queryId: "devts" },
        }),
      () => own.isTransaction !== true,
    );
  }
  if (has(own, "raw", "queryBuilder")) {
    return adapted(
      (text, values) => invoke(own, "raw", text.replace("$1", "?"), values),
      () => own.isTransaction !== true,
    );
  }
  const sequelize = propertiesOf(own.sequelize);
  if (has(own, "afterCommit") && has(sequelize, "query")) {
    return adapted(
      (text, bind) =>
        invoke(sequelize, "query", text, {
          bind,
          transaction: own,
          type: "SELECT",
        }),
      () => false,
    );
  }
  // The `query` of a Sequelize instance takes no values.
  if (!isClient(value) || has(own, "getQueryInterface")) return null;
  return {
    query: (text, parameter) => rowsOf(value, text, valuesOf(parameter)),
    isAutocommit: () => isAutocommit(value),
    isIntact: () => isIntact(value),
  };
}

/** Returns true for a pool of a driver, and for a connection without an open transaction. */
function isAutocommit(client: unknown): boolean {
  const own = propertiesOf(client);
  if (isPgPool(own)) return true;
  // A connection of pg
  if (has(own, "getTransactionStatus")) {
    return invoke(own, "getTransactionStatus") === "I";
  }
  // PGlite
  if (has(own, "isInTransaction")) return !invoke(own, "isInTransaction");
  // postgres.js and Bun.SQL: a transaction has `savepoint`, and a reserved connection `release`.
  return has(own, "unsafe", "begin") && !has(own, "savepoint") &&
    !has(own, "release");
}

/** Only pg tells, and only while no statement is under way. */
function isIntact(client: unknown): boolean {
  const own = propertiesOf(client);
  return own.readyForQuery === true &&
    invoke(own, "getTransactionStatus") === "T";
}

function adapted(
  run: (text: string, values: string[]) => unknown,
  isAutocommit: () => boolean,
): Transaction {
  const query = async (text: string, values: string[]) =>
    await run(text, values);
  return {
    query: (text, value) => rowsOf({ query }, text, valuesOf(value)),
    isAutocommit,
  };
}

function valuesOf(value: string | undefined): string[] {
  return value === undefined ? [] : [value];
}

/** Returns true for a pool of pg. */
export function isPgPool(object: Properties): boolean {
  return typeof object.totalCount === "number";
}

/** Returns true if an object has all these methods. */
export function has(object: Properties, ...methods: string[]): boolean {
  return methods.every((name) => typeof object[name] === "function");
}

/** Calls a method, if the object has it. */
export function invoke(
  object: Properties,
  name: string,
  ...args: unknown[]
): unknown {
  const method = object[name];
  return typeof method === "function" ? method.apply(object, args) : undefined;
}
