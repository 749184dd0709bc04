/** Brings cold jobs and keys into memory. An open job comes with its key, which decides whether it may start. */
import type { ColdRange, ColdRows } from "@devts/node/objects/internal";
import { packOf } from "../../ids.ts";
import { JOB } from "../../rows.ts";
import type { Horizon } from "../order.ts";
import { type IndexPage, IndexPages } from "../packs/run_rows.ts";
import type { JobTable, TableContext } from "../table.ts";
import { rowsOfKey } from "./cold_rules.ts";
import { nameAt, positionOf } from "../index_rows.ts";

/** Number of rows in the first read of an order. Each further one doubles it, until an eviction undoes a read. */
export const FIRST_READ = 8;

/** An order whose first item is cold. */
export interface Unread {
  /** The prefix of its index. */
  readonly index: string;
  readonly horizon: Horizon;
  /** Minimum number of items to read, also beyond a page. */
  readonly least?: number;
  /** `true` if only the end of its index shows that no item is cold. */
  readonly isUncounted?: boolean;
}

/** Reads for a long queue. Nothing may be evicted while one of its methods runs. */
export class Reader {
  readonly #cold: ColdRows;
  readonly #jobs: JobTable;
  readonly #context: TableContext;
  readonly #pages: IndexPages;

  constructor(cold: ColdRows, jobs: JobTable, context: TableContext) {
    this.#cold = cold;
    this.#jobs = jobs;
    this.#context = context;
    this.#pages = new IndexPages(context.codec);
  }

  /** Returns the rows that a change of some jobs and keys needs, as far as the rows in memory tell. */
  rowsOf(ids: readonly string[], keys: readonly string[] = []): string[] {
    const { entries, loaded, keys: { all }, indexes } = this.#jobs;
    const names = this.#jobRowsOf(ids);
    if (!indexes?.hasColdKeys) return names;
    const wanted = new Set(keys);
    for (const id of ids) {
      const entry = entries.get(id) ?? loaded.get(id);
      if (entry && entry.place !== "done") wanted.add(entry.key);
    }
    for (const key of wanted) {
      if (key !== "" && !all.has(key)) names.push(...rowsOfKey(key));
    }
    return names;
  }

  /** Returns the rows that have some jobs, in their order. A job that can be in a pack is looked for there first. */
  #jobRowsOf(ids: readonly string[]): string[] {
    const { entries, loaded, packs } = this.#jobs;
    const names: string[] = [];
    const named = new Set<string>();
    for (const id of ids) {
      const entry = entries.get(id) ?? loaded.get(id);
      const pack = entry ? entry.pack?.name : packOf(id);
      if (pack && !named.has(pack)) {
        named.add(pack);
        names.push(pack);
      }
      if (!pack || !entry && !packs.has(pack, id) && this.#cold.isKnown(pack)) {
        names.push(JOB + id);
      }
    }
    return names;
  }

  /** Reads a page of an index. */
  page(
    range: ColdRange,
    form: "withJobs" | "withRuns" = "withJobs",
  ): Promise<IndexPage> {
    const pages = this.#pages;
    return this.#cold.select(
      pages.storedRange(range),
      (stored) => pages[form](range, stored),
    );
  }

  /** Brings jobs into their orders, until their rows take half a window. Resolves to the number of those that it has. */
  async loadJobs(all: readonly string[]): Promise<number> {
    const cold = this.#cold;
    let ids = all;
    let names = this.#jobRowsOf(ids);
    let maxBytes = this.#context.sizes.window / 2;
    const admit = (count: number): boolean => {
      const unread = names[count];
      if (unread) {
        const at = ids.findIndex((id) =>
          unread === JOB + id || unread === packOf(id)
        );
        ids = ids.slice(0, Math.max(1, at));
      }
      names = this.rowsOf(ids);
      const unknown = names.find((name) => !cold.isKnown(name));
      // Jobs that are not in their packs take another read, and so do the keys.
      if (unknown?.startsWith(JOB)) names = this.#jobRowsOf(ids);
      else maxBytes = Infinity;
      if (unknown) return false;
      for (const id of ids) this.#jobs.entry(id);
      return true;
    };
    while (!await cold.load(names, admit, maxBytes));
    return ids.length;
  }

  /**
   * Brings keys into memory, and resolves to the number of those that it has. Each key that lacks a front may stop
   * all jobs until its lanes are read, so it takes only as many of these as one read serves.
   */
  loadKeys(names: readonly string[]): Promise<number> {
    return this.#cold.load(names.flatMap(rowsOfKey), () => {
      let left = this.#context.sizes.page / FIRST_READ;
      const last = names.findIndex((name) =>
        this.#jobs.keys.get(name).lacksFront && --left <= 0
      );
      return last < 0 ? names.length : last + 1;
    });
  }

  /** Reads the next items of some orders, up to a page in all, and moves their horizons. */
  async extend(
    orders: Iterable<Unread>,
    kind: "jobs" | "keys" = "jobs",
  ): Promise<void> {
    const reads: Promise<readonly [Unread, IndexPage]>[] = [];
    let left = this.#context.sizes.page;
    for (const order of orders) {
      const { index, horizon, least = 0 } = order;
      const { through, lastRead } = horizon;
      const limit = Math.max(
        least,
        Math.min(left, Math.max(FIRST_READ, 2 * lastRead)),
      );
      horizon.lastRead = limit;
      // From the cursor on, as deleted rows may remain in the storage for a while, and slow a scan down.
      const after = through && nameAt(index, ...through);
      const page = this.page({ prefix: index, after, limit }, "withRuns");
      reads.push(page.then((page) => [order, page]));
      if ((left -= limit) <= 0) break;
    }
    const pages = await Promise.all(reads);
    const values = pages.flatMap(([, { rows }]) => rows.map(([, id]) => id));
    let count =
      await (kind === "jobs" ? this.loadJobs(values) : this.loadKeys(values));
    for (const [order, { rows, next }] of pages) {
      for (const [, , run] of rows.slice(0, count)) {
        if (run) this.#jobs.admitRun(run);
      }
      const last = count < rows.length ? rows[count - 1]?.[0] : next;
      if (last) order.horizon.through = positionOf(last);
      else if (last === null) this.#checkEnd(order);
      count = Math.max(0, count - rows.length);
    }
  }

  /** Lets the queue go on if an index has fewer rows than were counted, as after a `delete` in SQL. */
  #checkEnd({ index, horizon, isUncounted }: Unread): void {
    if (isUncounted) horizon.cold = 0;
    if (horizon.cold <= 0) return;
    this.#context.warn(
      `the index ${
        JSON.stringify(index)
      } of the queue lacks ${horizon.cold} entries, so some jobs may never run; a backup and a restore rebuild it`,
    );
    horizon.cold = 0;
  }
}
