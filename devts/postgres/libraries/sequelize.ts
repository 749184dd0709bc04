/** The adapter of Sequelize, which itself closes a connection whose `commit` or `rollback` fails. */
import { type Properties, propertiesOf } from "@devts/node/internal";
import {
  at,
  type Begun,
  has,
  invoke,
  type Library,
  queryOf,
  standIn,
} from "./library.ts";
import { HeldConnection } from "./pg.ts";

export const SEQUELIZE: Library = {
  owns: (value) => has(value, "getQueryInterface") || isTransaction(value),
  transactionOf(transaction) {
    if (!isTransaction(transaction)) return null;
    const query = queryOf((text, bind) =>
      invoke(at(transaction, "sequelize"), "query", text, {
        bind,
        transaction,
        type: "SELECT",
      })
    );
    return { query, isAutocommit: () => false };
  },
  poolOf(key) {
    if (isTransaction(key)) return null;
    // With replicas, it has two pools.
    const pool = at(key, "connectionManager", "pool");
    return { key, size: propertiesOf(pool.write ?? pool).maxSize };
  },
  poolMethod: ({ connectionManager }) => ({
    owner: connectionManager,
    name: "getConnection",
  }),
  transact: (database, body) =>
    invoke(database, "transaction", async (transaction: Properties) => {
      const connection = propertiesOf(
        transaction.connection ?? invoke(transaction, "getConnection"),
      );
      const held = new HeldConnection(
        connection,
        () => invoke(connection, "end", () => {}),
      );
      // If the function ends the transaction, Sequelize releases the connection.
      const ending = (name: string) => (): unknown =>
        begun.gate.pass(() => {
          held.forget();
          return invoke(transaction, name);
        });
      // A savepoint takes the connection of its parent, and does not notice the end of that parent.
      const begun: Begun = held.begun(standIn(transaction, {
        connection: held.client,
        afterCommit: (hook: (transaction: unknown) => unknown) =>
          invoke(transaction, "afterCommit", hook && (() => hook(begun.given))),
        commit: ending("commit"),
        rollback: ending("rollback"),
      }));
      // With `useCLS`, a statement finds its transaction here. If it found none, it would run on the pool.
      const context = at(database, "constructor", "_cls");
      invoke(context, "set", "transaction", begun.given);
      try {
        await body(begun);
        invoke(context, "set", "transaction", transaction);
      } finally {
        held.forget();
      }
    }),
  unwrap: (error) => error.original,
};

function isTransaction(value: Properties): boolean {
  return has(value, "afterCommit") && has(at(value, "sequelize"), "query");
}
