/**
 * Divides the keys of a partition among the tasks of a backup or a restore. A list of keys serves many tasks: a topic
 * has thousands of keys in one partition, and each fills a task.
 */
import { setBounded } from "../../common/bounded.ts";
import { compareText } from "../../storage/sorted_rows.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import type { KeyHead } from "../wire/replica.ts";

/** Length of the data after which a result takes no further key or row, in bytes. */
export const PAGE = 262_144;
/** Maximum number of readers whose lists a partition keeps. Others list the keys again. */
const MAX_READERS = 4;

/** A key with the length of its data, in bytes. */
export interface SizedKey {
  readonly key: string;
  readonly size: number;
}

/** What a reader has listed. */
interface Listed {
  /** The key after which its next task begins, and the listed keys that follow. */
  readonly after: string;
  readonly heads: readonly KeyHead[];
  /** The last key at the time of its first task; `null` if later ones count, too. */
  readonly last: string | null;
}

const lists = new WeakMap<OwnedPartition, Map<string, Listed>>();

/**
 * Returns as many of the next keys as fit into memory together, and at least one. Keys that were created after the
 * first task of the reader may be missing. Deleted keys are included, as they may have results.
 *
 * @param reader Names one pass through the keys; empty if there is no such name.
 * @param isGrowing `true` if keys are appended all the time, so that a pass would never reach their end.
 */
export async function nextKeys(
  own: OwnedPartition,
  reader: string,
  after: string,
  isGrowing = false,
): Promise<SizedKey[]> {
  const readers = lists.get(own) ?? new Map<string, Listed>();
  const before = after === "" ? undefined : readers.get(reader);
  const last = before?.last ??
    (isGrowing && reader !== "" ? await lastKey(own, after) : null);
  const heads = before?.after === after && before.heads.length > 0
    ? before.heads
    : await own.heads("", after, true);
  const keys: SizedKey[] = [];
  let room = PAGE;
  for (const [key, { size }] of heads) {
    if (last !== null && compareText(key, last) > 0) break;
    if ((room -= key.length + size) < 0 && keys.length > 0) break;
    keys.push({ key, size });
  }
  const end = keys.at(-1)?.key;
  readers.delete(reader);
  if (end !== undefined && reader !== "") {
    setBounded(readers, reader, {
      after: end,
      heads: heads.slice(keys.length),
      last,
    }, MAX_READERS);
    lists.set(own, readers);
  }
  return keys;
}

async function lastKey(own: OwnedPartition, after: string): Promise<string> {
  for (let last = after;;) {
    const next = (await own.heads("", last, true)).at(-1)?.[0];
    if (next === undefined) return last;
    last = next;
  }
}
