/** Adds data to a backup that waits elsewhere for many keys, some of which do not exist yet. */
import { inParallel } from "../../common/in_parallel.ts";
import { partitionOf } from "../placement/table.ts";
import type { PendingKeys } from "../traits.ts";
import type { KeyEntry } from "./entries.ts";
import { entryOf } from "./key_export.ts";
import type { TaskContext } from "./task_context.ts";

/** Number of keys that are loaded at the same time. */
const AT_ONCE = 64;

/**
 * Returns the entries of a page with their pending data, which was read before them. The first page has all pending
 * keys of its partition: one that comes to exist meanwhile could be behind the later pages.
 */
export async function withPendingKeys(
  { own, table }: TaskContext,
  pending: PendingKeys,
  page: readonly KeyEntry[],
  isFirst: boolean,
): Promise<KeyEntry[]> {
  const count = table.current?.partitions.length ?? 0;
  const entries = new Map(page.map((entry) => [entry.key, entry]));
  const missing = (isFirst ? [...pending.keys()] : []).filter((key) =>
    partitionOf(key, count) === own.quorum.partition && !entries.has(key)
  );
  await inParallel(missing, AT_ONCE, async (key) => {
    entries.set(key, await own.access(key, entryOf));
  });
  return Array.from(entries, ([key, one]) => pending.get(key)?.(one) ?? one);
}
