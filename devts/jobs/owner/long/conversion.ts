/** Turns a short queue into a long one, and back. It answers calls meanwhile. */
import { MovedError } from "@devts/node/objects/internal";
import { JOB } from "../../rows.ts";
import type { CacheContext, CachedQueue } from "./cached_queue.ts";
import { INDEX, KEY, TOTALS } from "./index_rows.ts";
import { Indexes } from "./indexes.ts";
import type { Reader } from "./reader.ts";

/**
 * Indexes all jobs and keys, a page in each commit, so that other commits never wait long. Whatever changes meanwhile
 * is indexed at once. If the owner fails before the end, the next one deletes these rows.
 */
export async function buildIndexes(
  queue: CachedQueue,
  { codec, sizes, nextTurn }: CacheContext,
): Promise<void> {
  const { store, cold, jobs } = queue;
  const indexes = jobs.indexes = new Indexes(store, cold, codec);
  async function inPages<T>(all: T[], index: (item: T) => void): Promise<void> {
    for (let at = 0; at < all.length; at += sizes.page) {
      await nextTurn();
      if (queue.signal.aborted) throw new MovedError();
      all.slice(at, at + sizes.page).forEach(index);
      jobs.flush();
      if (!await store.committed()) throw new MovedError();
    }
  }
  try {
    await inPages([...jobs.entries.values()], (entry) => indexes.change(entry));
    await inPages([...jobs.keys.all.keys()], (name) => {
      const key = jobs.keys.all.get(name);
      if (key) jobs.keys.touch(key);
    });
    if (cold.whyNotPartial === null) cold.begin();
  } finally {
    if (!cold.isPartial && !queue.signal.aborted) {
      for (const name of [...store.inMemory()]) {
        if (name.startsWith(INDEX) || name === TOTALS) store.delete(name);
      }
      forgetIndexes(queue);
    }
  }
}

/** Loads all jobs and keys, and then deletes the indexes. Nothing may be evicted meanwhile. */
export async function dropIndexes(
  queue: CachedQueue,
  reader: Reader,
  { sizes }: CacheContext,
): Promise<void> {
  for (const prefix of [KEY, JOB]) {
    let after: string | null = null;
    do {
      const range = { prefix, after, limit: sizes.page, isNamesOnly: true };
      const { rows, next } = await reader.page(range);
      const rest = rows.map(([name]) => name.slice(prefix.length));
      if (prefix === KEY) await reader.loadKeys(rest);
      else while (rest.length > 0) rest.splice(0, await reader.loadJobs(rest));
      after = next;
    } while (after !== null);
  }
  await queue.cold.end(() => forgetIndexes(queue));
}

function forgetIndexes({ jobs }: CachedQueue): void {
  jobs.indexes = null;
  for (const entry of jobs.entries.values()) entry.isIndexed = false;
  for (const key of jobs.keys.all.values()) key.stored = null;
}
