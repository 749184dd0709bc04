/**
 * Writes the PostgreSQL schema that all migrations together create into one file: `deno task schema`.
 *
 * @module
 */
import { Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { DEFAULT_SCHEMA, migrationSql, VERSION } from "./schema.ts";

/** The file with the dump. */
export const DUMP: URL = new URL("schema.sql", import.meta.url);

/** Matches the comment that `pg_dump` puts before each object, and before the end. */
const TITLE = /^--\n-- (?:Name: |PostgreSQL database dump complete).*\n--\n/m;
/** Matches the default settings for tables, which `pg_dump` puts before the first one. */
const SETTING = /^SET default_\w+ = .*$/gm;
/** Matches a call of `substring` as PostgreSQL 13 prints it. Later versions keep the syntax of the migration. */
const SUBSTRING = /"substring"\((.+?), (\d+), (\d+)\)/g;

/** Migrates a new database, and returns the text that the file should have. It is the same for all versions of PostgreSQL. */
export async function dumpSchema(): Promise<string> {
  if (POSTGRES_BIN === undefined) {
    throw new Error(
      "Cannot dump the schema without PostgreSQL: install it, or set POSTGRES_BIN to its folder of programs",
    );
  }
  await using server = await Postgres.start();
  await sql(server.url, migrationSql(DEFAULT_SCHEMA));
  await server.run("pg_dump", "-s", "--no-owner", "-f", "dump", server.url);
  const dump = await Deno.readTextFile(`${server.folder}/dump`);
  // The first and last parts have the version of PostgreSQL, and a random key.
  const objects = dump.replace(SUBSTRING, "SUBSTRING($1 FROM $2 FOR $3)")
    .split(TITLE).slice(1, -1)
    .map((text) => text.replace(SETTING, "").replace(/ +$/gm, "").trim());
  const { tables = [], functions = [], rights = [] } = Object.groupBy(
    objects,
    (text) => {
      if (text.startsWith("CREATE FUNCTION")) return "functions";
      return /^(?:GRANT|REVOKE)/.test(text) ? "rights" : "tables";
    },
  );
  return [
    `-- Version ${VERSION} of the schema, written by \`deno task schema\`: tables and views, then functions, then rights.
-- It is for reading. \`devts schema\` prints the SQL that creates or upgrades a database.`,
    ...tables,
    ...functions,
    `${rights.join("\n")}\n`,
  ].join("\n\n");
}

if (import.meta.main) await Deno.writeTextFile(DUMP, await dumpSchema());
