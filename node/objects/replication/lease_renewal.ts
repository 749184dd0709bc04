/**
 * Each partition has its own lease, and a node owns about a hundred. If each were renewed by the calls of its own
 * keys, most calls of a moderate load would find theirs expired, and wait for a round trip. So a call of any key
 * renews all leases, with one question to each host.
 */
import type { Quorum, QuorumContext } from "./quorum.ts";

/** Renews the leases of partitions that end soon. `now` is the time of the lease clock. */
export function renewLeases(
  { replicaOf }: Pick<QuorumContext, "replicaOf">,
  quorums: Iterable<Quorum>,
  now: number,
): void {
  const byHost = new Map<string, Quorum[]>();
  for (const quorum of quorums) {
    for (const host of quorum.startRenewal(now)) {
      byHost.getOrInsert(host, []).push(quorum);
    }
  }
  for (const [host, due] of byHost) {
    replicaOf(host).confirmAll?.(due.map(({ term }) => term)).then(
      (answers) => {
        for (const [i, quorum] of due.entries()) {
          quorum.confirmed(host, answers?.[i] ?? null, now);
        }
      },
    );
  }
}
