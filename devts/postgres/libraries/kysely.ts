/** The adapter of Kysely, which hides its pool and its connections. */
import { type Properties, propertiesOf } from "@devts/node/internal";
import { Gate } from "./gate.ts";
import {
  has,
  invoke,
  type Library,
  type Query,
  queryOf,
  standIn,
} from "./library.ts";

export const KYSELY: Library = {
  owns: (value) => has(value, "executeQuery") && "isTransaction" in value,
  transactionOf: (value) => ({
    query: queryIn(value),
    isAutocommit: () => value.isTransaction !== true,
  }),
  // A copy such as that of `withSchema` has the same adapter.
  poolOf: (value) =>
    value.isTransaction === true
      ? null
      : { key: propertiesOf(executorOf(value).adapter ?? value) },
  poolMethod: (database) => ({
    owner: executorOf(database),
    name: "provideConnection",
  }),
  transact(database, body) {
    const builder = propertiesOf(invoke(database, "transaction"));
    return invoke(builder, "execute", (transaction: Properties) => {
      const gate = new Gate();
      const given = gated(transaction, gate);
      const query = queryIn(transaction);
      return body({ given, gate, query, mayCrashIfTerminated: true });
    });
  },
};

function executorOf(value: Properties): Properties {
  return propertiesOf(invoke(value, "getExecutor"));
}

/** The plugins of the application could convert the results. */
function queryIn(value: Properties): Query {
  const plain = propertiesOf(invoke(value, "withoutPlugins") ?? value);
  return queryOf((sql, parameters) =>
    invoke(plain, "executeQuery", {
      sql,
      parameters,
      query: { kind: "RawNode", sqlFragments: [sql], parameters: [] },
      queryId: { queryId: "devts" },
    })
  );
}

/** Returns a copy of a transaction that asks the gate for the connection. A plugin would miss compiled queries. */
function gated(transaction: Properties, gate: Gate): unknown {
  const executor = executorOf(transaction);
  const provideConnection = (
    use: (connection: unknown) => Promise<unknown>,
    ...options: unknown[]
  ): unknown => {
    // A stream holds the connection until the function has read it, or the gate has closed it.
    const lend = (connection: Properties): Promise<unknown> =>
      new Promise((release, reject) => {
        const streamQuery = (...args: unknown[]): unknown =>
          gate.read(
            invoke(connection, "streamQuery", ...args),
            () => release(null),
          );
        use(standIn(connection, { streamQuery })).then(release, reject);
      });
    // The gate may close while the statement waits for earlier ones.
    const useIfOpen = (connection: Properties): unknown =>
      gate.pass(() => gate.handledAfterRollback(lend(connection)));
    return gate.pass(() =>
      invoke(executor, "provideConnection", useIfOpen, ...options)
    );
  };
  return Reflect.construct(transaction.constructor, [{
    executor: invoke(executor, "withConnectionProvider", { provideConnection }),
    dialect: { createIntrospector: () => transaction.introspection },
    // A transaction uses neither.
    config: {},
    driver: {},
  }]);
}
