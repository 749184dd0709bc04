/** Chooses the database. No other file knows whether it is PostgreSQL or PGlite. */
import type { Storage } from "@devts/devts/storage";
import { postgres } from "@devts/devts/storage/postgres";
import { drizzle } from "drizzle-orm/node-postgres";
// @ts-types="@types/pg"
import pg from "pg";
import type { Db } from "./tables.ts";

/** Opens the PostgreSQL at `url`, or else a PGlite in `folder`. `once` needs the tables and the storage in one database. */
export async function openDatabase(
  url: string | undefined,
  folder: string,
): Promise<{ db: Db; storage: Storage }> {
  if (url) {
    const pool = new pg.Pool({ connectionString: url, max: 5 });
    pool.on("error", console.error);
    return { db: drizzle(pool), storage: postgres(url) };
  }
  const { openPglite } = await import("./pglite.ts");
  const embedded = await import("drizzle-orm/pglite");
  const client = await openPglite(folder);
  return { db: embedded.drizzle(client), storage: postgres(client) };
}
