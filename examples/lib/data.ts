import { mkdir } from "node:fs/promises";
import type { StateOptions } from "@devts/devts/state";
import type { Storage } from "@devts/devts/storage";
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

/** Opens the storage in the directory given by `--data`; returns null without the option. */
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
