/**
 * Jobs that run once for each due time. Before the work, a node stores a record of the job, so that
 * there is room for its end. See `job_record.ts` for what a record holds.
 */
import { dateOf } from "../common/temporal.ts";
import type { Clock } from "@devts/routing";
import type { ClusterTime } from "./cluster_time.ts";
import type { BackgroundWork } from "../behaviours/background_work.ts";
import type { Scope } from "../behaviours/scope.ts";
import { MAX_DRIFT } from "../state/hlc.ts";
import { CoordinationError } from "./errors.ts";
import { forEachOf } from "./for_each_of.ts";
import { BEGUN, isTime, recordOf, renewed, timeOf } from "./job_record.ts";
import { PREFIX } from "./keys.ts";
import {
  isTemporary,
  type Lease,
  type Lock,
  type Locks,
  nullIfTemporary,
} from "./locks.ts";
import type { Registers } from "./registers.ts";
import type { OnceOptions } from "./types.ts";
import type { Values } from "./values.ts";
import { WorkLease } from "./work_lease.ts";

const DAY = 86_400_000;
/** Time after which the name of a past run is deleted, in ms. */
const KEPT = 30 * DAY;
/** Maximum time by which a run may be in the future, in ms. */
const MAX_AHEAD = 7 * DAY;
/** Time for which a node tries to store the end of a run, in ms. */
const MAX_STORING = 60_000;
/** Interval between two attempts, in ms. */
const STORING_INTERVAL = 500;

/** The parts of a coordination that its jobs use. */
export interface JobsContext {
  readonly registers: Registers;
  readonly clock: Clock;
  readonly locks: Locks;
  /** The records, by the name of the job. */
  readonly records: Values;
  readonly time: ClusterTime;
  readonly background: BackgroundWork;
  readonly scope: Pick<Scope, "signal" | "draining">;
  closedError(): CoordinationError;
}

/** A job that is not running, with its record. */
interface PastJob {
  readonly name: string;
  readonly record: number;
  readonly version: number;
}

/** Runs jobs, and deletes the records of those that nobody needs. */
export class Jobs {
  readonly #context: JobsContext;

  constructor(context: JobsContext) {
    this.#context = context;
  }

  /** Runs a job as {@linkcode Coordination.once} does. */
  async once(
    name: string,
    work: (lease: Lease) => unknown,
    { due = 0, signal }: OnceOptions,
  ): Promise<boolean> {
    const run = Number(dateOf(due));
    if (Number.isNaN(run)) {
      throw new TypeError(`Cannot run "${name}": its due time is no number`);
    }
    if (isTime(run)) await this.#checkTime(name, run);
    const { locks, background, scope } = this.#context;
    const key = PREFIX.running + name;
    // A handler that a draining node finishes may still run a job.
    const stop = scope.draining.aborted ? scope.signal : scope.draining;
    for (;;) {
      signal?.throwIfAborted();
      if (stop.aborted) throw this.#context.closedError();
      const since = locks.hints(key);
      const done = await this.#isDone(name, run).catch(nullIfTemporary);
      if (done) return false;
      const lock = done === null
        ? null
        : await locks.attempt(key).catch(nullIfTemporary);
      if (lock === null) {
        await locks.changed(key, since, signal);
        continue;
      }
      const ran = this.#run(name, run, lock, work, [stop, signal]);
      if (await background.hold(ran)) return true;
    }
  }

