/**
 * The rows that a long queue stores besides those of `rows.ts`. All follow from those, so backups leave them out.
 * The name of an index row ends with a position, as `RANK/NUMBER`. Its value is the id of the job.
 *
 * | row                    | holds                                      | rank         | serves             |
 * | ---------------------- | ------------------------------------------ | ------------ | ------------------ |
 * | `x/turn/`              | ready jobs that are not blocked            | priority     | starts, and `list` |
 * | `x/tenant/HASH/NAME/`  | the same by tenant, with `fair`            | priority     | starts             |
 * | `x/lane/KEY/LANE/`     | blocked jobs                               | priority     | starts             |
 * | `x/due/`               | delayed jobs                               | time         | delays and retries |
 * | `x/ready/`             | ready jobs with a priority, or blocked     | 0            | `list`             |
 * | `x/STATUS/`            | delayed, done, failed and cancelled jobs   | 0            | `list`, and expiry |
 * | `x/first/`             | failed jobs, by their first number         | 0            | `retryAll`         |
 * | `x/since/`             | ready jobs that were delayed               | time         | `oldestWait`       |
 * | `x/wake/`              | keys, with the key as the value            | time         | `ratePerKey`       |
 * | `x/key/KEY`            | a `KeyRow`                                 |              |                    |
 * | `totals`               | the {@linkcode Totals}                     |              |                    |
 *
 * A job that runs keeps the rows that it had while it waited. Packed jobs share rows: see `packs/run_rows.ts`.
 */
import { partitionOf } from "@devts/node/objects/internal";
import type { Codec } from "@devts/protocol";
import type { JobFilter } from "../types.ts";
import type { Entry, JobBytes, Place } from "./entry.ts";
import { BY_TURN, type Position } from "./order.ts";

/** Prefixes of row names. */
export const INDEX = "x/";
export const TURN = "x/turn/";
export const TENANT = "x/tenant/";
export const DUE = "x/due/";
export const FIRST = "x/first/";
export const SINCE = "x/since/";
export const WAKE = "x/wake/";
export const KEY = "x/key/";
/** Name of the row with the totals. */
export const TOTALS = "totals";

/** Special values of {@linkcode Totals.tenanted}. */
export const OUTDATED = -1;
export const COMPLETE: number = Number.MAX_SAFE_INTEGER;

/** The number of indexed jobs at each place, and what else a new owner must know without reading them. */
export interface Totals extends Record<Place, number> {
  /** Number of key rows, and of those with a wake. */
  keys: number;
  wakes: number;
  /** The highest number that a job has got, and that of a wake. */
  last: number;
  lastWake: number;
  /** The latest time of day that an owner has seen since the last step back, in ms since 1970. */
  time: number;
  /** The options for keys of the last owner, as text. */
  keyRules: string;
  /** The name after which key rows still await a review, as those options or the clock have changed; `null` if none do. */
  unreviewed: string | null;
  /** The number up to which the index of tenants has the open jobs: see `long/tenant_index.ts`. It is missing without that index. */
  tenanted?: number | undefined;
  bytes: JobBytes;
  /**
   * Number of the failed jobs that are handled, with the values of `failed` and `last` for which it holds. An owner of
   * 0.6.0 does not update it. It then starts at 0 again, as too high a number would hide failures from the alerts.
   */
  handled?: readonly [count: number, failed: number, last: number] | undefined;
}

/** Returns the number of handled jobs, or 0 if that is outdated. */
export function handledOf(totals: Totals): number {
  const [count = 0, failed, last] = totals.handled ?? [];
  return failed === totals.failed && last === totals.last ? count : 0;
}

/** Reads the row {@linkcode TOTALS}, if there is one. */
export function totalsOf(
  bytes: Uint8Array | null | undefined,
  codec: Codec,
): Totals | null {
  // Only a queue writes this row.
  return bytes ? codec.decode(bytes) as Totals : null;
}

const float = new DataView(new ArrayBuffer(8));
const SIGN = 1 << 31;
/** The rank 0 in a name. */
const ZERO = "8/";

