/** The jobs of a queue that are in memory: by id, by status, by turn and by worker. */
import type { KeyStore } from "@devts/node/objects/internal";
import { AbortedAttempts } from "./aborted_attempts.ts";
import { CLOCK_STEP } from "./clock_steps.ts";
import {
  atPlace,
  decodeJob,
  Entry,
  type Finished,
  isWaiting,
  type JobBytes,
  type Pack,
} from "./entry.ts";
import { GroupLimits } from "./group_limits.ts";
import { JobList } from "./job_list.ts";
import { Keys, type KeysContext } from "./keys.ts";
import { Limits } from "./limits.ts";
import { COMPLETE, KEY, OUTDATED } from "./index_rows.ts";
import type { Indexes } from "./long/indexes.ts";
import { Horizon } from "./order.ts";
import { packOf } from "../ids.ts";
import type { Result } from "../messages.ts";
import type { IndexedRun } from "./packs/run_rows.ts";
import { idsOf, rowOfPacked } from "./packs/format.ts";
import { Packs, type PacksContext } from "./packs/packs.ts";
import { ReadyQueue } from "./ready_queue.ts";
import {
  isOpen,
  JOB,
  type JobRow,
  REPLACED,
  type ReplacedRow,
  type StoredRows,
  WORKER,
  type WorkerRow,
} from "../rows.ts";
import { JOB_WEIGHT } from "./sizes.ts";
import { Tenants } from "./tenants.ts";
import type { JobFilter, JobStatus } from "../types.ts";
import { type Assignment, Workers } from "./worker_table.ts";

/** Options of a {@linkcode JobTable}. */
export interface TableContext extends KeysContext, PacksContext {
  /** Returns a monotonic time in ms. */
  readonly now: () => number;
  readonly warn: (message: string) => void;
}

