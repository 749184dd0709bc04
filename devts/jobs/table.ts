/** The stored jobs of a queue, with indexes in memory: by state, by turn and by worker. */
import type { Store } from "@devts/node/objects";
import { Line } from "./line.ts";
import type { JobRow, JobState, QueueRules, Task } from "./rows.ts";
import { Workers } from "./workers.ts";

/** Beginnings of the names of rows: a job, and the ids of the jobs of a worker. */
const JOB = "job/";
const WORKER = "worker/";

/** The jobs of a queue. */
export class JobTable {
  readonly line: Line;
  readonly workers: Workers;
  readonly #store: Store;
  readonly #rules: QueueRules;
  /** The numbers of all jobs by state. Those that have ended are in the order of their ends. */
  readonly #numbers: Readonly<Record<JobState, Map<string, number>>> = {
    waiting: new Map(),
    running: new Map(),
    done: new Map(),
    failed: new Map(),
  };
  /** Length of each job, in bytes. To read it from the row would copy the data. */
  readonly #lengths = new Map<string, number>();
  /** Sum of these lengths by state. Running jobs count as waiting, as in their rows. */
  readonly #totals = { waiting: 0, done: 0, failed: 0 };
  #last = 0;

  /** Reads the stored jobs. `now` returns a time in ms. */
  constructor(store: Store, rules: QueueRules, now: () => number) {
    this.#store = store;
    this.#rules = rules;
    this.line = new Line(rules.perKey, this.#numbers.waiting);
    this.workers = new Workers(now, rules.lease);
    const jobs = store.entries<JobRow>(JOB)
      .sort(([, a], [, b]) => a.number - b.number);
    this.#last = jobs.at(-1)?.[1].number ?? 0;
    const workerOf = new Map(
      store.entries<readonly string[]>(WORKER).flatMap(([row, ids]) =>
        ids.map((id) => [id, row.slice(WORKER.length)])
      ),
    );
    for (const [row, job] of jobs) {
      const id = row.slice(JOB.length);
      const worker = workerOf.get(id);
      this.#addLength(id, job);
      if (worker === undefined) this.#enter(id, job);
      else this.#run(id, job, worker);
    }
    this.workers.takeChanges();
  }

  /** Returns true if the limits allow another job with data of this length, in bytes. */
  hasRoomFor(length: number): boolean {
    const { maxJobs, maxBytes } = this.#rules;
    return this.count("waiting") + this.count("running") < maxJobs &&
      this.#totals.waiting + length <= maxBytes;
  }

  /** Returns true if another job may run. */
  get isOpen(): boolean {
    return this.count("running") < this.#rules.concurrency;
  }

  get(id: string): JobRow | undefined {
    return this.#store.get<JobRow>(JOB + id);
  }

  /** Returns the state of a job that exists. */
  stateOf(id: string, job: JobRow): JobState {
    return this.#numbers.running.has(id) ? "running" : job.state;
  }

  /** Returns the number of jobs in a state. */
  count(state: JobState): number {
    return this.#numbers[state].size;
  }

  /** Returns the next jobs in a state after a number. */
  list(
    state: JobState,
    after: number,
    count: number,
  ): [id: string, number: number][] {
    return [...this.#numbers[state]].filter(([, number]) => number > after)
      .sort(([, a], [, b]) => a - b).slice(0, count);
  }

  /** Returns a number for a new job, or for one that enters another state. */
  nextNumber(): number {
    return ++this.#last;
  }

  /** Stores a job that does not run, or no longer. */
  set(id: string, job: JobRow): void {
    this.#store.set(JOB + id, job);
    this.#removeLength(id);
    this.#addLength(id, job);
    for (const numbers of Object.values(this.#numbers)) numbers.delete(id);
    if (this.workers.delete(id)) this.line.end(job.key);
    this.#enter(id, job);
  }

  /** Gives the next job to a worker. Returns `null` if none may begin, or its data is too long. */
  begin(worker: string, maxLength: number): Task | null {
    const place = this.line.next();
    if (place === null) return null;
    const { id, due } = place;
    const job = this.get(id);
    if (!job?.data) return null;
    // If a worker has kept a job, the line still has the place of its last run.
    if (job.due !== due) {
      this.line.unhold(job.key); // another job may have waited for this place
      return this.begin(worker, maxLength);
    }
    if (job.data.length > maxLength) {
      this.line.add(id, job);
      return null;
    }
    this.#run(id, job, worker);
    const { key, attempts, data, added, losses } = job;
    const isRepeated = losses > 0;
    return { id, key, attempt: attempts + 1, data, added, isRepeated };
  }

  /**
   * Lets a worker go on with a job, also if it was taken from it, nobody has begun it again, and the limits
   * allow it. Returns false if the worker must stop.
   */
  keep(worker: string, id: string, added?: number): boolean {
    if (this.workers.of(id) === worker) return true;
    const job = this.#numbers.waiting.has(id) ? this.get(id) : undefined;
    if (!job || job.added !== added) return false;
    if (!this.isOpen || !this.line.admits(job.key)) return false;
    this.#run(id, job, worker);
    return true;
  }

  /**
   * Deletes jobs that have ended before a time, and the oldest ones above the limits. Returns the time at
   * which the next one ended, or `Infinity`.
   */
  forget(state: "done" | "failed", before: number): number {
    const { maxJobs, maxBytes } = this.#rules;
    const numbers = this.#numbers[state];
    for (const id of numbers.keys()) {
      const job = this.get(id);
      const isFull = numbers.size > maxJobs || this.#totals[state] > maxBytes;
      if (job && job.ended > before && !isFull) return job.ended;
      this.#removeLength(id);
      numbers.delete(id);
      this.#store.delete(JOB + id);
    }
    return Infinity;
  }

  /** Stores which jobs the workers have. */
  storeWorkers(): void {
    for (const [worker, ids] of this.workers.takeChanges()) {
      if (ids.length > 0) this.#store.set(WORKER + worker, ids);
      else this.#store.delete(WORKER + worker);
    }
  }

  #addLength(id: string, job: JobRow): void {
    const length = lengthOf(job);
    this.#lengths.set(id, length);
    this.#totals[job.state] += length;
  }

  /** Call it while `#numbers` still has the job in its former state. */
  #removeLength(id: string): void {
    const { done, failed } = this.#numbers;
    const state = done.has(id) ? "done" : failed.has(id) ? "failed" : "waiting";
    this.#totals[state] -= this.#lengths.get(id) ?? 0;
    this.#lengths.delete(id);
  }

  #enter(id: string, job: JobRow): void {
    this.#numbers[job.state].set(id, job.number);
    if (job.state === "waiting") this.line.add(id, job);
  }

  #run(id: string, job: JobRow, worker: string): void {
    this.#numbers.waiting.delete(id);
    this.#numbers.running.set(id, job.number);
    this.line.begin(job.key);
    this.workers.add(worker, id);
  }
}

/** Returns the length of a job, in bytes. Until the job has ended, only its data counts. */
function lengthOf({ state, data, result, error }: JobRow): number {
  if (state === "waiting") return data?.length ?? 0;
  return (data?.length ?? 0) + (result?.length ?? 0) + error.length;
}
