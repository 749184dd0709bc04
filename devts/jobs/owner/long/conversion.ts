/** Turns a short queue into a long one, and back. It answers calls meanwhile. */
import { MovedError } from "@devts/node/objects/internal";
import type { CacheContext, CachedQueue } from "./cached_queue.ts";
import { KEY } from "../index_rows.ts";
import { Indexes } from "./indexes.ts";

/** Number of further jobs that a commit indexes for each one that was added. None is evicted before the end. */
const LEAD = 4;
/** Cost of indexing a packed job, relative to one with its own index rows. */
const PACKED_COST = 1 / 16;

/**
 * Indexes all jobs and keys, a page in each commit, so that other commits never wait long. Whatever changes meanwhile
 * is indexed at once. If the owner fails before the end, the next one deletes these rows.
 */
export async function buildIndexes(
  queue: CachedQueue,
  context: CacheContext,
): Promise<void> {
  const { sizes, nextTurn } = context;
  const { store, cold, jobs } = queue;
  const indexes = jobs.indexes = new Indexes(store, cold, context);
  async function inPages<T>(
    all: T[],
    index: (item: T) => void,
    costOf = (_: T): number => 1,
  ): Promise<void> {
    let { size } = jobs.entries;
    for (let at = 0; at < all.length;) {
      await nextTurn();
      if (queue.signal.aborted) throw new MovedError();
      const added = Math.max(0, jobs.entries.size - size);
      size = jobs.entries.size;
      for (let left = sizes.page + LEAD * added; left > 0; at++) {
        const item = all[at];
        if (item === undefined) break;
        left -= costOf(item);
        index(item);
      }
      jobs.flush();
      if (!await store.committed()) throw new MovedError();
    }
  }
  try {
    // From the back, as workers take the first jobs meanwhile, and their index rows would be deleted again.
    const entries = [...jobs.entries.values()].reverse();
    await inPages(entries, (entry) => {
      indexes.change(entry);
      if (entry.pack) jobs.packs.index(entry.pack);
    }, ({ pack, tenant }) => pack && tenant === null ? PACKED_COST : 1);
    await inPages([...jobs.keys.all.keys()], (name) => {
      const key = jobs.keys.all.get(name);
      if (key) jobs.keys.touch(key);
    });
    if (cold.whyNotLong === null) cold.begin();
  } finally {
    if (!cold.isPartial && !queue.signal.aborted) {
      cold.becomeWhole();
      forgetIndexes(queue);
    }
  }
}

/** Loads all jobs and keys, and then deletes the indexes. Nothing may be evicted meanwhile. */
export function dropIndexes(queue: CachedQueue): Promise<void> {
  const { store, cold, jobs } = queue;
  return cold.end(() => {
    for (const name of [...store.inMemory()]) {
      if (name.startsWith(KEY)) jobs.keys.get(name.slice(KEY.length));
    }
    const loaded = [...jobs.loaded.values(), ...jobs.packs.entries()].sort((
      a,
      b,
    ) => a.number - b.number);
    for (const { id } of loaded) jobs.entry(id);
    forgetIndexes(queue);
  });
}

function forgetIndexes({ jobs }: CachedQueue): void {
  jobs.indexes = null;
  jobs.packs.forgetIndexes();
  jobs.ready.tenants?.becomeWhole();
  for (const entry of jobs.entries.values()) entry.indexedSize = 0;
  for (const key of jobs.keys.all.values()) key.stored = null;
}
