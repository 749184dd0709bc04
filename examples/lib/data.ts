import { mkdir } from "node:fs/promises";
import process from "node:process";
import type { NodeOptions } from "@devts/devts";
import type { StateOptions } from "@devts/devts/state";
import type { Storage } from "@devts/devts/storage";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import type { Arguments, Usage } from "./arguments.ts";

/** The option of programs that can store their state. */
export const dataOption: Usage["options"] = {
  data: {
    value: "DIR",
    help:
      "where to keep the state for the next start (--allow-read=. --allow-write=DIR)",
  },
};

/** Returns the storage of a node: PostgreSQL with `DATABASE_URL`, and otherwise a SQLite file for each voter. */
export function nodeStorage(
  file: string,
  voters: readonly string[],
): Pick<NodeOptions, "storage" | "voters"> {
  const url = process.env.DATABASE_URL;
  return url ? { storage: postgres(url) } : { storage: sqlite(file), voters };
}

/**
 * Opens the storage of replicated state in the directory given by `--data`; returns null without the option.
 * Each node has its own replica, so it cannot be in a shared database.
 */
export async function storageIn(
  { values }: Arguments,
  file: string,
): Promise<Storage | null> {
  const folder = values.get("data");
  if (folder === undefined) return null;
  await mkdir(folder, { recursive: true });
  return sqlite(`${folder}/${file}`);
}

/** Returns the options of state that is stored here. Each write waits for the disk. */
export function storedIn(storage: Storage | null): StateOptions {
  return storage === null ? {} : { storage, durability: "fsync" };
}
