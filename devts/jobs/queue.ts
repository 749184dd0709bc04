/**
 * The object that owns a queue. All nodes add jobs to it, and workers on any node take them. Its methods
 * follow the life of a job:
 *
 * ```text
 * add ─▶ waiting ─exchange─▶ running ─▶ done or failed ─▶ deleted
 *           ▲                   │             │
 *           ├── error, or lost ─┘             │
 *           └── retry ────────────────────────┘
 * ```
 *
 * Methods return at once, so each is one step. A job is one row, which is written when it is added and
 * when a run ends.
 */
import { KeyedObject, type ObjectClass } from "@devts/node/objects";
import type { EndedProcesses } from "./ended_processes.ts";
import type {
  End,
  FoundJob,
  Held,
  JobRow,
  JobState,
  QueueEvent,
  QueueRules,
  Task,
} from "./rows.ts";
import { type Schedule, Schedules } from "./schedule.ts";
import { JobTable } from "./table.ts";
import { MAX_INTERVAL } from "./workers.ts";

/** Key of the object that owns all jobs of a queue. */
export const QUEUE_KEY = "queue";
/** Number of workers that may be lost with a job before it counts as failed. */
const MAX_LOSSES = 10;
/** Maximum pause before another run, in ms. */
const MAX_BACKOFF = 3_600_000;

/** Parts of the node that owns a queue. */
export interface QueueContext {
  readonly rules: QueueRules;
  /** Maximum length of the data of the jobs that a worker gets at once, in bytes. */
  readonly maxLength: number;
  /** Returns the time of day, in ms since 1970. */
  readonly wallClock: () => number;
  /** Returns a time in ms that goes on when the time of day is set. */
  readonly now: () => number;
  readonly endedProcesses: EndedProcesses;
}

/** Returns the class of a queue, for the objects of a node. */
export function queueClass(context: QueueContext): ObjectClass<Queue> {
  return class Jobs extends Queue {
    constructor() {
      super(context);
    }
  };
}

/** A queue. */
export class Queue extends KeyedObject<QueueEvent> {
  readonly #context: QueueContext;
  readonly #rules: QueueRules;
  readonly #jobs: JobTable;
  readonly #schedules: Schedules;
  /** Workers that have room for jobs. */
  readonly #idle = new Set<string>();
  /** Jobs whose end somebody waits for. */
  readonly #awaited = new Set<string>();
  /** Number of jobs that have ended since this object was loaded. */
  #ended = 0;
  /** Last reports of the handlers of running jobs. */
  readonly #progress = new Map<string, Uint8Array>();

  constructor(context: QueueContext) {
    super();
    const { rules, now, endedProcesses } = context;
    this.#context = context;
    this.#rules = rules;
    this.#jobs = new JobTable(this.store, rules, now);
    this.#schedules = new Schedules(this.store);
    const { workers } = this.#jobs;
    this.#lose(workers.endedWith((run) => endedProcesses.has(run)));
    endedProcesses.watch((ended) => {
      this.#lose(workers.endedWith((run) => run === ended));
      this.#settle();
    }, this.signal);
    // No row says which workers have room, so each one has to ask.
    this.emit({ kind: "wake", id: "" });
  }

  /** Adds a job, unless there is one with this id. Returns false if the queue is full. */
  add(
    id: string,
    data: Uint8Array,
    { priority, key, delay }: Pick<JobRow, "priority" | "key"> & {
      readonly delay: number;
    },
  ): boolean {
    if (this.#jobs.get(id)) return true;
    if (!this.#jobs.hasRoomFor(data.length)) return false;
    const added = this.#context.wallClock();
    this.#jobs.set(id, {
      state: "waiting",
      number: this.#jobs.nextNumber(),
      priority,
      key,
      due: delay > 0 ? added + delay : 0,
      added,
      ended: 0,
      data,
      attempts: 0,
      losses: 0,
      result: null,
      error: "",
    });
    this.#settle();
    return true;
  }

