/** PGlite does not lock its folder, so two instances would overwrite each other's commits. */
import { propertiesOf } from "@devts/node/internal";
import { StorageError } from "@devts/node/storage";
import process from "node:process";
import type { DatabaseSync } from "node:sqlite";
import type { Driver, PostgresClient } from "./driver.ts";

/** The lock of each PGlite, and the number of nodes that use it. */
const locks = new Map<PostgresClient, { file: DatabaseSync; users: number }>();

/**
 * Locks the folder of a PGlite until the driver closes. Returns the driver of any other client as it is.
 *
 * @throws {StorageError} If a node uses the folder through another instance.
 */
export function withFolderLock(client: PostgresClient, driver: Driver): Driver {
  const { dataDir } = propertiesOf(client);
  if (typeof dataDir !== "string") return driver;
  const folder = dataDir.replace(/^file:\/\//, "");
  if (folder === "" || folder.includes("://")) return driver;
  const lock = locks.getOrInsertComputed(
    client,
    () => ({ file: lockFile(folder), users: 0 }),
  );
  lock.users++;
  let isClosed = false;
  return {
    ...driver,
    async close() {
      await driver.close();
      if (isClosed) return;
      isClosed = true;
      if (--lock.users > 0) return;
      locks.delete(client);
      lock.file.close();
    },
  };
}

/** SQLite provides a file lock in all runtimes, which also ends if the process is killed. */
function lockFile(folder: string): DatabaseSync {
  process.getBuiltinModule("node:fs").mkdirSync(folder, { recursive: true });
  const { DatabaseSync } = process.getBuiltinModule("node:sqlite");
  const file = new DatabaseSync(`${folder}/devts.lock`);
  try {
    file.exec("pragma journal_mode = off; begin exclusive");
    return file;
  } catch (cause) {
    file.close();
    throw new StorageError(
      "busy",
      `Cannot use the PGlite in "${folder}": another instance has that folder open. Stop the other process, or use a PostgreSQL server`,
      { cause },
    );
  }
}
