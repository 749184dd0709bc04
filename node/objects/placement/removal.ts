/**
 * Retires a storage server from the table of one feature. The table lists it as removed, the owners move its
 * replicas, and then it leaves the list of hosts. Each step is idempotent, so any node can repeat it.
 */
import { majorityHas } from "../../common/majority.ts";
import { listed } from "../../common/options.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { isAway } from "../../behaviours/members.ts";
import type { SharedTable } from "./shared_table.ts";
import { nodeOf, type ObjectTable } from "./table.ts";

/** Number of removed hosts that a table remembers, so that they do not join again. */
const MAX_REMOVED = 16;

/** The progress of a removal in one feature. */
export interface RemovalStatus {
  /** `true` if the server stores this feature, or was removed from it. */
  readonly isKnown: boolean;
  /** Number of partitions that still name the server, or lack a replica. */
  readonly left: number;
  /** Other servers that are down. Partitions cannot move to them. */
  readonly down: readonly string[];
  /** Why the server cannot be removed; empty if it can. */
  readonly refusal: string;
}

/** What a removal needs. */
export interface RemovalContext {
  readonly scope: Pick<Scope, "id" | "members">;
  readonly table: SharedTable;
}

/** Returns how far a server is removed, or `null` if this node knows no table of replicas on disks. */
export function removalStatus(
  { scope, table }: RemovalContext,
  id: string,
): RemovalStatus | null {
  const { current, voters } = table;
  if (!current || current.copies === 0) return null;
  const { hosts, removed = [], partitions, copies: count } = current;
  const isIt = (host: string): boolean => nodeOf(host) === id;
  const runs = (host: string): boolean =>
    hosts.includes(host) && !isAway(scope, nodeOf(host));
  const others = hosts.filter((host) => !isIt(host) && !removed.includes(host));
  const down = others.filter((host) => !runs(host)).map(nodeOf);
  const isKnown = [...hosts, ...removed].some(isIt) || isNamed(current, id);
  if (!isKnown) return { isKnown, left: 0, down: [], refusal: "" };
  const open = partitions.filter(({ owner, copies, next }) =>
    [owner, ...copies, ...next ?? []].some(isIt) || copies.length < count ||
    !copies.every((host) => hosts.includes(host))
  );
  const stuck = open.filter(({ copies }) => !majorityHas(copies, runs));
  const refusal = voters.includes(id)
    ? `it is a voter. To replace it, start a server with the id "${id}" and an empty storage`
    : others.length < count
    ? `${others.length} servers would be left for ${count} replicas of each key. Add a server first`
    : stuck.length > 0
    ? `${stuck.length} partitions have no majority of their replicas. Start ${
      listed([...isAway(scope, id) ? [id] : [], ...down])
    }; if their disks are lost, see \`acceptLoss\``
    : "";
  const left = Math.max(open.length, hosts.some(isIt) ? 1 : 0);
  return { isKnown, left, down, refusal };
}

/** Takes the next step of a removal in the table, if one is due. */
export async function advanceRemoval(
  table: SharedTable,
  id: string,
): Promise<void> {
  if (!table.current || withRemoved(table.current, id) === null) return;
  await table.change((current) => current && withRemoved(current, id));
}

/** Returns the table after the next step, or `null` if the replicas have to move first, or all is done. */
function withRemoved(table: ObjectTable, id: string): ObjectTable | null {
  const { hosts, removed = [], copies } = table;
  const host = hosts.find((one) => nodeOf(one) === id);
  if (host === undefined) return null;
  if (removed.includes(host)) {
    if (isNamed(table, id)) return null;
    return { ...table, hosts: hosts.filter((one) => one !== host) };
  }
  // Another removal may have been faster.
  const others = hosts.filter((one) => one !== host && !removed.includes(one));
  if (others.length < copies) return null;
  return { ...table, removed: [...removed, host].slice(-MAX_REMOVED) };
}

/** Returns true if a node owns a partition, or has a replica. */
function isNamed({ partitions }: ObjectTable, id: string): boolean {
  return partitions.some(({ owner, copies, next }) =>
    [owner, ...copies, ...next ?? []].some((host) => nodeOf(host) === id)
  );
}
