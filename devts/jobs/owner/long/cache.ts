/**
 * Makes the memory of a queue a cache of its rows once it is long, and whole again once it is short:
 *
 * ```text
 * short ─ grows ─▶ building its indexes ─▶ long ─ shrinks ─▶ loading all rows ─▶ short
 * ```
 *
 * Reads of indexes and evictions take turns. Otherwise, a horizon could move over a job that has just been evicted.
 */
import { reasonOf } from "@devts/node/internal";
import {
  DELIVER,
  type Delivery,
  type DurableCall,
  MovedError,
  type Needs,
} from "@devts/node/objects/internal";
import { JOB, PACK } from "../../rows.ts";
import { readEntry } from "../entry.ts";
import type { Scan, Scanned } from "../scan.ts";
import type { Key } from "../key.ts";
import { JOB_WEIGHT, SUSPECT_WINDOWS } from "../sizes.ts";
import { hasFilter } from "../table.ts";
import type { CacheContext, CachedQueue } from "./cached_queue.ts";
import { buildIndexes, dropIndexes } from "./conversion.ts";
import { evict } from "./eviction.ts";
import { DUE, KEY, laneOf, listOf, TURN, WAKE } from "../index_rows.ts";
import { type Found, readList, readOldest } from "./lists.ts";
import { childrenIn } from "../children.ts";
import { newJobs, type Touched, touchedBy } from "./needs.ts";
import { Reader, type Unread } from "./reader.ts";
import { TenantIndex } from "./tenant_index.ts";

/** Time after which work that has failed is tried again, also by the next owner, in ms. */
const RETRY = 1_000;

type Work = () => Promise<void>;

/** Decides which rows of a queue are in memory. */
export class JobCache {
  readonly #queue: CachedQueue;
  readonly #context: CacheContext;
  readonly #reader: Reader;
  /** Each returns the work of its kind, if there is any. They alternate, so that due jobs do not hold up ready ones. */
  readonly #tasks: readonly (() => Work | false)[];
  /** The page that was read for the call that runs next. */
  #found: Found = { ids: [], next: null };
  #turns: Promise<unknown> = Promise.resolve();
  /** Number of reads that have or await their turn. */
  #reads = 0;
  #isWorking = false;
  /** `true` while keys that have come into memory stop all jobs. No further ones come until jobs could start. */
  #isWaking = false;
  /** Monotonic time of the next try after a failure, in ms; `null` after a success. */
  #retryAt: number | null = null;
  /** Weight of the rows that were read since the last eviction. Some of them may be in no order. */
  #loaded = 0;
  #evictAbove: number;
  /** Monotonic time since which a short queue has had `longOpen` open jobs, in ms; `null` if it has fewer. */
  #burstAt: number | null = null;

  constructor(queue: CachedQueue, context: CacheContext) {
    const { cold, jobs } = queue;
    const { keys, ready } = jobs;
    const { turns, delays } = ready;
    const { wakes, unread } = keys;
    this.#queue = queue;
    this.#context = context;
    this.#evictAbove = context.sizes.spare;
    const reader = this.#reader = new Reader(cold, jobs, context);
    const tenants = new TenantIndex(queue, reader, context);
    const read =
      (index: string, { horizon }: Pick<Unread, "horizon">): Work => () =>
        reader.extend([{ index, horizon }], index === WAKE ? "keys" : "jobs");
    const wake = (work: Work): Work | false =>
      !(this.#isWaking && unread.size > 0) && (async () => {
        await work();
        this.#isWaking = !keys.review();
      });
    this.#tasks = [
      () => wakes.needsRead && wake(read(WAKE, wakes)),
      () => !!jobs.indexes?.totals.unreviewed && wake(() => this.#reviewKeys()),
      () => unread.size > 0 && (() => this.#readLanes()),
      () => tenants.rebuild(),
      () => tenants.findParked(),
      () => tenants.readJobs(),
      () => this.#lacksLead() && (() => this.#readAhead()),
      () => turns.needsRead && read(TURN, turns),
      () =>
        ready.passedInVain > 0 &&
        ready.passedInVain < SUSPECT_WINDOWS * context.sizes.window && (() => {
          ready.passedInVain = 0;
          return (tenants.readJobs(true) || read(TURN, turns))();
        }),
      () => delays.needsRead && read(DUE, delays),
      ...(["done", "failed", "cancelled"] as const).map((status) => () => {
        const horizon = jobs.horizons[status];
        return horizon.cold > 0 && !jobs.oldest(status) &&
          read(listOf(status), { horizon });
      }),
      () =>
        this.#isShort() && !tenants.isRebuilding && (() => dropIndexes(queue)),
    ];
    cold.follow({
      needs: (method, args) => this.#needs(method, args),
      loaded: (name, bytes) => this.#onLoad(name, bytes),
      released: () => void this.balance(),
      // A method that throws must not commit a job without its indexes, or leave it in its pack too.
      beforeWrite: () => jobs.indexes ? jobs.flush() : jobs.packs.flush(),
    });
  }

