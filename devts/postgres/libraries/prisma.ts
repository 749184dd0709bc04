/** The adapter of Prisma, which hides its connections, and itself refuses the operations of a closed transaction. */
import { type Properties, propertiesOf } from "@devts/node/internal";
import { endedError, Gate } from "./gate.ts";
import {
  at,
  has,
  invoke,
  type Library,
  type Query,
  queryOf,
} from "./library.ts";

/**
 * An operation with several statements, such as a nested write, would continue after the rollback. After this error,
 * the database refuses its next statement, which ends it.
 */
const FAIL = "do 'begin raise ''once() rolls this transaction back''; end'";
/** Drops all savepoints, and keeps a transaction open. A rollback to one of them would undo `FAIL`. */
const RESTART = "rollback and chain";
/** The property of a transaction with its id, and with those of all open levels. */
const SCOPE = Symbol.for("prisma.client.transaction.scope_context");
/** The default size of a pool of pg. */
const PG_SIZE = 10;
/** Longest delay of a timer, in ms. */
const NEVER = 2 ** 31 - 1;

/** Prisma's ids of the open transactions of `once`. Nested transactions share them. */
const ids = new Set<unknown>();

export const PRISMA: Library = {
  owns: (value) => has(value, "$queryRawUnsafe") || has(value, "$transaction"),
  transactionOf: (value) =>
    has(value, "$queryRawUnsafe")
      ? { query: queryIn(value), isAutocommit: () => has(value, "$connect") }
      : null,
  poolOf(value) {
    if (!has(value, "$connect", "$transaction")) return null;
    const { adapterName, config, externalPool } = at(
      value,
      "_engineConfig",
      "adapter",
    );
    const isPg = adapterName === "@prisma/adapter-pg" && config;
    return {
      key: propertiesOf(externalPool ?? value._requestHandler ?? value),
      size: isPg && (propertiesOf(config).max ?? PG_SIZE),
    };
  },
  poolMethod: ({ _requestHandler }) => ({
    owner: _requestHandler,
    name: "request",
    poolOf: (self, request) => propertiesOf(request).transaction ? null : self,
    check: checkTransaction,
  }),
  transact(database, body) {
    let taken: number | undefined;
    const view = withoutTimeout(database, (time) => taken = time);
    return invoke(view, "$transaction", (transaction: Properties) => {
      const gate = new Gate();
      const { txId } = propertiesOf(Reflect.get(transaction, SCOPE));
      if (txId !== undefined) ids.add(txId);
      const limit = taken ?? NEVER;
      const expiry = new AbortController();
      // As in Prisma, this is real time, also in a test with a virtual clock.
      const timers = globalThis.process.getBuiltinModule("node:timers");
      const timer = timers.setTimeout(
        () => expiry.abort(expiredError(database, limit)),
        limit,
      )
        .unref();
      return runCallback(transaction, gate, (given) =>
        body({
          given,
          gate,
          query: queryIn(transaction),
          probe: () => fail(transaction),
          expired: expiry.signal,
          expiresUnseen: taken === undefined,
        }))
        .finally(() => {
          timers.clearTimeout(timer);
          ids.delete(txId);
        });
    });
  },
  unwrap,
};

/** Reports a request of another transaction. An extension for row level security moves even those of `tx` into a batch. */
function checkTransaction(request: unknown, gate: Gate): void {
  const { kind, id } = at(propertiesOf(request), "transaction");
  // A limiter that jobs share runs the operation of one in the async context of another.
  if (kind === "batch" || ids.size > 0 && !ids.has(id)) gate.beforeOutside?.();
}

/** Returns true if a nested transaction inside this one is still open. */
function hasNested(transaction: Properties): boolean {
  const scope = propertiesOf(Reflect.get(transaction, SCOPE));
  const { stack } = at(scope, "scopeState");
  return Array.isArray(stack) && stack.at(-1) !== scope.scopeId;
}

