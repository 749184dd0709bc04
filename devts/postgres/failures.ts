/** Turns the errors of drivers into causes that an operator can act on. */
import { propertiesOf } from "@devts/node/internal";

/** A failure that lasts until the application or its environment changes. */
export class ConfigurationError extends Error {}

/** A failure that may end by itself, and whose message says all. */
export class PassingError extends Error {}

/** What a failed statement means. */
export interface Failure {
  /** The cause, and what to do. */
  readonly reason: string;
  /**
   * - `passing`: a retry can succeed, as after a restart of the database.
   * - `permanent`: no statement succeeds until somebody changes the configuration.
   * - `statement`: this statement can never succeed, and others can.
   */
  readonly kind: "passing" | "permanent" | "statement";
}

/** The advice if parts of the schema are gone. */
export const INCOMPLETE =
  "The schema of devts is missing or incomplete: restore it, and keep migration tools away from it. If it is gone, servers create an empty one when they start";

/** The SQLSTATE of an unknown operation: the schema has gone back to an earlier version. */
export const UNKNOWN_OPERATION = "20000";

type Known = readonly [pattern: RegExp, kind: Failure["kind"], advice: string];

/** Each pattern is tested on the code of an error, a space, and its message. Poolers often send no specific code. */
const KNOWN: readonly Known[] = [
  [
    /^28P01|authentication failed|password must be a/i,
    "permanent",
    "Check the user and the password",
  ],
  [
    /^28000|no such user/,
    "permanent",
    "Check the user, `sslmode`, and who may connect (pg_hba.conf)",
  ],
  [
    /^3D000|no such database/,
    "permanent",
    "Create the database, or correct its name",
  ],
  [
    /^42501/,
    "permanent",
    "Let an administrator run the SQL that `devts schema --role ROLE` prints",
  ],
  [/^(?:3F000|42883|42P01|42703) /, "permanent", INCOMPLETE],
  [
    /^20000 /,
    "permanent",
    "The schema is that of an older devts, as after a restore: restart a server, which upgrades it",
  ],
  // The messages of the schema's own checks say what to do.
  [/^(?:0A000|42[0-9A-Z]{3}) /, "permanent", ""],
  [
    /^55P03/,
    "passing",
    "A long transaction holds a lock on a table of devts, or a commit waits for a synchronous standby: find it in pg_stat_activity",
  ],
  [
    /ALTNAME|does not match certificate|NotValidForName|not valid for name/,
    "permanent",
    "Use a host name that the certificate of the server has",
  ],
  [
    /certificate|^\S*CERT|UnknownIssuer/,
    "permanent",
    "Pass the certificate of the provider as `sslrootcert` in the URL",
  ],
  [
    /does not support SSL/,
    "permanent",
    "Enable TLS on the server, or remove what demands it from the URL and the PG… variables",
  ],
  [/^NotCapable|Requires \w+ access/, "permanent", "Grant the permission"],
  [
    /^25006/,
    "passing",
    "The database is read-only: use the address of the primary, or check whether its disk is full",
  ],
  [
    /^25P02/,
    "passing",
    "Roll back the failed transaction of the application, or give postgres() a URL",
  ],
  [/^53100/, "passing", "The disk of the database is full: free some space"],
  [
    /^53300|no more connections allowed/,
    "passing",
    "Raise max_connections, lower the option `connections`, or use a pooler",
  ],
  [/^22DV1 /, "statement", "See `devts features list`"],
  [
    /^(?:22|54)\w{3} /,
    "statement",
    "This is a fault of devts: please report it",
  ],
  [/^(?:ENOTFOUND|EAI_\w+) /, "passing", "Check the name of the host"],
  [
    /^(?:E[A-Z_]+|57P0\d|08\w{3}) |terminated|timeout|no answer/i,
    "passing",
    "Check that the database runs, and that this server can reach it",
  ],
];

/** Returns the SQLSTATE of an error, or the code of the system. */
export function codeOf(error: unknown): string {
  // Bun has the SQLSTATE in `errno`.
  for (const name of ["errno", "code", "name"]) {
    const code = propertiesOf(error)[name];
    if (typeof code === "string" && code !== "") return code;
  }
  return "";
}

/** Returns the message of an error, as a part of a sentence. */
export function messageOf(error: unknown): string {
  return (error instanceof Error ? error.message : String(error))
    .trim().replace(/\.$/, "");
}

/** Returns what an error of a driver means. */
export function failureOf(error: unknown): Failure {
  if (error instanceof ConfigurationError) {
    return { reason: error.message, kind: "permanent" };
  }
  if (error instanceof PassingError) {
    return { reason: error.message, kind: "passing" };
  }
  // A name with several addresses fails with one error for each.
  const first: unknown = error instanceof AggregateError
    ? error.errors[0] ?? error
    : error;
  const message = messageOf(first);
  const text = `${codeOf(first)} ${message}`;
  const [, kind = "passing", advice] =
    KNOWN.find(([pattern]) => pattern.test(text)) ?? [];
  return { reason: advice ? `${message}. ${advice}` : message, kind };
}
