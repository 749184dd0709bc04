/**
 * Compares two stores by their Merkle trees. The asking node finds the buckets that differ level by
 * level, and then fetches the entries that differ in them.
 */
import type { Reader } from "../../wire/bytes.ts";
import {
  type Digest,
  type EntrySummary,
  FANOUT,
  type HashQuery,
  readDigest,
} from "../wire/comparison_messages.ts";
import type { Entries } from "./entries.ts";

/** Maximum number of tree nodes or buckets in one question. */
export const MAX_ASKED = 1_024;

/** The tree nodes below some others. */
type Parents = Pick<HashQuery, "level" | "indices">;

/** Returns the hashes of the children of some tree nodes. */
export function childDigests(entries: Entries, parents: Parents): Digest[] {
  const merkle = entries.merkle();
  return [...childrenOf(parents)].map((child) =>
    merkle.digest(parents.level + 1, child)
  );
}

/** Returns the children whose hashes differ here, by their index in their level. */
export function differing(
  entries: Entries,
  reader: Reader,
  parents: Parents,
): number[] {
  const merkle = entries.merkle();
  return [...childrenOf(parents)].filter((child) => {
    const own = merkle.digest(parents.level + 1, child);
    const { low, high } = readDigest(reader);
    return low !== own.low || high !== own.high;
  });
}

function* childrenOf({ indices }: Parents): Generator<number> {
  for (const index of indices) {
    for (let child = index * FANOUT; child < (index + 1) * FANOUT; child++) {
      yield child;
    }
  }
}

/** Returns the slots of some buckets, with tombstones, and their summaries. */
export function summarize(
  entries: Entries,
  buckets: readonly number[],
): { slots: number[]; summaries: EntrySummary[] } {
  const slots = entries.slotsOf(new Set(buckets));
  const summaries = slots.map((slot) => ({
    keyHash: entries.hashAt(slot),
    ...entries.versionAt(slot),
  }));
  return { slots, summaries };
}
