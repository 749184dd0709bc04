/** The behaviour `jobs()`: adds jobs to a queue, and does them. */
import type { Behaviour, Scope } from "@devts/node";
import {
  optionsError,
  warnOfOptions,
  warnOfUnknown,
  warnWithLine,
} from "@devts/node/internal";
import {
  type ObjectCounters,
  type Objects,
  TimeoutError,
} from "@devts/node/objects";
import { checkObjectsOptions, singleObject } from "@devts/node/internal";
import { requireBytes } from "../codec.ts";
import { addQueue } from "./queues.ts";
import {
  ADD_OPTIONS,
  checkNumber,
  checkState,
  checkText,
  OPTIONS,
  RESULT_OPTIONS,
  rulesOf,
  SCHEDULE_OPTIONS,
  WORK_OPTIONS,
} from "./options.ts";
import { EndWaits } from "./end_waits.ts";
import { EndedProcesses, type SignEvents } from "./ended_processes.ts";
import { OpenResults, type ResultEvents } from "./open_results.ts";
import { decode, jobOf, Payloads } from "./payloads.ts";
import { type Queue, QUEUE_KEY, queueClass } from "./queue.ts";
import type { JobState, QueueEvent, QueueRules } from "./rows.ts";
import { MAX_SCHEDULES, nextRun, type Schedule } from "./schedule.ts";
import {
  type AddOptions,
  type Job,
  JobError,
  type JobHandler,
  type Jobs,
  type JobsOptions,
  type ScheduleOptions,
  type Work,
  type WorkOptions,
} from "./types.ts";
import { Worker } from "./worker.ts";
import type { WorkerName } from "./workers.ts";

type JobEvents = ResultEvents & SignEvents;

/** Number of ids that `list` asks for at a time, and of jobs. */
const IDS = 200;
const AT_ONCE = 10;
/** Explains calls in the order of BullMQ. */
const NO_NAME = "add(data, options) takes no name: pass the data first";
/** Time after which a worker should have begun the first job, in ms. */
const FIRST_JOB = 5_000;

/**
 * Adds a durable queue of jobs to a node. Workers on any node do them. A job runs again if its handler
 * throws or its worker is lost, and never after its end was stored.
 *
 * @example
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { memoryRegisters } from "@devts/devts/coordination";
 * import { jobs } from "@devts/devts/jobs";
 * import { memoryStorage } from "@devts/devts/storage";
 * import { assertEquals } from "@std/assert";
 *
 * await using node = createNode({ cluster: "demo" });
 * const registers = memoryRegisters(); // on servers: voters and sqlite()
 * const mails = node.use(
 *   "mails",
 *   jobs<{ to: string }, string>({ registers, storage: memoryStorage() }),
 * );
 * mails.work(({ to }) => `sent to ${to}`);
 * const id = await mails.add({ to: "ada" });
 * assertEquals(await mails.result(id), "sent to ada");
 * ```
 *
 * @throws {RangeError} If a number is out of its range.
 */
export function jobs<T, R = void>(
  options: JobsOptions,
): Behaviour<Jobs<T, R>> {
  let rules: QueueRules;
  try {
    rules = rulesOf(options);
    checkObjectsOptions(options, "jobs");
  } catch (error) {
    throw optionsError(error, jobs, options, OPTIONS);
  }
  return (scope: Scope<JobEvents>) => {
    requireBytes(scope, "jobs()");
    warnOfOptions(scope, options, OPTIONS);
    if (rules.lease < 1_000) {
      warnWithLine(
        scope.logger,
        `the lease of these jobs is ${rules.lease} ms: half a minute is 30_000`,
      );
    }
    return new NodeJobs<T, R>(scope, options, rules);
  };
}

/** Returns the name of a run of a node. Later ones come later in the order of texts. */
function newRun({ wallClock, random }: Scope<JobEvents>): string {
  const start = Math.floor(wallClock()).toString(36).padStart(9, "0");
  return `${start}-${Math.floor(random() * 2 ** 48).toString(36)}`;
}

class NodeJobs<T, R> implements Jobs<T, R> {
  readonly #scope: Scope<JobEvents>;
  readonly #rules: QueueRules;
  readonly #payloads: Payloads;
  readonly #queues: Objects<Queue>;
  /** Identifies this run of the node. */
  readonly #run: string;
  readonly #workers = new Map<string, Worker>();
  readonly #openResults: OpenResults;
  readonly #endedProcesses: EndedProcesses;
  #lastWorker = 0;
  #expectsWorkers = false;
  /** `true` if the log has said that jobs have no names. */
  #hasNamed = false;
  readonly #endWaits = new EndWaits();

