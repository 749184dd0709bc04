/**
 * Reads and rebuilds the index of ready jobs by tenant. An owner without `fair` does not update
 * that index. So the next owner rebuilds it, and until then starts jobs by their age:
 *
 * ```text
 * outdated ─ deletes its rows ─▶ empty ─ adds the open jobs by number ─▶ complete
 * ```
 */
import { scanOf } from "../scan.ts";
import type { Tenants } from "../tenants.ts";
import type { CacheContext, CachedQueue } from "./cached_queue.ts";
import {
  COMPLETE,
  OUTDATED,
  positionOf,
  TENANT,
  tenantIn,
  turnsOf,
} from "../index_rows.ts";
import type { Indexes } from "./indexes.ts";
import { readList } from "./lists.ts";
import { FIRST_READ, type Reader, type Unread } from "./reader.ts";

type Work = () => Promise<void>;

/** The work of a long queue for its tenants. Each public method returns the work of its kind, if there is any. */
export class TenantIndex {
  readonly #queue: CachedQueue;
  readonly #reader: Reader;
  readonly #context: CacheContext;
  /** The name after which the search for parked tenants continues; `null` before each pass. */
  #after: string | null = null;
  /** Number of parkings before that pass. */
  #parkings = 0;
  /** Number of tenants in the last page. While it is low, their backlogs would fill a larger page. */
  #found = 1;
  /** The name up to which outdated rows are deleted. */
  #deleted: string | null = null;

  constructor(queue: CachedQueue, reader: Reader, context: CacheContext) {
    this.#queue = queue;
    this.#reader = reader;
    this.#context = context;
  }

  get isRebuilding(): boolean {
    return (this.#queue.jobs.indexes?.totals.tenanted ?? COMPLETE) < COMPLETE;
  }

  rebuild(): Work | false {
    const { indexes } = this.#queue.jobs;
    if (!indexes || !this.isRebuilding) return false;
    const { tenanted = 0, unreviewed } = indexes.totals;
    if (tenanted !== OUTDATED) return () => this.#addPage(tenanted);
    // The review of the keys makes them forget their tenants.
    return unreviewed === null && (() => this.#deletePage(indexes));
  }

  findParked(): Work | false {
    const { tenants } = this.#queue.jobs.ready;
    if (!tenants?.hasParked) return false;
    return tenants.ring.size <= this.#context.sizes.page &&
      (() => this.#findParked(tenants));
  }

  /** `isForced` reads on although the first job of the current tenant is known. */
  readJobs(isForced = false): Work | false {
    const { tenants } = this.#queue.jobs.ready;
    const current = tenants?.current;
    if (!tenants || !current || !(isForced || current.needsRead)) return false;
    return () =>
      this.#reader.extend(
        tenants.ring.values().filter((one) => one === current || one.needsRead)
          .map(({ name, horizon }): Unread => ({
            index: turnsOf(name),
            horizon,
            isUncounted: true,
          })),
      );
  }

  /** Adds the tenants of the next page to the ring, with their first jobs, and skips the other jobs of the last one. */
  async #findParked(tenants: Tenants): Promise<void> {
    if (this.#after === null) this.#parkings = tenants.parkings;
    const limit = Math.min(FIRST_READ * this.#found, this.#context.sizes.page);
    const { rows, next } = await this.#reader.page({
      prefix: TENANT,
      after: this.#after,
      limit,
    });
    const count = await this.#reader.loadJobs(rows.map(([, id]) => id));
    const lastRows = new Map(
      rows.slice(0, count).map(([name]) => [tenantIn(name), name]),
    );
    const isEnd = next === null && count === rows.length;
    const last = [...lastRows.keys()].at(-1);
    for (const [name, row] of lastRows) {
      const tenant = tenants.get(name);
      if (name !== last || isEnd) tenant.horizon.cold = 0;
      else tenant.horizon.through ??= positionOf(row);
      tenants.ring.add(tenant);
    }
    this.#found = Math.max(1, lastRows.size);
    // "~" sorts after each position.
    this.#after = isEnd || last === undefined ? next : `${turnsOf(last)}~`;
    if (isEnd) tenants.hasParked = tenants.parkings > this.#parkings;
  }

  async #deletePage(indexes: Indexes): Promise<void> {
    const { cold } = this.#queue;
    const { rules, sizes } = this.#context;
    await cold.select({
      prefix: TENANT,
      after: this.#deleted,
      limit: sizes.page,
    }, ({ rows, next }) => {
      for (const [name, { length }] of rows) cold.remove(name, length);
      this.#deleted = next;
      if (next === null) indexes.setTenanted(rules.fair ? 0 : undefined);
    });
  }

  /** A job that runs, or changes during the read, is missing in the page, but is in memory. */
  async #addPage(after: number): Promise<void> {
    const { jobs } = this.#queue;
    const { page } = this.#context.sizes;
    const scan = {
      ...scanOf("waiting", after, page),
      filter: "waiting",
    } as const;
    const { next } = await readList(scan, this.#reader, jobs, page);
    jobs.addTenants(next?.after ?? COMPLETE);
  }
}
