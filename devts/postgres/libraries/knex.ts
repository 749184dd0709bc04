/** The adapter of Knex. */
import { type Properties, propertiesOf } from "@devts/node/internal";
import type { Gate } from "./gate.ts";
import {
  at,
  has,
  invoke,
  type Library,
  type Query,
  queryOf,
  ungated,
} from "./library.ts";
import { HeldConnection, PG } from "./pg.ts";

export const KNEX: Library = {
  owns: (value) => has(value, "raw", "queryBuilder"),
  transactionOf: (value) => ({
    query: queryIn(value),
    isAutocommit: () => value.isTransaction !== true,
  }),
  poolOf(value) {
    if (value.isTransaction === true) return null;
    const key = propertiesOf(at(value, "client").pool ?? value);
    return { key, size: key.max };
  },
  poolMethod: ({ client }) => ({ owner: client, name: "acquireConnection" }),
  // Knex would release a connection whose `rollback` fails, but it does not release one that it is given.
  async transact(database, body) {
    const pool = at(database, "client");
    const connection = propertiesOf(await invoke(pool, "acquireConnection"));
    const release = (): unknown =>
      invoke(pool, "releaseConnection", connection);
    const close = async (): Promise<void> => {
      await invoke(connection, "end");
      // pg emits "end" in the next tick. Until then, Knex would reuse the connection.
      await new Promise((resolve) => globalThis.process.nextTick(resolve));
    };
    const held = PG.owns(connection) && new HeldConnection(
      connection,
      (mustClose) => mustClose ? close().then(release, release) : release(),
    );
    const run = async (given: Properties): Promise<void> => {
      const used = await invoke(at(given, "client"), "acquireConnection");
      if (held && used === held.client) {
        const begun = held.begun(given);
        watchLate(given, begun.gate);
        return await body(begun);
      }
      // A wrapper of the application has dropped the option `connection`, or the driver is not pg.
      if (held) await held.release();
      await body(ungated(given, queryIn(given)));
    };
    try {
      await invoke(database, "transaction", run, {
        connection: held ? held.client : connection,
      });
    } finally {
      await (held ? held.release() : release());
    }
  },
};

/** After the commit, Knex refuses a statement before the gate sees it, and `.catch(trx.rollback)` hides that error. */
function watchLate(transaction: Properties, gate: Gate): void {
  invoke(transaction, "on", "start", () => {
    if (gate.outcome === "commit" && !gate.isWrapper?.()) gate.onLate?.();
  });
}

/** Each statement of devts has its parameters once, and in order. */
function queryIn(value: Properties): Query {
  return queryOf((text, values) =>
    invoke(value, "raw", text.replace(/\$\d/g, "?"), values)
  );
}