  /**
   * Does the work of a run, and releases the lock. Resolves to false if the run was done before, or
   * was stopped halfway: then another node starts it again.
   */
  async #run(
    name: string,
    run: number,
    lock: Lock,
    work: (lease: Lease) => unknown,
    [stop, signal]: readonly [AbortSignal, AbortSignal | undefined],
  ): Promise<boolean> {
    const lease = new WorkLease(lock, [stop, signal]);
    try {
      const begun = await this.#begin(name, run);
      if (begun === null) return false;
      const [result] = await Promise.allSettled([
        (async () => await work(lease))(),
      ]);
      const hasFailed = result.status === "rejected";
      const hasEnded = !lock.isHeld || stop.aborted;
      const isStopped = hasEnded && (hasFailed || lease.hasNoticed) ||
        hasFailed && signal?.aborted;
      if (isStopped) return false;
      // Its record still says that it is not done.
      if (hasFailed) throw result.reason;
      await this.#end(name, run, begun, lock);
      return true;
    } finally {
      lease.end();
      await lock.release();
    }
  }

  /**
   * Checks the due time of a run. If the clock of a node is ahead, the run of a later day would end
   * the job for all nodes until then.
   */
  async #checkTime(name: string, run: number): Promise<void> {
    const { time } = this.#context;
    await time.compare();
    const ahead = run - time.now();
    if (ahead <= (time.isWrong ? MAX_DRIFT : MAX_AHEAD)) return;
    const hours = Math.round(ahead / 3_600_000);
    throw new CoordinationError(
      "clock",
      `Cannot run "${name}" for ${
        new Date(run).toISOString()
      }: this is ${hours} h ahead of the time in the cluster. ${
        time.isWrong
          ? "Set the clock of this node right"
          : "Pass the planned time of a run that is due"
      }`,
    );
  }

  /** Deletes the names of runs after 30 days. */
  async clean(): Promise<void> {
    const { time } = this.#context;
    await time.compare();
    // A node whose clock may be wrong could delete the names of today.
    if (!time.isAgreed) return;
    const now = time.now();
    await forEachOf(await this.#past(), async (job) => {
      const { name, record, version } = job;
      const at = record === BEGUN ? 0 : timeOf(record);
      if (at === null || now - at < KEPT) return;
      // Released nodes store no time. From now on, there is one.
      const next = at === 0 && record !== BEGUN
        ? recordOf(record, now)
        : undefined;
      await this.#context.records.set(name, next, { since: version })
        .catch(nullIfChanged);
    });
  }

  /** Returns the records of all jobs that are not running. */
  async #past(): Promise<PastJob[]> {
    const { registers, records } = this.#context;
    const keys = await registers.keys?.(PREFIX.job) ?? [];
    const jobs: PastJob[] = [];
    await forEachOf(keys, async (key) => {
      const name = key.slice(PREFIX.job.length);
      const { value, version } = await records.get<unknown>(name);
      // Earlier releases have also stored errors. They go like the records of unfinished jobs.
      const record = typeof value === "number" ? value : BEGUN;
      if (value !== undefined) jobs.push({ name, record, version });
    });
    // A job that has begun since has another version.
    const running = new Set(await registers.keys?.(PREFIX.running));
    return jobs.filter(({ name }) => !running.has(PREFIX.running + name));
  }

  /**
   * Returns true if a record says that a run or a later one is done. One that is far in the future is
   * from a clock that was wrong.
   */
  #says(record: number | undefined, run: number): record is number {
    if (record === undefined || record === BEGUN || record < run) return false;
    return !isTime(record) || !isTime(run) ||
      record - this.#context.time.now() <= MAX_AHEAD;
  }

  /** Resolves to true if a run or a later one is done. */
  async #isDone(name: string, run: number): Promise<boolean> {
    const { records, time } = this.#context;
    const { value, version } = await records.get<number>(name);
    if (!this.#says(value, run)) return false;
    const now = time.now();
    const next = renewed(value, now);
    if (next !== value && Math.abs(now - (timeOf(value) ?? now)) > DAY) {
      // The name of a job that nodes still ask for is kept.
      await records.set(name, next, { since: version }).catch(nullIfChanged);
    }
    return true;
  }

  /**
   * Stores that a run begins. Resolves to the version of the record, or to `null` if the run is
   * done, or nobody can say whether the record was stored.
   */
  async #begin(name: string, run: number): Promise<number | null> {
    const { records, time } = this.#context;
    try {
      // The job may have ended between the first look and the lock.
      const { value, version } = await records.get<number>(name);
      if (this.#says(value, run)) return null;
      const record = value === undefined ? BEGUN : renewed(value, time.now());
      return await records.set(name, record, { since: version });
    } catch (error) {
      return nullIfChanged(error);
    }
  }

  /**
   * Stores that a run is done, also after its lock was lost, unless another node has begun the run
   * since.
   *
   * @param begun The version of the record since the run began.
   */
  async #end(
    name: string,
    run: number,
    begun: number,
    lock: Lease,
  ): Promise<void> {
    const { records, time, clock } = this.#context;
    const end = clock.now() + MAX_STORING;
    for (let since = begun;;) {
      try {
        await records.set(name, recordOf(run, time.now()), { since });
        return;
      } catch (cause) {
        const isFinal = !isTemporary(cause, "changed");
        // An earlier attempt may have been made although its result was lost.
        const now = isFinal ? null : await records.get<number>(name)
          .catch(nullIfTemporary);
        if (now && this.#says(now.value, run)) return;
        const isTaken = now !== null && now.version !== since && !lock.isHeld;
        if (isFinal || isTaken || clock.now() > end) {
          throw new CoordinationError(
            "lost",
            `"${name}" has run, but that could not be stored: it may run again`,
            { cause },
          );
        }
        if (now) since = now.version;
      }
      await new Promise<void>((resolve) =>
        void clock.after(STORING_INTERVAL, resolve)
      );
    }
  }
}

function nullIfChanged(error: unknown): null {
  if (isTemporary(error, "changed")) return null;
  throw error;
}