/** Makes a transaction fail for good, so that even a `commit` rolls it back. Always rejects. */
async function fail(transaction: Properties): Promise<never> {
  const query = queryIn(transaction);
  try {
    // In a test, `RESTART` would also roll back a transaction of the application around this one.
    await query(hasNested(transaction) ? `${RESTART}; ${FAIL}` : FAIL);
  } catch (error) {
    // A prepared statement takes only one command.
    if (unwrap(propertiesOf(error)).code !== "42601") throw error;
    await query(RESTART);
    await query(FAIL);
  }
  // Prisma skips a statement, and resolves, if an earlier one of the same turn has failed.
  throw endedError();
}

/**
 * Runs the callback of a transaction, or of a nested one. If it ends before one inside it, Prisma rolls back level by
 * level, and the success of the inner callback can then commit the outermost level. So the transaction fails first.
 */
async function runCallback(
  transaction: Properties,
  gate: Gate,
  callback: (given: Properties) => unknown,
): Promise<unknown> {
  const given = new Proxy(transaction, {
    get(target, name): unknown {
      // Here, the gate only counts: each operation begins with a property such as `user` or `$executeRaw`.
      gate.admit();
      const value: unknown = Reflect.get(target, name);
      if (name !== "$transaction" || typeof value !== "function") return value;
      return (work: unknown, ...options: unknown[]): unknown =>
        gate.pass(() => {
          if (Array.isArray(work)) gate.beforeOutside?.();
          const nested = typeof work !== "function"
            ? work
            : (inner: Properties, ...rest: unknown[]) =>
              runCallback(inner, gate, (one) => work(one, ...rest));
          return value.call(given, nested, ...options);
        });
    },
  });
  try {
    const result = await callback(given);
    if (!hasNested(transaction)) return result;
    // If that one ended meanwhile, Prisma would report the commit of a failed transaction as a success.
    throw new TypeError(
      "Cannot commit once(): a function has returned while its nested transaction is still open. Await each $transaction",
    );
  } finally {
    if (hasNested(transaction)) await fail(transaction).catch(() => {});
  }
}

function unwrap(error: Properties): Properties {
  // This is Prisma's code for a serialization failure or a deadlock.
  if (error.code === "P2034") return { code: "40001" };
  const meta = at(error, "meta");
  const cause = at(propertiesOf(meta.driverAdapterError ?? error), "cause");
  return { code: cause.originalCode ?? meta.code };
}

/**
 * At its time limit, Prisma rolls back at once, and the rest of a nested write then commits by itself. This view of a
 * client passes the limit to devts instead. An option of `$transaction` would override the limit that a wrapper sets.
 */
function withoutTimeout(
  database: Properties,
  onLimit: (time: number) => void,
): Properties {
  // The method of a subclass may use private fields, which a view lacks.
  const { constructor } = database;
  if (typeof constructor === "function" && overrides(constructor.prototype)) {
    return database;
  }
  return propertiesOf({
    __proto__: database,
    _transactionWithCallback(call: Properties): unknown {
      const given = at(call, "options");
      const limit = given.timeout ??
        at(database, "_engineConfig", "transactionOptions").timeout;
      const isKnown = typeof limit === "number";
      if (isKnown) onLimit(Math.min(limit, NEVER));
      const options = isKnown ? { ...given, timeout: NEVER } : given;
      return invoke(database, "_transactionWithCallback", { ...call, options });
    },
  });
}

/** Returns true if a class of the application defines `$transaction`. */
function overrides(prototype: object | null): boolean {
  if (!prototype || Object.hasOwn(prototype, "_transactionWithCallback")) {
    return false;
  }
  return Object.hasOwn(prototype, "$transaction") ||
    overrides(Reflect.getPrototypeOf(prototype));
}

/** It has the class and the code of Prisma's own error. */
function expiredError(database: Properties, limit: number): unknown {
  const message =
    `Cannot commit once(): its transaction has exceeded Prisma's timeout of ${limit} ms, and is rolled back. Do slow work before once(), or raise that in transactionOptions`;
  const error = Object.assign(new Error(message), { code: "P2028" });
  try {
    invoke(at(database, "_requestHandler"), "handleRequestError", { error });
  } catch (own) {
    if (propertiesOf(own).code === error.code) return own;
  }
  return error;
}

function queryIn(value: Properties): Query {
  return queryOf((text, values) =>
    invoke(value, "$queryRawUnsafe", text, ...values)
  );
}
