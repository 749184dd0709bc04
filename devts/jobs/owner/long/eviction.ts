/** Chooses what a long queue keeps in memory: the jobs that run, the front of each order, and their keys. */
import type { ColdRows, KeyStore } from "@devts/node/objects/internal";
import { JOB, KEY_RATE } from "../../rows.ts";
import { type Entry, isWaiting } from "../entry.ts";
import { BY_WAKE } from "../keys.ts";
import { BY_DUE, BY_TURN, type Sorting } from "../order.ts";
import { JOB_WEIGHT, SUSPECT_WINDOWS } from "../sizes.ts";
import type { JobTable } from "../table.ts";
import { INDEX } from "../index_rows.ts";

const BY_NUMBER: Omit<Sorting<Entry>, "has"> = {
  rankOf: () => 0,
  compare: (a, b) => a.number - b.number,
};

/** Evicts all but a `window` of weight of each order. The lanes of all keys share one, and so do all tenants. Ready jobs that were read `ahead` stay. */
export function evict(
  store: KeyStore,
  cold: ColdRows,
  jobs: JobTable,
  window: number,
  ahead: number,
): void {
  jobs.flush();
  jobs.ready.tenants?.trim();
  evictJobs(cold, jobs, window, ahead);
  jobs.flush();
  jobs.packs.evict();
  evictKeys(jobs, window);
  for (const id of jobs.loaded.keys()) {
    if (cold.evict(JOB + id)) jobs.loaded.delete(id);
  }
  for (const name of store.inMemory()) {
    const isUnused = name.startsWith(INDEX) || name.startsWith(KEY_RATE) &&
        !jobs.keys.all.has(name.slice(KEY_RATE.length));
    if (isUnused) cold.evict(name);
  }
}

function evictJobs(
  cold: ColdRows,
  jobs: JobTable,
  window: number,
  ahead: number,
): void {
  const { tenants } = jobs.ready;
  const current = tenants?.current;
  const orders = Map.groupBy(
    jobs.entries.values().filter(({ status }) => status !== "running"),
    (entry) => jobs.horizonOf(entry),
  );
  const lanes =
    orders.values().filter(([first]) => first?.place === "blocked").toArray()
      .length;
  for (const [horizon, entries] of orders) {
    const [first] = entries;
    if (!first) continue;
    const { rankOf, compare } = first.place === "delayed"
      ? BY_DUE
      : isWaiting(first)
      ? BY_TURN
      : BY_NUMBER;
    const isLane = first.place === "blocked";
    // The first job stays whatever its size, unless its key does not need it soon. That may wait for its other lane.
    const key = isLane ? jobs.keys.get(first.key) : null;
    const isIdle = key?.running === 0 && !jobs.keys.unread.has(key);
    let room = (isLane ? window / lanes : window) - (isIdle ? JOB_WEIGHT : 0);
    // The lead, and the read that has completed it.
    if (first.place === "ready") room += 1.5 * ahead;
    let forSuspects = first.place === "ready" ? SUSPECT_WINDOWS * window : 0;
    if (first.place === "ready" && tenants) {
      const tenant = tenants.get(first.tenant ?? "");
      room = tenants.ring.has(tenant) ? room / tenants.ring.size : 0;
      // Only the current tenant needs a job whatever its size.
      if (tenant !== current) {
        room -= entries.reduce((max, { size }) => Math.max(max, size), 0);
        forSuspects = 0;
      }
    }
    for (const entry of entries.sort(compare)) {
      const isKept = room > 0 && horizon.covers(rankOf(entry), entry.number);
      const weight = JOB_WEIGHT + entry.size;
      if (entry.isSuspect && forSuspects > 0) forSuspects -= weight;
      else room -= weight;
      if (!isKept && (entry.pack || cold.evict(JOB + entry.id))) {
        jobs.evict(entry);
      }
    }
  }
}

function evictKeys({ keys, indexes }: JobTable, window: number): void {
  const { horizon } = keys.wakes;
  const next = new Set(
    keys.all.values().map(({ wake }) => wake).filter((wake) => wake !== null)
      .filter(({ at, number }) => horizon.covers(at, number)).toArray()
      .sort(BY_WAKE.compare).slice(0, Math.ceil(window / JOB_WEIGHT))
      .map(({ key }) => key),
  );
  for (const key of keys.all.values()) {
    const isUsed = key.cached + key.running > 0 || keys.unread.has(key);
    if (isUsed || next.has(key)) continue;
    indexes?.evictKey(key);
    keys.evict(key);
  }
}
