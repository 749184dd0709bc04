/**
 * Refuses statements on the pool inside the function of `once`. A write would commit without the receipt, and a read
 * can wait forever for a connection, if all of them are in such transactions. No library has a hook for that, so this
 * wraps the method through which each gets a connection. If a version lacks it, nothing is refused.
 */
import {
  inSection,
  isInSection,
  type Properties,
  propertiesOf,
} from "@devts/node/internal";
import { has, invoke, isPgPool } from "./transactions.ts";

/** The objects with a wrapped method. */
const guarded = new WeakSet<object>();

/** Runs work during which its own statements on `database` throw. Those of other code do not. */
export function withoutPool<T>(
  database: Properties,
  work: () => Promise<T>,
): Promise<T> {
  const pool = guardPool(database);
  return pool ? inSection(pool, work) : work();
}

/** Returns the object that stands for the pool of a library; `null` if that cannot be guarded. */
function guardPool(own: Properties): object | null {
  if (isPgPool(own)) return guard(own, "connect");
  // Prisma
  if (has(own, "$transaction")) {
    return guard(
      own._requestHandler,
      "request",
      (self, request) => propertiesOf(request).transaction ? null : self,
    );
  }
  // postgres.js: a query is sent when it is awaited, to the handler of its pool or its transaction.
  if (has(own, "unsafe") && "shared" in propertiesOf(own.options)) {
    const query = propertiesOf(invoke(own, "unsafe", ""));
    const poolOf = (one: Properties): object | null =>
      one.executed ? null : propertiesOf(one.handler);
    return guard(Object.getPrototypeOf(query), "handle", poolOf) &&
      poolOf(query);
  }
  // Drizzle
  if (own.$client) return guardPool(propertiesOf(own.$client));
  // Kysely, Knex and Sequelize
  return guard(invoke(own, "getExecutor"), "provideConnection") ??
    guard(own.client, "acquireConnection") ??
    guard(own.connectionManager, "getConnection");
}

/** Wraps a method, and returns its object. `poolOf` returns the pool that a call uses, if it uses one. */
function guard(
  target: unknown,
  name: string,
  poolOf = (self: Properties, _argument: unknown): object | null => self,
): object | null {
  const own = propertiesOf(target);
  const method = own[name];
  if (typeof method !== "function") return null;
  if (guarded.has(own)) return own;
  guarded.add(own);
  Reflect.defineProperty(own, name, {
    configurable: true,
    writable: true,
    value(this: Properties, ...args: unknown[]): unknown {
      const pool = poolOf(this, args[0]);
      if (!pool || !isInSection(pool)) return method.apply(this, args);
      throw new TypeError(
        "Cannot use the pool inside once(): the statement would run outside of its transaction, and again in each attempt. Use the transaction that the function gets, or move the statement before once()",
      );
    },
  });
  return own;
}
