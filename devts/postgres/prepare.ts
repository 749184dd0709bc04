/** Brings the schema to the version of this release when a server starts. */
import { StorageError } from "@devts/node/storage";
import {
  codeOf,
  ConfigurationError,
  INCOMPLETE,
  messageOf,
  PassingError,
} from "./failures.ts";
import {
  anything,
  array,
  boolean,
  integer,
  resultOf,
  type Shape,
  string,
  tuple,
} from "./results.ts";
import {
  DEFAULT_SCHEMA,
  inspectionSql,
  migrationSql,
  OLD_SERVERS,
  restoreRightsSql,
  stillRunning,
  tablesOf,
  USABLE_SINCE,
  VERSION,
} from "./schema.ts";

/** Sends each statement once, and rejects with the error of the driver. */
export interface Statements {
  /** Names the database in messages. */
  readonly title: string;
  /** Makes an operation of the function `call`. */
  call<T>(op: string, args: object, shape: Shape<T>): Promise<T>;
  /** Runs a short statement, and resolves to its rows. */
  read(text: string): Promise<readonly unknown[]>;
  /** Runs a statement that may wait for locks. */
  migrate(text: string): Promise<unknown>;
  /** Resolves once the servers that an outage has cut off have had the time to send a heartbeat. */
  afterOutage(): Promise<void>;
  warn(line: string): void;
}

/** The state of a schema, according to the catalog. */
interface Found {
  /** 0 if devts has not created it. */
  readonly version: number;
  readonly isRenamed: boolean;
  /** `true` if a restore has given its functions to `PUBLIC`. */
  readonly isPublic: boolean;
  /** `true` if the settings of the database make its functions round numbers. */
  readonly isRounding: boolean;
}

/** Matches the codes with which PostgreSQL refuses a second object of a name. */
const DUPLICATE = /^(?:42(?:P06|P07|701|710|723)|23505)$/;

/** The first version with the operation `list_servers`. */
const LISTS_SERVERS = 4;

/** Servers of an earlier release keep the upgrade of the schema back. */
export class OldServersError extends PassingError {}

/**
 * Resolves once the schema is there. If it is, this needs no right to create anything.
 *
 * @throws {OldServersError} If the upgrade has to wait.
 */
export async function prepareSchema(
  schema: string,
  statements: Statements,
): Promise<void> {
  let found = await inspect(schema, statements);
  while (found.version < VERSION || found.isRenamed) {
    await throwIfInUse(found, statements);
    const cause = await statements.migrate(migrationSql(schema))
      .then(() => null, (error: unknown) => error);
    if (cause === null) break;
    // Another server may have been first, unseen by the snapshot of a serializable transaction.
    const before = found;
    found = await inspect(schema, statements);
    const hasAdvanced = found.version > before.version ||
      before.isRenamed && !found.isRenamed;
    if (!hasAdvanced) throw explained(cause, schema, found);
  }
  const [version, usableSince] = await statements.call(
    "version",
    {},
    tuple(integer, integer),
  );
  if (usableSince > VERSION) {
    throw new StorageError(
      "version",
      `Cannot use ${statements.title}: a newer devts has upgraded the schema "${schema}" to version ${version}, and this one knows version ${VERSION}. Upgrade devts`,
    );
  }
  if (found.isPublic) await restoreRights(schema, statements);
  if (!found.isRounding) return;
  await statements.migrate(migrationSql(schema)).catch((error) =>
    statements.warn(
      `the views of the schema "${schema}" round numbers to 15 digits, as extra_float_digits is below 1, and this server cannot change them (${
        messageOf(error)
      }). Let an administrator run the SQL of \`devts schema\``,
    )
  );
}

/** The migration checks this too. But it takes a lock, needs more rights, and fills the log of the database if it fails. */
async function throwIfInUse(
  { version, isRenamed }: Found,
  statements: Statements,
): Promise<void> {
  if (version === 0 || version >= USABLE_SINCE) return;
  await statements.afterOutage();
  if (version < LISTS_SERVERS || isRenamed) return;
  const [servers] = await statements.call(
    "list_servers",
    {},
    tuple(array(tuple(string, string, anything)), anything, anything),
  );
  const names = servers.map(([cluster, id]) =>
    `"${id}" of cluster "${cluster}"`
  );
  if (names.length === 0) return;
  throw new OldServersError(stillRunning(names.sort().join(", ")));
}

/** The server works with the rights as they are, so it starts even if it cannot change them. */
async function restoreRights(
  schema: string,
  statements: Statements,
): Promise<void> {
  await statements.migrate(restoreRightsSql(schema)).catch(() => {});
  if (!(await inspect(schema, statements)).isPublic) return;
  statements.warn(
    `PUBLIC may execute the functions of the schema "${schema}", as after pg_restore --no-acl, so even a role with only pg_read_all_data can change its data. Let an administrator run the SQL of \`devts schema\` with --role or --adding-role for each role`,
  );
}

async function inspect(schema: string, { read }: Statements): Promise<Found> {
  const [version, isRenamed, tables, isPublic, isRounding] = shaped(
    await read(inspectionSql(schema)),
  );
  const missing = tablesOf(version).filter((name) => !tables.includes(name));
  if (missing.length > 0 && version <= VERSION) {
    throw new ConfigurationError(
      `the schema "${schema}" lacks the tables ${
        missing.join(", ")
      }. ${INCOMPLETE}`,
    );
  }
  return { version, isRenamed, isPublic, isRounding };
}

function shaped(
  rows: readonly unknown[],
): [number, boolean, string[], boolean, boolean] {
  try {
    return tuple(integer, boolean, array(string), boolean, boolean)(
      resultOf(rows),
    );
  } catch (cause) {
    throw new ConfigurationError(
      "its client returns no rows, or changes their values. Pass a URL, or a client without such a transform",
      { cause },
    );
  }
}

/** Returns the error of a migration, with advice if waiting cannot help. */
function explained(
  cause: unknown,
  schema: string,
  { version, isRenamed }: Found,
): unknown {
  const code = codeOf(cause);
  if (code === OLD_SERVERS) return new OldServersError(messageOf(cause));
  if (DUPLICATE.test(code)) {
    const advice = version === 0
      ? "Pass another `schema`"
      : "If a dump was restored over a newer schema, restore it into an empty one";
    return new ConfigurationError(
      `the schema "${schema}" has other tables or functions (${
        messageOf(cause)
      }). ${advice}`,
      { cause },
    );
  }
  if (code !== "42501") return cause;
  const need = version === 0
    ? "must be created"
    : isRenamed
    ? "was renamed, and must be bound to its name"
    : `must be upgraded from version ${version} to ${VERSION}`;
  const flag = schema === DEFAULT_SCHEMA ? "" : ` --schema ${schema}`;
  return new ConfigurationError(
    `the schema "${schema}" ${need}, which this role may not do (${
      messageOf(cause)
    }). Let an administrator run the SQL that \`devts schema --role ROLE${flag}\` prints`,
    { cause },
  );
}
