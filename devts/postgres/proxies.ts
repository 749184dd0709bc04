/**
 * Finds out whether connections reach PostgreSQL through a pooler or a proxy. Such a program may keep its connection to
 * the database after its client has died, so an open connection no longer shows that a server lives.
 */
import { propertiesOf } from "@devts/node/internal";

/** Returns the two ends of a connection, as the database sees them. */
export const ENDS =
  "select pg_backend_pid() as pid, inet_client_port() as port";

/** Returns true if a client of `pg` sees other ends than the database has returned for {@linkcode ENDS}. */
export function isProxiedClient(client: object, row: unknown): boolean {
  const { processID, connection } = propertiesOf(client);
  const { localPort } = propertiesOf(propertiesOf(connection).stream);
  const { pid, port } = propertiesOf(row);
  return differs(processID, pid) || differs(localPort, port);
}

/** The same for a result of postgres.js. That library only shows the id of the process, which a pooler makes up. */
export function isProxiedResult(rows: readonly unknown[]): boolean {
  const { pid } = propertiesOf(propertiesOf(rows).state);
  return differs(pid, propertiesOf(rows[0]).pid);
}

function differs(ofClient: unknown, ofDatabase: unknown): boolean {
  return typeof ofClient === "number" && ofClient !== Number(ofDatabase);
}
