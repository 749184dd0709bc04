/** The adapter of PGlite, a database in this process with one connection. */
import type { Properties } from "@devts/node/internal";
import { Gate } from "./gate.ts";
import {
  type Begun,
  has,
  invoke,
  type Library,
  queryBy,
  standIn,
} from "./library.ts";

export const PGLITE: Library = {
  owns: (value) => has(value, "query", "exec", "sql"),
  transactionOf: (value) => ({
    query: queryBy(value, "query"),
    isAutocommit: () => invoke(value, "isInTransaction") === false,
  }),
  poolOf: (key) => has(key, "transaction") ? { key, size: 1 } : null,
  transact: (database, body) =>
    invoke(database, "transaction", (one: Properties) => body(begunIn(one))),
};

/** Adapts a transaction of PGlite. */
export function begunIn(transaction: Properties): Begun {
  const gate = new Gate();
  const gated = (name: string) => (...args: unknown[]): unknown =>
    gate.pass(() => invoke(transaction, name, ...args));
  return {
    given: standIn(transaction, {
      query: gated("query"),
      exec: gated("exec"),
      sql: gated("sql"),
    }),
    gate,
    isExclusive: true,
    query: queryBy(transaction, "query"),
    // No second connection could interrupt a statement, and the rollback has no time limit.
    probe: () => Promise.resolve(),
  };
}