/** The jobs of a queue. A short one has all in memory, so none of them is cold. */
export class JobTable {
  readonly entries = new Map<string, Entry>();
  /** Jobs whose rows a long queue has read, and that are in no order yet. */
  readonly loaded = new Map<string, Entry>();
  readonly packs: Packs;
  readonly keys: Keys;
  readonly groups: GroupLimits;
  readonly ready: ReadyQueue;
  readonly workers: Workers;
  readonly aborted: AbortedAttempts;
  readonly limits: Limits;
  /** The horizons of the finished jobs, which expire in the order of their numbers. */
  readonly horizons: Readonly<Record<Finished, Horizon>> = {
    done: new Horizon(),
    failed: new Horizon(),
    cancelled: new Horizon(),
  };
  /** The stored indexes of a queue that is long, or is becoming so. */
  indexes: Indexes | null;
  readonly #store: KeyStore;
  readonly #context: TableContext;
  /** The jobs that have not finished. */
  readonly #open = new JobList();
  readonly #lists: Readonly<Record<JobFilter, JobList>> = {
    waiting: this.#open,
    ready: this.#open,
    delayed: this.#open,
    running: this.#open,
    done: new JobList(),
    failed: new JobList(),
    cancelled: new JobList(),
  };
  readonly #counts: Record<JobStatus, number> = {
    ready: 0,
    delayed: 0,
    running: 0,
    done: 0,
    failed: 0,
    cancelled: 0,
  };
  /** Number of handled jobs in memory. */
  #handled = 0;
  #last = 0;
  /** The latest time of day since the last step back, in ms since 1970. */
  #time = 0;

  /** Continues with the rows in memory. With `indexes`, the jobs among them are only those that run. */
  constructor(
    store: KeyStore,
    rows: StoredRows<Entry>,
    indexes: Indexes | null,
    context: TableContext,
  ) {
    this.#store = store;
    this.#context = context;
    this.indexes = indexes;
    this.packs = new Packs(store, this, context);
    for (const row of rows.packs) this.packs.load(...row);
    this.keys = new Keys(store, {
      readKey: (name) => this.indexes?.readKey(name),
      hasUnreviewed: () => !!this.indexes?.totals.unreviewed,
      hasOutdatedTenants: () => this.#tenanted === OUTDATED,
      unblock: (entry) => this.ready.addTurn(entry),
    }, context);
    this.groups = new GroupLimits(
      store,
      (tenant) => this.ready.tenants?.release(tenant),
      context,
    );
    for (const name of rows.groupRates) this.groups.restoreRate(name);
    this.ready = new ReadyQueue(
      this.keys,
      this.groups,
      (entry) => this.indexes?.change(entry),
    );
    this.workers = new Workers(context.now, context.rules.lease);
    this.aborted = new AbortedAttempts(
      store,
      this.keys,
      this.groups,
      context,
    );
    this.limits = new Limits(store.cold, context);
    if (indexes) this.#restorePart(rows, indexes);
    if (this.#tenanted === COMPLETE) this.#share();
    if (!indexes) this.#restoreAll(rows);
    for (const name of rows.workers) {
      this.#restoreWorker(name, store.get<WorkerRow>(WORKER + name) ?? []);
    }
    this.workers.takeChanges();
    for (const name of rows.aborted) this.aborted.restore(name);
    // An owner of an earlier release has left these.
    for (const id of rows.replaced) {
      if (!this.workers.of(id)) store.delete(REPLACED + id);
    }
  }

  /** Number of jobs in each status, including cold ones. */
  get counts(): Readonly<Record<JobStatus, number>> {
    return this.#counts;
  }

  /** Number of failed jobs that their parents have handled, including cold ones as of the last step. */
  get handled(): number {
    return this.indexes && this.#store.cold?.isPartial
      ? this.indexes.handled
      : this.#handled;
  }

  /** Number of jobs that have not finished. */
  get open(): number {
    const { ready, delayed, running } = this.#counts;
    return ready + delayed + running;
  }

  /** Estimates the memory of the jobs in the orders, and of the keys, in bytes. */
  get weight(): number {
    const { waiting, done, failed, cancelled } = this.#lists;
    return waiting.size + done.size + failed.size + cancelled.size +
      JOB_WEIGHT * (this.entries.size + this.keys.all.size);
  }

  /** Sizes of all jobs, including cold ones as of the last step. */
  get bytes(): Readonly<JobBytes> {
    if (this.indexes && this.#store.cold?.isPartial) {
      return this.indexes.totals.bytes;
    }
    const { waiting, done, failed, cancelled } = this.#lists;
    return {
      open: waiting.size,
      done: done.size,
      failed: failed.size,
      cancelled: cancelled.size,
    };
  }

  /** Returns true if the limits allow the open and the failed jobs to grow by a number of jobs and bytes. */
  hasRoom(jobs: number, bytes: number): boolean {
    return this.limits.allowOpen(
      jobs > 0 ? this.open + this.#counts.failed + jobs : 0,
      bytes > 0 ? this.#open.size + this.#lists.failed.size + bytes : 0,
    );
  }

  /** `false` if the failed jobs alone have reached the size limit. They stay, so further errors must be short. */
  get hasRoomForErrors(): boolean {
    return this.limits.allowOpen(0, this.#lists.failed.size);
  }

  /** Says why the queue takes no further job, and what to do. */
  whyFull(): string {
    return this.limits.whyFull(this.open, this.#counts.failed);
  }

  /** Returns true if `perKey` and `perGroup` let a job start. */
  hasSlot(entry: Entry): boolean {
    const { key, isRetry } = entry;
    if (!this.groups.hasSlot(entry)) return false;
    return key === "" || this.keys.hasSlot(this.keys.get(key), isRetry);
  }

  /**
   * Returns the entry of a job.
   *
   * @throws {TypeError} If the queue is long, and has not read the rows of the job.
   */
  entry(id: string): Entry | undefined {
    const entry = this.entries.get(id);
    if (entry || !this.indexes) return entry;
    const loaded = this.loaded.get(id) ?? this.packs.entry(id);
    if (loaded) this.#admit(loaded);
    else this.#checkMissing(id);
    return loaded;
  }

  /** A job that this step has deleted was in a pack or in a row, so only one of the two may be known. */
  #checkMissing(id: string): void {
    const { cold } = this.#store;
    if (!cold?.isKnown(JOB + id)) cold?.checkKnown(packOf(id) ?? JOB + id);
  }

  /** Returns the row of a job. Its bytes are views of the stored ones. */
  get(id: string): JobRow | undefined {
    const entry = this.entry(id);
    if (entry?.row) return entry.row;
    const packed = entry?.pack?.jobs.get(id);
    if (packed) return rowOfPacked(packed);
    const bytes = entry && this.#store.bytesOf(JOB + id);
    return bytes ? decodeJob(this.#context.codec, bytes) : undefined;
  }

  /** Iterates over the jobs in memory that match a filter: see {@linkcode JobList.from}. */
  list(
    filter: JobFilter,
    after: number | null = null,
    isReversed = false,
  ): Generator<Entry> {
    return this.#lists[filter].from(
      after,
      isReversed,
      (entry) => hasFilter(entry, filter),
    );
  }

  /** The highest number that a job has got. */
  get lastNumber(): number {
    return this.#last;
  }

  /** Returns a number for a job that goes to the end of the queue. */
  nextNumber(): number {
    return ++this.#last;
  }

  /** Stores a job, and takes it from its worker. */
  set(id: string, job: JobRow): void {
    this.#unassign(id);
    this.overwrite(id, job.replaces ? { ...job, replaces: undefined } : job);
  }

  /** Stores a job that is new, or whose entry was read. If a worker has the id, the job waits until that attempt is over. */
  overwrite(id: string, job: JobRow, pack?: Pack): void {
    const entry = pack
      ? this.packs.insert(pack, id, job)
      : this.#write(id, job);
    this.#leave(id);
    const attempt = this.workers.of(id);
    if (attempt) this.#noteReplaced(entry, attempt);
    if (attempt) entry.status = "running";
    // Otherwise it would wait behind all cold jobs that are due, and later jobs of its key would overtake it.
    else if (entry.status === "delayed" && this.#isDue(entry)) {
      entry.status = "ready";
    }
    this.#enter(entry);
  }

  /** Stores the result of a running job in its pack. Returns false if the job needs a row for that. */
  finishPacked(
    entry: Entry,
    result: Result,
    attempt: Assignment,
    now: number,
  ): boolean {
    const { id } = entry;
    const pack = entry.pack && this.#packFor(id);
    const done = pack &&
      this.packs.finish(pack, result, attempt, this.#last + 1, now);
    if (!done) return false;
    this.#last++;
    this.#unassign(id);
    this.#leave(id);
    this.#enter(done);
    return true;
  }

  /** Brings the jobs of a run into their order. Its pack was read, and nothing was evicted since its index row was. */
  admitRun(run: IndexedRun): void {
    const entries = this.packs.entriesIn(run);
    for (const entry of entries) {
      if (!this.entries.has(entry.id)) this.#admit(entry);
    }
    if (entries.length === run.length) return;
    // The pack may have been dissolved meanwhile.
    for (const id of idsOf(run.half, run.halves)) {
      if (this.loaded.has(id)) this.entry(id);
    }
  }

  /** Stores a job in its own row, and returns its new entry. */
  #write(id: string, job: JobRow): Entry {
    const name = JOB + id;
    const row = atPlace(job);
    const pack = this.#packFor(id);
    this.#store.set(name, row);
    // Only now, as the store may refuse the row.
    if (pack) this.packs.remove(pack, id);
    return new Entry(id, row, this.#store.bytesOf(name)?.length ?? 0);
  }

  /** Deletes a job. */
  delete(id: string): void {
    const pack = this.#packFor(id);
    if (pack) this.packs.remove(pack, id);
    else this.#store.delete(JOB + id);
    this.#unassign(id);
    this.#leave(id);
    this.entries.delete(id);
  }

  /** Gives a waiting job to a worker. The attempt counts for `key` and `group`. */
  assign(
    entry: Entry,
    worker: string,
    started: number,
    key = entry.key,
    group = this.groups.of(entry),
  ): void {
    this.#setStatus(entry, "running");
    this.ready.remove(entry);
    this.ready.tenants?.served(entry.tenant ?? "");
    this.workers.add(worker, entry.id, key, group, started);
    this.groups.countRunning(group, 1);
    if (key !== "") this.keys.countRunning(key, 1);
    if (entry.place !== "blocked") return;
    // The row of its key no longer counts it.
    entry.place = "ready";
    this.indexes?.change(entry);
  }

  /** Makes the delayed jobs ready that are due at a time, and reviews the keys and groups whose time has come. */
  advance(now: number): void {
    const { ready, keys } = this;
    if (now > this.#time) this.#time = now;
    else if (now < this.#time - CLOCK_STEP) this.#stepBack(now);
    for (let due = ready.takeDue(now); due; due = ready.takeDue(now)) {
      this.#setStatus(due, "ready");
      ready.add(due);
    }
    keys.advance(now);
    this.groups.advance(now);
    this.limits.limitRates(keys);
    this.limits.limitGroupRates(this.groups);
  }

  /** Returns the finished job that expires next; `undefined` if there is none, or if a cold one may come first. */
  oldest(status: Finished): Entry | undefined {
    const { first } = this.#lists[status];
    return first && this.horizons[status].covers(0, first.number)
      ? first
      : undefined;
  }

  /**
   * Deletes the jobs that finished before a time, and the oldest done and cancelled ones above the limits. Returns the time at
   * which the next one finished, or `Infinity` if none is known. `graceOf` returns how much longer an expired
   * job stays, in ms.
   */
  expire(
    status: Finished,
    before: number,
    graceOf?: (job: Entry) => number,
  ): number {
    const list = this.#lists[status];
    for (let job = this.oldest(status); job; job = this.oldest(status)) {
      const grace = graceOf?.(job);
      const ended = grace ? before + grace : job.ended;
      const isKept = ended > before &&
        (status === "failed" ||
          this.limits.allowFinished(
            status,
            this.#counts[status],
            list.size,
            this.weight,
          ));
      if (isKept) return ended;
      this.delete(job.id);
    }
    return Infinity;
  }

  /** Returns the horizon of the order that holds a job, unless the job runs. */
  horizonOf(entry: Entry): Horizon {
    const { place } = entry;
    return place === "ready" || place === "blocked" || place === "delayed"
      ? this.ready.orderOf(entry).horizon
      : this.horizons[place];
  }

  /** Drops a job from memory. It does not run, and its indexes are up to date. */
  evict(entry: Entry): void {
    if (isWaiting(entry)) this.ready.orderOf(entry).evict(entry);
    else this.horizonOf(entry).evict(0, entry.number);
    this.#unlist(entry, true);
    entry.status = "gone";
    this.entries.delete(entry.id);
  }

  /** Ends a step: stores which jobs the workers have, and brings the indexes up to date. */
  flush(): void {
    for (const [worker, row] of this.workers.takeChanges()) {
      if (row.length > 0) this.#store.set(WORKER + worker, row);
      else this.#store.delete(WORKER + worker);
    }
    const { indexes, keys } = this;
    this.packs.flush();
    keys.flush(indexes && ((key) => indexes.saveKey(key)));
    indexes?.flush({
      last: this.#last,
      lastWake: keys.lastWake,
      time: this.#time,
    });
    const { waiting, done, failed, cancelled } = this.#lists;
    for (const list of [waiting, done, failed, cancelled]) list.compact();
  }

  /** Adds the open jobs up to a number to the index of tenants. Those that it lacks must be in memory. */
  addTenants(through: number): void {
    this.flush();
    for (const entry of this.#open.from(this.#tenanted, false, () => true)) {
      if (entry.number > through) break;
      entry.tenant = this.keys.tenantOf(entry, false);
      this.indexes?.addTenant(entry);
    }
    this.indexes?.setTenanted(through);
    if (through === COMPLETE) this.#share();
  }

  /** The number up to which open jobs have tenants. */
  get #tenanted(): number {
    return this.indexes?.totals.tenanted ??
      (this.#context.rules.fair ? COMPLETE : 0);
  }

  #share(): void {
    const { cold } = this.#store;
    const { page } = this.#context.sizes;
    this.ready.share(new Tenants(() => cold?.isPartial ? page : Infinity));
  }

  #restoreAll({ jobs: single, rates }: StoredRows<Entry>): void {
    const jobs = single.concat(this.packs.entries());
    jobs.sort((a, b) => a.number - b.number);
    this.#last = jobs.at(-1)?.number ?? 0;
    const isDamaged = (one: Entry): boolean =>
      one.number === 0 && one.place === "failed";
    for (const entry of jobs) if (!isDamaged(entry)) this.#enter(entry);
    for (const { id } of jobs.filter(isDamaged)) {
      const job = this.#store.get<JobRow>(JOB + id);
      if (job) this.overwrite(id, { ...job, number: this.nextNumber() });
    }
    for (const name of rates) this.keys.restoreRate(name);
  }

  #restorePart({ jobs }: StoredRows<Entry>, { totals }: Indexes): void {
    const { ready, keys } = this;
    this.#last = totals.last;
    this.#time = totals.time;
    keys.lastWake = totals.lastWake;
    keys.wakes.horizon.cold = totals.wakes;
    ready.turns.horizon.cold = totals.ready;
    this.#counts.ready = totals.ready + totals.blocked;
    this.#counts.delayed = ready.delays.horizon.cold = totals.delayed;
    for (const status of ["done", "failed", "cancelled"] as const) {
      this.#counts[status] = this.horizons[status].cold = totals[status];
    }
    for (const entry of jobs) this.loaded.set(entry.id, entry);
  }

  #restoreWorker(worker: string, row: WorkerRow): void {
    for (const [at, id] of row.entries()) {
      const entry = typeof id === "string" ? this.entry(id) : undefined;
      if (!entry || !isWaiting(entry)) continue;
      const next = row[at + 1];
      const started = typeof next === "number" ? next : 0;
      const [, key, group] = this.#replaced(entry.id, started) ?? [];
      this.assign(entry, worker, started, key, group);
      if (key) this.keys.stray(key);
    }
    if (typeof row[0] === "number") this.workers.restoreLease(worker, row[0]);
  }

  /** Returns the row of an attempt whose job was replaced. Deletes the row of an earlier attempt. */
  #replaced(id: string, started: number): ReplacedRow | undefined {
    const row = this.#store.get<ReplacedRow>(REPLACED + id);
    if (row?.[0] === started) return row;
    this.#store.delete(REPLACED + id);
  }

  /** Stores the key and the group of an attempt if its job was replaced by one with others. */
  #noteReplaced(entry: Entry, attempt: Assignment): void {
    const { started, key, group } = attempt;
    const name = REPLACED + entry.id;
    if (!this.#differs(entry, attempt)) return void this.#store.delete(name);
    this.#store.set(name, [started, key, group] satisfies ReplacedRow);
    if (key !== "") this.keys.stray(key);
  }

  #differs(entry: Entry | undefined, { key, group }: Assignment): boolean {
    return key !== entry?.key || group !== this.groups.of(entry);
  }

  /** Reviews all keys and groups, as their wakes are now too late. */
  #stepBack(now: number): void {
    this.#time = now;
    this.keys.touchAll();
    this.groups.reviewAll(now);
    this.indexes?.reviewAfter(KEY);
  }

  /** Returns the pack of a job that is about to change. A running backup follows only the rows of single jobs. */
  #packFor(id: string): Pack | undefined {
    const entry = this.entries.get(id);
    if (entry?.pack && this.#store.cold?.isWatched) {
      this.packs.dissolve(entry.pack);
    }
    return entry?.pack;
  }

  #isDue({ due }: Entry): boolean {
    return due <= this.#context.wallClock();
  }

  #unassign(id: string): void {
    const attempt = this.workers.delete(id);
    if (!attempt) return;
    const { key, group } = attempt;
    this.groups.countRunning(group, -1);
    if (key !== "") this.keys.countRunning(key, -1);
    if (this.#differs(this.entries.get(id), attempt)) {
      this.#store.delete(REPLACED + id);
    }
  }

  /** Adds a job that is new, or has changed. */
  #enter(entry: Entry): void {
    if (entry.status === "gone") return;
    this.#counts[entry.status]++;
    this.#list(entry, false);
    if (isWaiting(entry)) this.ready.add(entry);
    this.indexes?.change(entry);
  }

  /** Adds a job that was cold. */
  #admit(entry: Entry): void {
    this.#list(entry, true);
    this.loaded.delete(entry.id);
    entry.indexedSize = entry.size;
    if (isWaiting(entry)) this.ready.orderOf(entry).admit(entry);
    else this.horizonOf(entry).cold--;
  }

  #leave(id: string): void {
    const entry = this.entries.get(id);
    if (!entry) return;
    if (isWaiting(entry)) this.ready.remove(entry);
    this.#unlist(entry, false);
    this.#setStatus(entry, "gone");
    this.indexes?.change(entry);
  }

  #list(entry: Entry, isCold: boolean): void {
    const { id, key, status } = entry;
    if (key !== "" && isOpen(entry)) this.keys.count(entry, 1, isCold);
    if (isOpen(entry) && entry.number <= this.#tenanted) {
      entry.tenant = this.keys.tenantOf(entry, isCold);
      this.limits.checkTenant(entry, this.groups.of(entry));
    }
    this.entries.set(id, entry);
    if (entry.isHandled) this.#handled++;
    if (status !== "gone") this.#lists[status].add(entry);
  }

  #unlist(entry: Entry, isCold: boolean): void {
    const { key, status } = entry;
    if (key !== "" && isOpen(entry)) this.keys.count(entry, -1, isCold);
    if (entry.isHandled) this.#handled--;
    if (status !== "gone") this.#lists[status].remove(entry);
  }

  #setStatus(entry: Entry, status: Entry["status"]): void {
    if (entry.status !== "gone") this.#counts[entry.status]--;
    if (status !== "gone") this.#counts[status]++;
    entry.status = status;
  }
}

/** Returns true if a filter selects a job. */
export function hasFilter(entry: Entry, filter: JobFilter): boolean {
  return filter === "waiting" ? isWaiting(entry) : entry.status === filter;
}
