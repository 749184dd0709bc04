/**
 * Names, lists and deletes the tables of a SQLite file. To drop a large table would hold up all commits, so it is renamed
 * first, and then emptied in small steps.
 *
 * | table                  | content                                                    |
 * | ---------------------- | ---------------------------------------------------------- |
 * | `state:NAME`           | the rows of a state                                        |
 * | `state-hex:BYTES`      | the same, if another name differs from this only in case   |
 * | `deleted:UUID:FEATURE` | rows that wait for their deletion                          |
 */
import type { DatabaseSync } from "node:sqlite";
import type { TableNames } from "../catalog.ts";

const USUAL = /^state:(.*)$/s;
const HEX = /^state-hex:((?:[0-9A-F]{2})+)$/;
const DELETED = /^deleted:[^:]*:(.*)$/s;
/** Maximum number of rows that one step deletes, and the length from which it takes no further one, in bytes. */
const STEP = { rows: 5_000, bytes: 4_194_304 };

/**
 * Returns the quoted name of the table of a state. SQLite ignores case in names of tables, so a state whose
 * name differs from an earlier one only in case gets a table that is named by its bytes.
 */
export function tableOf(opened: DatabaseSync, name: string): string {
  const usual = `state:${name}`;
  const row = opened.prepare(
    "SELECT name = ? AS isOwn, hex(?) AS bytes FROM sqlite_master WHERE name = ? COLLATE NOCASE",
  ).get(usual, name, usual);
  return quoted(!row || row.isOwn ? usual : `state-hex:${row.bytes}`);
}

/** Returns the names of the states in a file, and of the features with detached tables. */
export function namesIn(opened: DatabaseSync): TableNames {
  const all = tablesIn(opened);
  return [
    all.flatMap((table) => stateOf(table) ?? []),
    all.flatMap((table) => DELETED.exec(table)?.[1] ?? []),
  ];
}

/** Renames the tables of some states, so that no release finds them. */
export function detach(
  opened: DatabaseSync,
  feature: string,
  states: readonly string[],
): void {
  const rename = (table: string, to: string): void => {
    if (quoted(table) !== to) {
      opened.exec(`ALTER TABLE ${quoted(table)} RENAME TO ${to}`);
    }
  };
  for (const table of tablesIn(opened)) {
    if (!states.some((name) => name === stateOf(table))) continue;
    rename(table, quoted(`deleted:${crypto.randomUUID()}:${feature}`));
  }
  // Once the usual name of such a table is free, every release looks for it there.
  for (const table of tablesIn(opened).filter((one) => HEX.test(one))) {
    rename(table, tableOf(opened, stateOf(table) ?? ""));
  }
}

/** Deletes some detached rows of a feature. Returns their length in bytes, or `null` if no table is left. */
export function purge(opened: DatabaseSync, feature: string): number | null {
  const name = tablesIn(opened).find((one) =>
    DELETED.exec(one)?.[1] === feature
  );
  if (name === undefined) return null;
  const table = quoted(name);
  const next = `FROM ${table} ORDER BY key LIMIT ?`;
  let [count, bytes] = [0, 0];
  for (
    const { size } of opened.prepare(`SELECT length(value) AS size ${next}`)
      .all(STEP.rows)
  ) {
    count++;
    if ((bytes += Number(size)) >= STEP.bytes) break;
  }
  const remove = `DELETE FROM ${table} WHERE key IN (SELECT key ${next})`;
  if (count === 0) opened.exec(`DROP TABLE ${table}`);
  else opened.prepare(remove).run(count);
  return bytes;
}

function tablesIn(opened: DatabaseSync): string[] {
  return opened.prepare("SELECT name FROM sqlite_master WHERE type = 'table'")
    .all().map(({ name }) => String(name));
}

function stateOf(table: string): string | undefined {
  const hex = HEX.exec(table)?.[1];
  return hex === undefined
    ? USUAL.exec(table)?.[1]
    : decodeURIComponent(hex.replaceAll(/../g, "%$&"));
}

function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}
