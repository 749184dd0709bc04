/** The settings and the header of a SQLite file, and the checks when it is opened. */
import type { DatabaseSync } from "node:sqlite";
import { Damage, Refusal } from "./errors.ts";

/** "devt" in ASCII, in the header of every file of this storage. */
const APPLICATION_ID = 0x64657674;
/** Version of a file. Version 1 has the same tables, but its releases must not use what this one has stored. */
const VERSION = 2;
/** Maximum size of the write-ahead log after its pages have been copied, in bytes. */
const LOG_SIZE = 8_388_608;
/** Maximum number of pages that are checked when a file is opened. It takes up to 0.2 s. */
const CHECKED_PAGES = 8_192;

/** Applies the settings of a connection that commits. */
export function configure(opened: DatabaseSync): void {
  // A commit returns once it is on the disk.
  opened.exec("PRAGMA synchronous = FULL");
  // On macOS, `fsync` alone leaves data in the cache of the disk. Elsewhere, these pragmas
  // have no effect.
  opened.exec("PRAGMA fullfsync = ON");
  opened.exec("PRAGMA checkpoint_fullfsync = ON");
  // Free pages would keep deleted data, also in backups.
  opened.exec("PRAGMA secure_delete = ON");
  // The journal of a large statement would need a writable temporary folder, which a container may lack.
  opened.exec("PRAGMA temp_store = MEMORY");
  opened.exec(`PRAGMA journal_size_limit = ${LOG_SIZE}`);
}

/**
 * Initializes an empty file, and checks any other.
 *
 * @throws {Refusal} If it is damaged, not from this storage, or from a newer version.
 */
export function prepareFile(opened: DatabaseSync): void {
  if (isNew(opened)) return initialize(opened);
  if (!isLarge(opened)) checkPages(opened, "1");
  // SQLite ignores the case of these names, but `tableOf` does not.
  const misnamed = opened.prepare(
    "SELECT 1 FROM sqlite_master WHERE type LIKE 'table' AND (name <> tbl_name OR type <> 'table')",
  ).get();
  if (misnamed) throw new Damage("a table has a wrong name");
  // `VACUUM INTO` makes a copy without a log, in which readers would block commits.
  opened.exec("PRAGMA journal_mode = WAL");
}

/**
 * Returns true if a file is empty. Must be called before anything is written to it.
 *
 * @throws {Refusal} If the file is not from this storage, or from a newer version.
 */
function isNew(opened: DatabaseSync): boolean {
  const id = pragma(opened, "application_id");
  const version = pragma(opened, "user_version");
  if (id === 0 && pragma(opened, "schema_version") === 0) return true;
  if (id !== APPLICATION_ID) {
    const isDump = id === 0 &&
      opened.prepare("SELECT 1 FROM sqlite_master WHERE name = 'devts'").get();
    throw new Refusal(
      "malformed",
      isDump
        ? `it lacks the header of devts, which \`.dump\` leaves out. If it is the dump of this release or an earlier one, run "PRAGMA application_id = ${APPLICATION_ID}; PRAGMA user_version = 1" on it in sqlite3`
        : "it is no database of devts",
    );
  }
  if (version <= VERSION) return false;
  throw new Refusal(
    "version",
    `it has version ${version}, and this version of devts reads up to ${VERSION}`,
  );
}

/** Returns true if an earlier release can still open a file. */
export function needsUpgrade(opened: DatabaseSync): boolean {
  return pragma(opened, "user_version") < VERSION;
}

/** Makes earlier releases refuse a file. Must be called in a transaction. */
export function upgrade(opened: DatabaseSync): void {
  if (needsUpgrade(opened)) opened.exec(`PRAGMA user_version = ${VERSION}`);
}

/**
 * Returns true if it takes long to check all pages of a file. Then a table is checked before all of it is
 * read, and tables that are read row by row are not, so that the start does not take longer with each row.
 */
export function isLarge(opened: DatabaseSync): boolean {
  return pragma(opened, "page_count") > CHECKED_PAGES;
}

/**
 * Checks that all pages of a table, or of the file (`1`), belong together. That takes little compared to
 * reading the rows. If a disk has put a page in the wrong place, queries may leave out rows without an
 * error.
 *
 * @throws {Refusal} If they do not.
 */
export function checkPages(opened: DatabaseSync, what: string): void {
  const row = opened.prepare(`PRAGMA quick_check(${what})`).get();
  if (row?.quick_check === "ok") return;
  // It can have a hundred lines.
  throw new Damage(String(row?.quick_check).split("\n", 2).join(" "));
}

function initialize(opened: DatabaseSync): void {
  // Only possible before anything else is written.
  opened.exec("PRAGMA auto_vacuum = INCREMENTAL");
  opened.exec("PRAGMA journal_mode = WAL");
  opened.exec(`
    BEGIN;
    CREATE TABLE devts (key TEXT PRIMARY KEY, value TEXT NOT NULL);
    PRAGMA user_version = ${VERSION};
    PRAGMA application_id = ${APPLICATION_ID};
    COMMIT;
  `);
}

/** Returns the number that a pragma reports. */
export function pragma(opened: DatabaseSync, name: string): number {
  const row = opened.prepare(`PRAGMA ${name}`).get();
  return Number(row?.[name] ?? 0);
}