  /** `true` if jobs may be cold. */
  get isLong(): boolean {
    return this.#queue.cold.isPartial;
  }

  /** Ends a step: evicts, and starts the work that is due. Returns the time until it must be called again, in ms. */
  balance(): number {
    if (this.#reads === 0) this.#evictIfFull();
    if (this.#isWorking) return RETRY;
    const wait = this.#untilWork();
    if (wait > 0) return wait;
    if (this.#context.now() >= (this.#retryAt ?? 0)) this.#work();
    return RETRY;
  }

  /** Returns the page that was read for the running call, without the jobs that have changed since. */
  scanned({ filter, matches }: Pick<Scan, "filter" | "matches">): Scanned {
    const { ids, next } = this.#found;
    const entries = ids.flatMap((id) => this.#queue.jobs.entry(id) ?? [])
      .filter((entry) => hasFilter(entry, filter) && matches(entry));
    return { entries, next };
  }

  #needs(method: string, args: readonly unknown[]): Needs {
    const { jobs } = this.#queue;
    const reader = this.#reader;
    const touched: Touched = method === "onAlarm"
      ? { ids: this.#queue.scheduledIds() }
      : method === DELIVER
      // Only outboxes call it.
      ? newJobs(
        childrenIn(this.#context.codec, args[0] as Delivery<DurableCall>),
      )
      : touchedBy(method, args);
    const { page } = this.#context.sizes;
    if (touched === "oldest") {
      return this.#search(() => readOldest(reader, jobs, page));
    }
    if ("ids" in touched) {
      const names = reader.rowsOf(touched.ids, touched.keys);
      return touched.packs && this.#context.mayPack
        ? names.concat(touched.packs)
        : names;
    }
    const { filter } = touched;
    if (filter === "running") return [];
    return this.#search(() =>
      readList({ ...touched, filter }, reader, jobs, page)
    );
  }

  #search(find: () => Promise<Found>): Needs {
    return async () => {
      const { ids } = this.#found = await this.#inTurn(async () => {
        // Jobs that are due by now are listed as ready.
        this.#queue.settle();
        return this.isLong ? await find() : { ids: [], next: null };
      });
      return () => this.#reader.rowsOf(ids);
    };
  }

  #onLoad(name: string, bytes: Uint8Array): void {
    const count = name.startsWith(PACK)
      ? this.#queue.jobs.packs.load(name, bytes)
      : 1;
    this.#loaded += count * JOB_WEIGHT + bytes.length;
    if (!name.startsWith(JOB)) return;
    const id = name.slice(JOB.length);
    this.#queue.jobs.loaded.set(id, readEntry(this.#context.codec, id, bytes));
  }