  /** Ends runs of a worker, and gives it up to `count` other jobs. */
  exchange(worker: string, ends: readonly End[], count: number): Task[] {
    this.#lose(this.#jobs.workers.hear(worker));
    for (const end of ends) this.#end(worker, end);
    const tasks: Task[] = [];
    let left = this.#context.maxLength;
    while (tasks.length < count && this.#jobs.isOpen) {
      const task = this.#jobs.begin(worker, left);
      if (task === null) break;
      left -= task.data.length;
      tasks.push(task);
    }
    if (tasks.length < count) this.#idle.add(worker);
    else this.#idle.delete(worker);
    this.#settle();
    return tasks;
  }

  /**
   * Ends a run. The first handler that returns ends the job, also if the worker was silent and another one
   * has the job by now. An error only counts if no other one has it.
   */
  #end(worker: string, end: End): void {
    const job = this.#jobs.get(end.id);
    if (!job || job.ended > 0 || job.added !== end.added) return;
    const attempts = job.attempts + 1;
    const owner = this.#jobs.workers.of(end.id) ?? worker;
    const hasReturned = "result" in end || end.hasReturned;
    // The worker repeats an error if it got no answer.
    if (!hasReturned && (owner !== worker || end.attempt !== attempts)) return;
    if (owner !== worker) this.emit({ kind: "cancel", id: end.id });
    if ("result" in end) {
      const { result } = end;
      this.#finish(end.id, { ...job, attempts, result, data: null }, "done");
    } else if (attempts < this.#rules.attempts && !hasReturned) {
      const pause = this.#rules.backoff * 2 ** job.attempts;
      const due = this.#context.wallClock() + Math.min(pause, MAX_BACKOFF);
      this.#jobs.set(end.id, { ...job, attempts, due, error: end.error });
    } else {
      this.#finish(end.id, { ...job, attempts, error: end.error }, "failed");
    }
  }

  #finish(id: string, job: JobRow, state: "done" | "failed"): void {
    this.#ended++;
    const ended = this.#context.wallClock();
    const number = this.#jobs.nextNumber();
    this.#jobs.set(id, { ...job, state, ended, number });
    this.#progress.delete(id);
    if (this.#awaited.delete(id)) this.emit({ kind: "ended", id });
  }

  /**
   * Lets a worker keep the jobs that it names. Its other ones wait again: it has never got them. Returns
   * those that others have, or that have ended: it must stop them.
   */
  renew(worker: string, held: readonly Held[]): string[] {
    const { workers } = this.#jobs;
    this.#lose(workers.hear(worker));
    const named = new Set(held.map(([id]) => id));
    for (const id of workers.jobsOf(worker)) {
      if (!named.has(id)) this.#release(id, 0);
    }
    const taken: string[] = [];
    for (const [id, progress, added] of held) {
      if (!this.#jobs.keep(worker, id, added)) taken.push(id);
      else if (progress !== null) this.#progress.set(id, progress);
    }
    this.#settle();
    return taken;
  }

  /** Takes the jobs from a worker that ends. */
  leave(worker: string): void {
    this.#idle.delete(worker);
    for (const id of this.#jobs.workers.jobsOf(worker)) this.#release(id, 0);
    this.#settle();
  }

  #lose(workers: readonly string[]): void {
    for (const worker of workers) {
      this.#idle.delete(worker);
      for (const id of this.#jobs.workers.jobsOf(worker)) this.#release(id, 1);
    }
  }

  /** Lets a job wait for another worker. Its run does not count as an attempt. */
  #release(id: string, loss: number): void {
    const job = this.#jobs.get(id);
    if (!job) return;
    const losses = job.losses + loss;
    const error =
      `${losses} workers were lost while they did it: it ends them, or computes without \`await\` for longer than the \`lease\`, which you can raise`;
    if (losses < MAX_LOSSES) this.#jobs.set(id, { ...job, losses });
    else this.#finish(id, { ...job, losses, error }, "failed");
  }

  /** Ends a job that has not ended. Returns false if there is none. */
  cancel(id: string): boolean {
    const job = this.#jobs.get(id);
    if (!job || job.ended > 0) return false;
    if (this.#jobs.workers.of(id)) this.emit({ kind: "cancel", id });
    this.#finish(id, { ...job, error: "It was cancelled" }, "failed");
    this.#settle();
    return true;
  }

  /** Starts a failed job again. Returns false if there is none. */
  retry(id: string): boolean {
    const job = this.#jobs.get(id);
    if (job?.state !== "failed") return false;
    const number = this.#jobs.nextNumber();
    const fresh = { due: 0, attempts: 0, losses: 0, ended: 0, number };
    this.#jobs.set(id, { ...job, ...fresh, state: "waiting" });
    this.#settle();
    return true;
  }

  /** Returns a job. With `isAwaited`, an event announces its end. */
  find(id: string, isAwaited: boolean): FoundJob | null {
    const job = this.#jobs.get(id);
    if (!job) return null;
    if (isAwaited && job.ended === 0) this.#awaited.add(id);
    const state = this.#jobs.stateOf(id, job);
    return { id, job, state, progress: this.#progress.get(id) ?? null };
  }

  /** Returns the ids of the next jobs in a state after a number, with their own numbers. */
  list(
    state: JobState,
    after: number,
    count: number,
  ): [id: string, number: number][] {
    return this.#jobs.list(state, after, count);
  }

  /** Returns the number of jobs that have ended since the queue was loaded. Old ones count, too. */
  ended(): number {
    return this.#ended;
  }

  /** Returns the number of jobs in each state. */
  counts(): Record<JobState, number> {
    const count = (state: JobState): number => this.#jobs.count(state);
    return {
      waiting: count("waiting"),
      running: count("running"),
      done: count("done"),
      failed: count("failed"),
    };
  }

  /** Sets a schedule, or deletes it with `null`. Returns false if there are too many. */
  schedule(name: string, schedule: Schedule | null): boolean {
    const now = this.#context.wallClock();
    const isSet = this.#schedules.set(name, schedule, now);
    this.#settle();
    return isSet;
  }

  override onAlarm(): void {
    this.setAlarm(null);
    this.#lose(this.#jobs.workers.silent());
    const now = this.#context.wallClock();
    for (const { id, data } of this.#schedules.take(now)) {
      this.add(id, data, { priority: 0, key: "", delay: 0 });
    }
    this.#settle();
  }

  override onWatch(): null {
    return null;
  }

  /** Ends each step: deletes old jobs, wakes workers, and sets the next alarm. */
  #settle(): void {
    const { keep, keepFailed } = this.#rules;
    const { line, workers } = this.#jobs;
    const now = this.#context.wallClock();
    const done = this.#jobs.forget("done", now - keep);
    const failed = this.#jobs.forget("failed", now - keepFailed);
    this.#jobs.storeWorkers();
    line.advance(now);
    const { isOpen } = this.#jobs;
    let wakes = isOpen ? line.length : 0;
    for (const id of this.#idle) {
      if (wakes-- <= 0) break;
      this.#idle.delete(id);
      this.emit({ kind: "wake", id });
    }
    const next = Math.min(
      ...[line.nextDue, this.#schedules.next, now + workers.patience],
      // One percent later, so that one change deletes several.
      ...[done + 1.01 * keep, failed + 1.01 * keepFailed],
      // A worker that was woken may hang.
      isOpen && line.length > 0 && this.#idle.size > 0
        ? now + MAX_INTERVAL
        : Infinity,
    );
    // An early alarm only calls this again, so it stays.
    const isLater = this.alarm !== null && this.alarm <= next;
    if (next < Infinity && !isLater) this.setAlarm(next);
  }
}