  constructor(
    scope: Scope<JobEvents>,
    options: JobsOptions,
    rules: QueueRules,
  ) {
    this.#scope = scope;
    this.#rules = rules;
    this.#run = newRun(scope);
    this.#payloads = new Payloads(scope);
    this.#endedProcesses = new EndedProcesses(scope, this.#run);
    const maxLength = this.#payloads.max;
    const Class = queueClass({
      rules,
      maxLength,
      wallClock: scope.wallClock,
      now: () => scope.clock.now(),
      endedProcesses: this.#endedProcesses,
    });
    const queues = singleObject(Class, options, scope.name);
    this.#openResults = new OpenResults(scope, maxLength, options.storage);
    // A node that stores the queue may own it next.
    if (options.storage) {
      this.#endedProcesses.listen();
      this.#openResults.listen();
      this.#openResults.catchUp();
    }
    this.#queues = scope.use("jobs", queues);
    const watch = this.#queues.watch(QUEUE_KEY, {
      // Events could be missing: there is another owner, for example.
      start: () => this.#onEvent({ kind: "wake", id: "" }),
      event: (event) => this.#onEvent(event),
    });
    scope.defer(() => {
      watch[Symbol.dispose]();
      this.#endWaits.wakeAll(); // their next call fails
    });
    const shown = addQueue(scope.cluster, scope.id, scope.name, this);
    scope.defer(() => shown[Symbol.dispose]());
  }

  get #queue() {
    return this.#queues.get(QUEUE_KEY);
  }

  get counters(): ObjectCounters {
    return this.#queues.counters;
  }

  get ready(): Promise<void> {
    return this.#queues.ready;
  }

  add(
    data: T,
    options: AddOptions = {},
    ...others: unknown[]
  ): Promise<string> {
    return this.#scope.forProgram(this.#add(data, options, others));
  }

  async #add(
    data: T,
    options: AddOptions,
    others: readonly unknown[],
  ): Promise<string> {
    const { id = crypto.randomUUID(), delay = 0, priority = 0, key = "" } =
      options;
    const what = `Cannot add a job to "${this.#scope.name}": `;
    if (others.length > 0) throw new TypeError(what + NO_NAME);
    const { logger } = this.#scope;
    const mayBeName = typeof data === "string" && !this.#hasNamed &&
      Object.keys(options).some((name) => !(name in ADD_OPTIONS));
    if (mayBeName) {
      this.#hasNamed = true;
      warnWithLine(logger, NO_NAME);
    }
    warnOfUnknown(logger, options, ADD_OPTIONS);
    checkText(`${what}its id`, id, 1);
    checkText(`${what}its key`, key, 0);
    checkNumber(`${what}its delay`, delay, 0);
    checkNumber(`${what}its priority`, priority, -Infinity);
    const bytes = this.#payloads.encode(data, `${what}its data`);
    const isAdded = await this.#queue.add(id, bytes, { priority, key, delay });
    if (isAdded && delay === 0) this.#expectWorkers();
    if (isAdded) return id;
    throw new JobError(
      id,
      `${what}the queue is full: the jobs that have not ended have reached maxJobs, or 256 MiB of data; add workers, raise maxJobs, or pass less data`,
    );
  }

  work(handler: JobHandler<T, R>, options: WorkOptions = {}): Work {
    if (typeof handler !== "function") {
      const error = new TypeError(
        `Cannot do the jobs of "${this.#scope.name}": pass a function that does one`,
      );
      const given = typeof options === "function" ? {} : options;
      throw optionsError(error, NodeJobs.prototype.work, given, WORK_OPTIONS);
    }
    const { logger } = this.#scope;
    warnOfUnknown(logger, options, WORK_OPTIONS);
    const parts: WorkerName = [this.#scope.id, this.#run, ++this.#lastWorker];
    const name = JSON.stringify(parts);
    this.#openResults.listen();
    const worker = new Worker({
      name,
      handler,
      scope: this.#scope,
      lease: this.#rules.lease,
      attempts: this.#rules.attempts,
      payloads: this.#payloads,
      openResults: this.#openResults,
      handlerSite: new Error("its handler is that of work()"),
      endedProcesses: this.#endedProcesses,
      queues: this.#queues,
    }, options);
    this.#workers.set(name, worker);
    worker.closed.then(() => this.#workers.delete(name));
    return worker;
  }

  result(
    id: string,
    options: { readonly signal?: AbortSignal } = {},
  ): Promise<R> {
    warnOfUnknown(this.#scope.logger, options, RESULT_OPTIONS);
    return this.#scope.forProgram(this.#result(id, options));
  }

  async #result(
    id: string,
    { signal }: { readonly signal?: AbortSignal },
  ): Promise<R> {
    for (;;) {
      signal?.throwIfAborted();
      using end = this.#endWaits.add(id, signal);
      const found = await this.#queue.find(id, true);
      if (!found) {
        throw new JobError(
          id,
          `There is no job "${id}": it was not added, or ended longer ago than \`keep\``,
        );
      }
      const { state, error, result } = found.job;
      if (state === "done") return decode<R>(this.#payloads, result);
      if (state === "failed") {
        throw new JobError(id, `The job "${id}" has failed: ${error}`);
      }
      await end.happened;
    }
  }

  get(id: string): Promise<Job<T, R> | null> {
    return this.#scope.forProgram(this.#get(id));
  }

  async #get(id: string): Promise<Job<T, R> | null> {
    const found = await this.#queue.find(id, false);
    return found && jobOf<T, R>(this.#payloads, found);
  }

  list(state: JobState): AsyncIterable<Job<T, R>> {
    try {
      checkState(this.#scope.name, state);
    } catch (error) {
      throw optionsError(error, NodeJobs.prototype.list, {}, {});
    }
    return this.#list(state);
  }

  async *#list(state: JobState): AsyncIterable<Job<T, R>> {
    for (let after = 0;;) {
      const page = await this.#queue.list(state, after, IDS);
      for (let at = 0; at < page.length; at += AT_ONCE) {
        const ids = page.slice(at, at + AT_ONCE).map(([id]) => id);
        const jobs = await Promise.all(ids.map((id) => this.#get(id)));
        for (const job of jobs) if (job?.state === state) yield job;
      }
      if (page.length < IDS) return;
      after = page.at(-1)?.[1] ?? 0;
    }
  }

  counts(): Promise<Readonly<Record<JobState, number>>> {
    return this.#queue.counts();
  }

  /** Returns the number of jobs that have ended since the queue was loaded, for the live page. */
  ended(): Promise<number> {
    return this.#queue.ended();
  }

  cancel(id: string): Promise<boolean> {
    return this.#queue.cancel(id);
  }

  retry(id: string): Promise<boolean> {
    return this.#queue.retry(id);
  }

  schedule(
    name: string,
    cron: string,
    options: Partial<ScheduleOptions<T>> = {},
  ): Promise<void> {
    return this.#scope.forProgram(this.#schedule(name, cron, options));
  }

  async #schedule(
    name: string,
    cron: string,
    options: Partial<ScheduleOptions<T>>,
  ): Promise<void> {
    warnOfUnknown(this.#scope.logger, options, SCHEDULE_OPTIONS);
    const { data, timeZone = "UTC", missed = "once" } = options;
    const what = `Cannot schedule "${cron}"`;
    checkText(`${what}: its name`, name, 1);
    if (nextRun({ cron, timeZone }, this.#scope.wallClock()) === null) {
      throw new TypeError(`${what}: all its times are over`);
    }
    const bytes = this.#payloads.encode(data, `${what}: its data`);
    const schedule: Schedule = { cron, timeZone, data: bytes, missed };
    // Programs call this when they start. Other servers may start minutes later.
    for (;;) {
      try {
        if (await this.#queue.schedule(name, schedule)) return;
        break;
      } catch (error) {
        if (!(error instanceof TimeoutError)) throw error;
      }
    }
    throw new JobError(
      name,
      `${what}: the queue has ${MAX_SCHEDULES} schedules; let one job add the others`,
    );
  }

  unschedule(name: string): Promise<void> {
    return this.#scope.forProgram(
      this.#queue.schedule(name, null).then(() => {}),
    );
  }

  /** Warns if no node has done a job some time after the first one was added. */
  #expectWorkers(): void {
    if (this.#expectsWorkers) return;
    this.#expectsWorkers = true;
    const { clock, logger, name } = this.#scope;
    const check = async (): Promise<void> => {
      const { waiting, ...others } = await this.#queue.counts();
      if (waiting === 0 || Object.values(others).some((n) => n > 0)) return;
      logger.warn(
        `jobs wait, and no node does them: call work() of "${name}" on one`,
      );
    };
    const cancel = clock.after(FIRST_JOB, () => check().catch(() => {}));
    this.#scope.defer(cancel);
  }

  #onEvent({ kind, id }: QueueEvent): void {
    if (kind === "ended") return this.#endWaits.wake(id);
    // The queue has just been loaded, and does not know who waits.
    if (id === "") this.#endWaits.wakeAll();
    for (const [name, worker] of this.#workers) {
      if (kind === "cancel") {
        worker.stop(
          id,
          "the job has ended: it was cancelled, or another worker has done it",
        );
      } else if (id === "" || id === name) worker.pull();
    }
  }
}
