/** Finds the partitions that have fewer replicas than configured, and says why. */
import { listed } from "../../common/options.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import { nodeOf, type ObjectTable, targetsOf } from "./table.ts";

/** Returns true if fewer than `wanted` replicas of a partition answer and can store. */
export function isUnderReplicated(
  { quorum }: OwnedPartition,
  wanted: number,
): boolean {
  let working = 0;
  for (const host of quorum.copies) {
    if (quorum.isAlive(host) && !quorum.failing.has(host)) working++;
  }
  return working < wanted;
}

/** Returns a log line if replicas are missing or out of reach of this node, and otherwise `null`. */
export function describeShortage(
  table: ObjectTable,
  owned: ReadonlyMap<number, OwnedPartition>,
  isAlive: (host: string) => boolean,
): string | null {
  const { hosts, partitions, copies: wanted } = table;
  const lack = (count: number, why: string): string =>
    `${count} partitions have fewer than ${wanted} replicas: ${why}`;
  // Behind a broken link, this node may own nothing, and its calls still fail.
  const down = hosts.filter((host) => !isAlive(host));
  const affected = partitions.filter(({ copies }) =>
    copies.some((host) => down.includes(host))
  );
  if (affected.length > 0) {
    return lack(
      affected.length,
      `this node does not reach ${
        listed(down.map(nodeOf))
      }. Start them. If they run, check the network: calls from here to their keys fail`,
    );
  }
  const short = [...owned.values()]
    .filter((own) => isUnderReplicated(own, wanted));
  if (short.length === 0) return null;
  const failing = new Set(
    short.flatMap(({ quorum }) => [...quorum.failing.keys()].map(nodeOf)),
  );
  const servers = targetsOf(table).length;
  const why = failing.size > 0
    ? `writes to ${
      listed([...failing])
    } fail. Check their logs, their disks and the network`
    : servers < wanted
    ? `only ${servers} of the servers have a storage. Start more`
    : "new ones are being filled";
  return lack(short.length, why);
}
