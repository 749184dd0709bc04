/**
 * The number of a run comes from the clock. If that was set back, and no storage knows the earlier runs, the present
 * run seems older than one of them. Once that one is retired, all nodes would ignore the writes of this one.
 */
import { parseReplicaId } from "../store/replicas.ts";
import type { Store } from "../store/store.ts";
import type { Head } from "../wire/state_messages.ts";

/** Returns the highest number of a run of this node in the head of an answer, or of the present run. */
export function latestRun({ self }: Store, { spans, retired }: Head): number {
  let latest = self.incarnation;
  for (const [node, { incarnation }] of retired) {
    if (node === self.node) latest = Math.max(latest, incarnation);
  }
  for (const { id } of spans) {
    const run = id.startsWith(self.node) ? parseReplicaId(id) : null;
    if (run?.node === self.node) latest = Math.max(latest, run.incarnation);
  }
  return latest;
}

/** Continues as a run after `latest`, and makes the entries of the present run writes of that one. */
export function continueAfter(store: Store, latest: number): void {
  const { entries, log, replicas, self: before } = store;
  // The sequence numbers go on, as writes may wait for their acknowledgements.
  const self = replicas.continueAfter(latest);
  self.contiguousSeq = self.maxSeq = log.lastSeq;
  for (let slot = 0; slot < entries.slots && before.log.live > 0; slot++) {
    const key = entries.keyAt(slot);
    if (key === undefined || entries.originAt(slot) !== before.index) continue;
    if (log.adopt(slot)) continue;
    // Ids are compared as strings, and that of a run in 1970 is shorter.
    const expires = entries.expiries?.at(slot) ?? 0;
    log.write(key, entries.valueAt(slot), entries.isTombstone(slot), expires);
  }
}
