/** What a queue must do, in the plainest way: each answer searches all jobs. Contains no tests. */
import type {
  AddOptions,
  JobFilter,
  JobStatus,
  JobUpdate,
  QueueStats,
  Rate,
} from "../types.ts";

/** The options of a modelled queue. */
export interface ModelRules {
  readonly fair: boolean;
  readonly perKey: number;
  readonly ratePerKey?: Rate;
  readonly perGroup?: number;
  readonly ratePerGroup?: Rate;
  readonly attempts: number;
  readonly backoff: number;
  /** The model predicts the exact time of each retry. */
  readonly backoffJitter: 0;
  readonly keep: number;
  readonly keepFailed: number;
}

/** A job of the model. */
export interface ModelJob {
  readonly id: string;
  readonly key: string;
  readonly group: string;
  readonly added: number;
  data: string;
  priority: number;
  due: number;
  number: number;
  first?: number;
  attempts: number;
  ended: number;
  state: "waiting" | "done" | "failed" | "cancelled";
}

/** A queue in memory. Its time moves only with `pass`. */
export class Model {
  readonly jobs = new Map<string, ModelJob>();
  /** The jobs of the running attempts, which may have been replaced since. */
  readonly running = new Map<string, ModelJob>();
  readonly #starts: { key: string; group: string; at: number }[] = [];
  #last = 0;

  constructor(public rules: ModelRules, public now: number) {}

  pass(ms: number): void {
    const { keep, keepFailed } = this.rules;
    this.now += ms;
    for (const { id, ended, state } of this.jobs.values()) {
      const kept = state === "failed" ? keepFailed : keep;
      if (ended > 0 && ended <= this.now - kept) this.jobs.delete(id);
    }
  }

  add(id: string, data: string, options: AddOptions): void {
    const { key = "", group = "", priority = 0, delay = 0, replace } = options;
    const { now } = this;
    const ended = this.jobs.get(id)?.ended ?? -Infinity;
    if (!replace && (ended === 0 || ended > now - this.rules.keep)) return;
    this.jobs.set(id, {
      id,
      key,
      group,
      data,
      priority,
      added: now,
      due: delay && now + Number(delay),
      number: ++this.#last,
      attempts: 0,
      ended: 0,
      state: "waiting",
    });
  }

  /** Returns the jobs that may start, the next one first. */
  startable(): ModelJob[] {
    return this.list("ready").filter((job) =>
      this.#admits(job) && this.#tenantAdmits(job)
    )
      .sort((a, b) => b.priority - a.priority || a.number - b.number);
  }

  /** Returns the job that a fair queue may start in place of a given one: the next of its key, or else that job itself. */
  firstBeside(id: string | null): ModelJob | undefined {
    const { key } = this.jobs.get(id ?? "") ?? {};
    return this.startable().find((job) =>
      key ? job.key === key : job.id === id
    );
  }

  #admits({ key, attempts }: ModelJob): boolean {
    if (key === "") return true;
    const { perKey, ratePerKey: rate } = this.rules;
    const ofKey = <T extends { key: string }>(all: Iterable<T>): T[] =>
      [...all].filter((one) => one.key === key);
    const isReserved = perKey === 1 && ofKey(this.jobs.values())
      .some(({ attempts, ended }) => attempts > 0 && ended === 0);
    const recent = ofKey(this.#starts)
      .filter(({ at }) => at + Number(rate?.window ?? 0) > this.now);
    return ofKey(this.running.values()).length < perKey &&
      (attempts > 0 || !isReserved) &&
      recent.length < (rate?.limit ?? Infinity);
  }

  #tenantAdmits({ group, key }: ModelJob): boolean {
    const { perGroup = Infinity, ratePerGroup: rate } = this.rules;
    const count = (all: Iterable<{ group: string; key: string }>): number =>
      [...all].filter((one) => (one.group || one.key) === (group || key))
        .length;
    const recent = this.#starts.filter(({ at }) =>
      at + Number(rate?.window ?? 0) > this.now
    );
    return !(group || key) ||
      count(this.running.values()) < perGroup &&
        count(recent) < (rate?.limit ?? Infinity);
  }

  start(job: ModelJob): void {
    this.running.set(job.id, job);
    this.#starts.push({ key: job.key, group: job.group, at: this.now });
  }

  endAttempt(id: string, isDone: boolean): void {
    const job = this.running.get(id);
    this.running.delete(id);
    if (!job || job !== this.jobs.get(id)) return;
    const { attempts, backoff } = this.rules;
    job.attempts++;
    if (isDone) this.#finish(job, "done");
    else if (job.attempts >= attempts) this.#finish(job, "failed");
    else job.due = this.now + backoff * 2 ** (job.attempts - 1);
  }

  #finish(job: ModelJob, state: ModelJob["state"]): void {
    if (state !== "done") job.first ??= job.number;
    Object.assign(job, { state, ended: this.now, number: ++this.#last });
  }

  cancel(id: string): boolean {
    const job = this.jobs.get(id);
    if (job?.ended !== 0) return false;
    this.running.delete(id);
    this.#finish(job, "cancelled");
    return true;
  }

  remove(id: string): boolean {
    this.running.delete(id);
    return this.jobs.delete(id);
  }

  retry(id: string): boolean {
    const job = this.jobs.get(id);
    if (job?.state !== "failed" && job?.state !== "cancelled") return false;
    const fresh = { state: "waiting", attempts: 0, ended: 0, due: this.now };
    Object.assign(job, fresh, { number: ++this.#last });
    return true;
  }

  update(id: string, { delay, priority }: JobUpdate<string>): boolean {
    const job = this.jobs.get(id);
    if (!job || job.state === "done" || this.running.has(id)) return false;
    job.priority = priority ?? job.priority;
    if (delay !== undefined) job.due = this.now + Number(delay);
    return true;
  }

  statusOf({ id, state, due }: ModelJob): JobStatus {
    if (state !== "waiting") return state;
    return this.running.has(id)
      ? "running"
      : due > this.now
      ? "delayed"
      : "ready";
  }

  list(filter: JobFilter): ModelJob[] {
    const wanted = filter === "waiting" ? ["ready", "delayed"] : [filter];
    return [...this.jobs.values()]
      .filter((job) => wanted.includes(this.statusOf(job)))
      .sort((a, b) => a.number - b.number);
  }

  stats(): QueueStats {
    const count = (status: JobStatus): number => this.list(status).length;
    const waits = this.list("ready")
      .map(({ due, added }) => this.now - (due || added));
    return {
      ready: count("ready"),
      delayed: count("delayed"),
      running: count("running"),
      done: count("done"),
      failed: count("failed"),
      cancelled: count("cancelled"),
      paused: false,
      oldestWait: Math.max(0, ...waits),
    };
  }
}
