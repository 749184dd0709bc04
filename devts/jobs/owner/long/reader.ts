/** Brings cold jobs and keys into memory. An open job comes with its key, which decides whether it may start. */
import type { ColdRange, ColdRows } from "@devts/node/objects/internal";
import type { Codec } from "@devts/protocol";
import { JOB } from "../../rows.ts";
import type { Horizon } from "../order.ts";
import type { JobTable, TableContext } from "../table.ts";
import { rowsOfKey } from "./cold_rules.ts";
import { nameAt, positionOf } from "./index_rows.ts";

/** Number of rows in the first read of an order. Each further one doubles it, until an eviction undoes a read. */
export const FIRST_READ = 8;

/** A row of an index: its name, and the id or the key that it holds. */
export type IndexRow = readonly [name: string, value: string];

/** The first rows of a range of an index. */
export interface IndexPage {
  readonly rows: readonly IndexRow[];
  /** The name after which the next page begins; `null` if there is none. */
  readonly next: string | null;
}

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

  constructor(cold: ColdRows, jobs: JobTable, context: TableContext) {
    this.#cold = cold;
    this.#jobs = jobs;
    this.#context = context;
  }

  /** Returns the rows that a change of some jobs and keys needs, as far as the rows in memory tell. */
  rowsOf(ids: readonly string[], keys: readonly string[] = []): string[] {
    const { entries, loaded, keys: { all }, indexes } = this.#jobs;
    const names = ids.map((id) => JOB + id);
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

  /** Reads a page of an index. */
  page(range: ColdRange): Promise<IndexPage> {
    const { codec } = this.#context;
    return this.#cold.select(range, ({ rows, next }) => ({
      rows: rows.map(([name, bytes]) => [name, textOf(codec, bytes)] as const),
      next,
    }));
  }

  /** Brings jobs into their orders, until their rows take half a window. Resolves to the number of those that it has. */
  async loadJobs(all: readonly string[]): Promise<number> {
    const cold = this.#cold;
    let ids = all;
    let names = ids.map((id) => JOB + id);
    let maxBytes = this.#context.sizes.window / 2;
    const admit = (count: number): boolean => {
      ids = ids.slice(0, count);
      maxBytes = Infinity;
      names = this.rowsOf(ids);
      if (!names.every((name) => cold.isKnown(name))) return false;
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
      const page = this.page({ prefix: index, after, limit });
      reads.push(page.then((page) => [order, page]));
      if ((left -= limit) <= 0) break;
    }
    const pages = await Promise.all(reads);
    const values = pages.flatMap(([, { rows }]) => rows.map(([, id]) => id));
    let count =
      await (kind === "jobs" ? this.loadJobs(values) : this.loadKeys(values));
    for (const [order, { rows, next }] of pages) {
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

function textOf(codec: Codec, bytes: Uint8Array): string {
  return bytes.length === 0 ? "" : String(codec.decode(bytes));
}
