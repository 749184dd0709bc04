/** Opens PGlite, a PostgreSQL that runs inside this process, for development. */
import { mkdir, readdir, rename, rm } from "node:fs/promises";
import process from "node:process";
import { DatabaseSync } from "node:sqlite";
import { PGlite } from "@electric-sql/pglite";

/** Opens or creates the database in a folder. Rejects if another process has it open. */
export async function openPglite(folder: string): Promise<PGlite> {
  await mkdir(folder, { recursive: true });
  lock(folder);
  const [data, draft] = [`${folder}/pgdata`, `${folder}/pgdata.new`];
  if (!(await readdir(folder)).includes("pgdata")) {
    // This takes seconds, and an interrupted start must not leave half a database.
    await rm(draft, { recursive: true, force: true });
    await (await PGlite.create(draft)).close();
    await rename(draft, data);
  }
  return await PGlite.create(data);
}

/**
 * PGlite does not lock its folder, and two processes would overwrite each other's commits.
 * SQLite provides a file lock in all runtimes, which also ends if the process is killed.
 */
function lock(folder: string): void {
  const file = new DatabaseSync(`${folder}/lock`);
  try {
    file.exec("begin exclusive");
  } catch (cause) {
    throw new Error(
      `Cannot lock "${folder}": only one process can use PGlite. Stop the other one, or set DATABASE_URL`,
      { cause },
    );
  }
  // Without this reference, the garbage collector would release the lock.
  process.on("exit", () => file.close());
}