  /** Brings the next keys into memory that await a review. */
  async #reviewKeys(): Promise<void> {
    const { indexes } = this.#queue.jobs;
    const after = indexes?.totals.unreviewed;
    const limit = this.#context.sizes.page;
    const range = { prefix: KEY, after, limit, isNamesOnly: true };
    const { rows, next } = await this.#reader.page(range);
    const names = rows.map(([name]) => name.slice(KEY.length));
    const count = await this.#reader.loadKeys(names);
    // The review may have begun again meanwhile.
    if (indexes?.totals.unreviewed !== after) return;
    indexes?.reviewAfter(count < names.length ? KEY + names[count - 1] : next);
  }

  async #readLanes(): Promise<void> {
    const { keys } = this.#queue.jobs;
    const read: Key[] = [];
    await this.#reader.extend(this.#unreadLanes(read));
    // A horizon may have moved over jobs that were in memory already.
    for (const key of read) if (keys.unread.has(key)) keys.touch(key);
    if (keys.review()) this.#isWaking = false;
  }

  /** Iterates over the lanes that need a read, and adds their keys to `read`. */
  *#unreadLanes(read: Key[]): Generator<Unread> {
    for (const key of this.#queue.jobs.keys.unread) {
      read.push(key);
      for (const [at, { needsRead, horizon }] of key.lanes?.entries() ?? []) {
        if (needsRead) yield { index: laneOf(key.name, at === 1), horizon };
      }
    }
  }

  /** Returns true if jobs run, and their workers might soon have to wait for a read. */
  #lacksLead(): boolean {
    const { counts, ready: { turns } } = this.#queue.jobs;
    const { ahead = 0 } = this.#context.sizes;
    return ahead > 0 && counts.running > 0 && turns.horizon.cold > 0 &&
      !turns.hasLead(ahead, ({ size }) => JOB_WEIGHT + size);
  }

  #readAhead(): Promise<void> {
    const { ready: { turns: { horizon } }, bytes, open } = this.#queue.jobs;
    const { ahead = 0 } = this.#context.sizes;
    const least = Math.ceil(ahead / 2 / (JOB_WEIGHT + bytes.open / open));
    return this.#reader.extend([{ index: TURN, horizon, least }]);
  }

  /** Returns the time until work is due, in ms. */
  #untilWork(): number {
    if (!this.isLong) return this.#untilLong();
    return this.#tasks.some((task) => task()) ? 0 : Infinity;
  }

  /** Returns the time until a short queue becomes long, in ms. */
  #untilLong(): number {
    const { jobs, cold } = this.#queue;
    const { now, sizes: { longOpen, longWeight, burst = 0 } } = this.#context;
    this.#burstAt = jobs.open >= longOpen ? this.#burstAt ?? now() : null;
    const wait = jobs.weight >= longWeight
      ? 0
      : (this.#burstAt ?? Infinity) + burst - now();
    return wait < Infinity && cold.whyNotLong === null ? wait : Infinity;
  }

  #isShort(): boolean {
    const { jobs: { open, counts, indexes }, store } = this.#queue;
    const { longOpen, shortWeight } = this.#context.sizes;
    const count = open + counts.done + counts.failed + counts.cancelled +
      (indexes?.totals.keys ?? 0);
    return this.isLong && 2 * open < longOpen &&
      store.size + JOB_WEIGHT * count < shortWeight;
  }

  /** Gives each kind of work one turn, and continues once its changes are committed. */
  async #work(): Promise<void> {
    const queue = this.#queue;
    const { now, nextTurn, warn } = this.#context;
    this.#isWorking = true;
    try {
      if (!this.isLong) await buildIndexes(queue, this.#context);
      if (this.isLong) this.#burstAt = null;
      let hasChanged = false;
      for (const task of this.#tasks) {
        if (!task()) continue;
        await this.#inTurn(async () => {
          await (task() || undefined)?.();
          queue.settle();
          hasChanged ||= queue.store.changes.size > 0;
        });
      }
      this.#retryAt = null;
      // A mere read must not wait for the commits of workers.
      if (hasChanged && !await queue.store.committed()) return;
      // A storage in this process answers without I/O.
      await nextTurn();
    } catch (error) {
      if (error instanceof MovedError) return;
      if (this.#retryAt === null) {
        warn(
          `the queue cannot read its jobs, and keeps trying: ${
            reasonOf(error)
          }`,
        );
      }
      this.#retryAt = now() + RETRY;
    }
    this.#isWorking = false;
    if (!queue.signal.aborted) this.balance();
  }

  #inTurn<T>(read: () => Promise<T>): Promise<T> {
    this.#reads++;
    const result = this.#turns.then(() => {
      if (this.#queue.signal.aborted) throw new MovedError();
      // Reads may follow each other without a gap.
      this.#evictIfFull();
      return read();
    }).finally(() => this.#reads--);
    this.#turns = result.catch(() => {});
    return result;
  }

  #evictIfFull(): void {
    const { store, cold, jobs } = this.#queue;
    const { window, spare, ahead = 0 } = this.#context.sizes;
    const isFull = this.isLong &&
      (jobs.weight > this.#evictAbove || this.#loaded > 2 * spare);
    if (!isFull) return;
    evict(store, cold, jobs, window, ahead);
    this.#loaded = 0;
    this.#evictAbove = jobs.weight + spare;
  }
}
