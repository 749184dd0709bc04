/**
 * Merges the past runs of a node into the present one. Each start of a node makes a replica, and
 * some nodes start every few seconds. Every commit stores a list of all replicas, and every node
 * of the cluster knows all of them.
 *
 * The entries of the oldest runs become writes of the present run, with their original times.
 * Other nodes would then restore entries that they have deleted. So a node first fetches the
 * deletions, except when it meets no other node.
 */
import type { Store } from "../store/store.ts";

/** Number of recent runs that are never merged. */
const KEPT = 64;
/** Number of past runs above which they are merged after a transfer from another node. */
export const MERGED_ABOVE = 128;
/** The same while there is no other node. Only nodes that rarely meet others exceed it. */
export const MERGED_ALONE_ABOVE = 256;
/** The same right after the storage has been read, as the node may never run for long. */
export const MERGED_AT_START_ABOVE = 4_096;
/** Maximum number of entries to write again, or their share of all entries if that is more. */
const REWRITTEN = 4_096;
const REWRITTEN_SHARE = 1 / 16;

/** Merges the oldest past runs if there are more than `most`; returns true if it did. */
export function mergePastRuns(store: Store, most: number): boolean {
  const { entries, self } = store;
  const { replicas } = entries;
  const past = [...replicas].filter((replica) =>
    replica.node === self.node && replica !== self
  );
  const running = past.filter((replica) => !replicas.isRetired(replica));
  if (running.length <= most) return false;
  past.sort((a, b) => a.incarnation - b.incarnation);
  const merged = past.slice(0, -KEPT);
  const last = merged.at(-1)?.incarnation ?? 0;
  // The runs with the fewest entries first: that removes the most replicas.
  let room = Math.max(REWRITTEN, entries.live.size * REWRITTEN_SHARE);
  const rewritten = new Set<number>();
  for (const { index, log } of merged.sort((a, b) => a.log.live - b.log.live)) {
    room -= log.live;
    if (room < 0) break;
    if (log.live > 0) rewritten.add(index);
  }
  for (let slot = 0; slot < entries.slots && rewritten.size > 0; slot++) {
    if (rewritten.has(entries.originAt(slot))) store.log.adopt(slot);
  }
  replicas.retireEnded(({ node, incarnation }) =>
    node === self.node && incarnation <= last
  );
  return true;
}
