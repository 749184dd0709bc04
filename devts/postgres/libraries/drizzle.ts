/** The adapter of Drizzle, which delegates to the adapter of its driver. */
import { type Properties, propertiesOf } from "@devts/node/internal";
import {
  at,
  type Body,
  has,
  invoke,
  type Library,
  type Query,
  queryOf,
  ungated,
} from "./library.ts";
import { borrow, HeldConnection, isPgPool, PG } from "./pg.ts";
import { dropBrokenConnections } from "./pg_pool.ts";
import { begunIn, PGLITE } from "./pglite.ts";
import { HeldSql, SQL } from "./sql.ts";

const QUERY_TIMEOUT =
  "its pool has `query_timeout`. If a rollback times out, Drizzle returns the connection with its transaction open, and the next transaction commits those rows. Use `statement_timeout` instead";

export const DRIZZLE: Library = {
  owns: (value) => has(value, "execute", "selectDistinctOn"),
  transactionOf(value) {
    const client = clientOf(value);
    return {
      query: queryIn(value),
      // Drizzle still runs the statements of a transaction that has ended.
      isAutocommit: () =>
        driverOf(client)?.transactionOf(client)?.isAutocommit() ?? false,
      ...Boolean(at(client, "connectionParameters").query_timeout) &&
        { hazard: QUERY_TIMEOUT },
    };
  },
  poolOf(key) {
    if (has(key, "rollback") || has(at(key, "$client"), "escapeLiteral")) {
      return null;
    }
    const client = clientOf(key);
    return driverOf(client)?.poolOf(client) ?? { key };
  },
  poolMethod(database) {
    const client = at(database, "$client");
    return driverOf(client)?.poolMethod?.(client);
  },
  transact,
  unwrap: (error) => "params" in error ? error.cause : undefined,
};

function clientOf(value: Properties): Properties {
  return propertiesOf(value.$client ?? at(value, "session").client);
}

function driverOf(client: Properties): Library | undefined {
  return [PG, SQL, PGLITE].find((driver) => driver.owns(client));
}

/** Drizzle takes any object with `getSQL`, and compiles the result with `toQuery`. */
function queryIn(transaction: Properties): Query {
  return queryOf((sql, params) =>
    invoke(transaction, "execute", {
      getSQL: () => ({ toQuery: () => ({ sql, params }) }),
    })
  );
}

async function transact(database: Properties, body: Body): Promise<void> {
  let held: HeldConnection | HeldSql | undefined;
  // Drizzle would keep a connection of pg whose `begin` fails, and release one whose `rollback` fails.
  const lending = withConnect(database, async (pool) => {
    await held?.release();
    return (held = await borrow(pool)).client;
  });
  try {
    await invoke(lending, "transaction", async (given: Properties) => {
      const session = at(given, "session");
      const client = at(session, "client");
      if (held instanceof HeldConnection && client === held.client) {
        return await body(held.begun(given));
      }
      await held?.release();
      const run: Body = (begun) => {
        // This session exists only for this transaction.
        Object.assign(session, { client: begun.given });
        return body({ ...begun, given });
      };
      if (SQL.owns(client)) await (held = new HeldSql()).run(client, run);
      else if (PGLITE.owns(client)) await run(begunIn(client));
      else if (
        has(client, "query", "release") && session !== database.session
      ) {
        // A wrapper such as `withReplicas` has taken the connection from the pool itself.
        held = new HeldConnection(client);
        await run(held.begun(held.client));
      } else await body(ungated(given, queryIn(given)));
    });
  } finally {
    await held?.release();
  }
}

/** Returns a view of a database that gets its connections of pg from a function. */
function withConnect(
  database: Properties,
  connect: (pool: Properties) => Promise<Properties>,
): Properties {
  const session = at(database, "session");
  const pool = at(session, "client");
  if (!isPgPool(pool)) return database;
  dropBrokenConnections(pool);
  const view = (base: object, own: Properties): Properties =>
    propertiesOf({ __proto__: base, ...own });
  const client = view(pool, { connect: () => connect(pool) });
  return view(database, { session: view(session, { client }) });
}