/** Returns the prefix of the index that lists the jobs with a status by their numbers. */
export function listOf(status: Exclude<Place, "blocked">): string {
  return `${INDEX}${status}/`;
}

/** Returns the prefixes of the indexes that together list the jobs of a filter, at the rank 0. */
export function listsOf(filter: Exclude<JobFilter, "running">): string[] {
  if (filter === "waiting") return [...listsOf("ready"), listOf("delayed")];
  // The most common job saves a row: without a priority, its turn has the order of a list.
  return filter === "ready" ? [TURN, listOf(filter)] : [listOf(filter)];
}

/** Returns the prefix of a lane of a key. With the length, no key begins like another. */
export function laneOf(key: string, isRetry: boolean): string {
  return `x/lane/${key.length}:${key}/${Number(isRetry)}/`;
}

/** Returns the prefix of the turns of a tenant. Without the hash, a search would never catch up with rising names. */
export function turnsOf(tenant: string): string {
  return `${TENANT}${
    hex(partitionOf(tenant, 2 ** 16), 4)
  }/${tenant.length}:${tenant}/`;
}

/** Returns the tenant in the name of such a row. */
export function tenantIn(name: string): string {
  return name.slice(
    name.indexOf(":") + 1,
    name.lastIndexOf("/", name.lastIndexOf("/") - 1),
  );
}

/** Returns the names of the index rows of a job at a place, except the one that a packed job shares with its run. */
export function indexRowsOf(entry: Entry, place: Place): string[] {
  const { number, priority, due } = entry;
  if (entry.pack) {
    return entry.tenant === null
      ? []
      : [nameAt(turnsOf(entry.tenant), 0, number)];
  }
  if (place !== "ready" && place !== "blocked") {
    const names = [nameAt(listOf(place), 0, number)];
    if (place === "delayed") names.push(nameAt(DUE, due, number));
    if (place === "failed") names.push(nameAt(FIRST, 0, entry.first));
    return names;
  }
  const isBlocked = place === "blocked";
  const order = isBlocked ? laneOf(entry.key, entry.isRetry) : TURN;
  const names = [nameAt(order, BY_TURN.rankOf(entry), number)];
  if (isBlocked || priority !== 0) {
    names.push(nameAt(listOf("ready"), 0, number));
  }
  if (!isBlocked && entry.tenant !== null) {
    names.push(nameAt(turnsOf(entry.tenant), BY_TURN.rankOf(entry), number));
  }
  if (due > 0) names.push(nameAt(SINCE, due, number));
  return names;
}

/** Returns the name of the row at a position of an index. Names sort as their positions do. */
export function nameAt(index: string, rank: number, number: number): string {
  return atRank(index, rank) + hex(number, 12);
}

/** Returns the prefix of the rows of an index with one rank. */
export function atRank(index: string, rank: number): string {
  if (rank === 0) return index + ZERO;
  float.setFloat64(0, rank);
  // The bits of floats sort as integers do once the sign is flipped, and for negative ones all others.
  const flip = rank < 0 ? -1 : 0;
  const digits = hex((float.getInt32(0) ^ (flip | SIGN)) >>> 0, 8) +
    hex((float.getInt32(4) ^ flip) >>> 0, 8);
  return `${index}${digits}/`;
}

/** Returns the position of an index row. */
export function positionOf(name: string): Position {
  const end = name.lastIndexOf("/");
  const digits = name.slice(name.lastIndexOf("/", end - 1) + 1, end)
    .padEnd(16, "0");
  const high = parseInt(digits.slice(0, 8), 16);
  const flip = high & SIGN ? 0 : -1;
  float.setInt32(0, high ^ (flip | SIGN));
  float.setInt32(4, parseInt(digits.slice(8), 16) ^ flip);
  return [float.getFloat64(0), parseInt(name.slice(end + 1), 16)];
}

function hex(number: number, digits: number): string {
  return number.toString(16).padStart(digits, "0");
}
