/** Takes jobs from a queue, does them, and reports their ends. */
import type { Objects, Remote } from "@devts/node/objects";
import { pause } from "@devts/routing/clock";
import type { EndedProcesses } from "./ended_processes.ts";
import type { ResultShare } from "./open_results.ts";
import { type Queue, QUEUE_KEY } from "./queue.ts";
import type { End, Held, Task } from "./rows.ts";
import { MAX_ERROR, Run, type RunContext } from "./run.ts";
import type { Work, WorkOptions } from "./types.ts";
import { MAX_INTERVAL } from "./workers.ts";

/** Options of a {@linkcode Worker}. */
export interface WorkerContext extends RunContext {
  readonly name: string;
  readonly lease: number;
  readonly endedProcesses: EndedProcesses;
  readonly queues: Objects<Queue>;
}

/** Maximum number of jobs that a worker does at the same time. */
const MAX_CONCURRENCY = 1_000;
/** Maximum number of jobs that wait on this node for each one that runs: long and short ones. */
const MAX_LONG_AHEAD = 1;
const MAX_AHEAD = 9;
/** Duration of short jobs, in ms: they cost less than to send their results to others at once. */
const SHORT = 5;
/** Time for an answer of the queue, in ms. Afterwards, the worker calls again. */
const MAX_CALL = 5_000;
/** Time for handlers to end after their signal when the node closes, in ms. */
const PATIENCE = 1_000;

/** Returns an average in which the last values count most. */
function average(before: number, value: number): number {
  return Number.isFinite(before) && before > 0
    ? before + (value - before) / 8
    : value;
}

/** A worker. One call at a time speaks with the queue, so both agree on what runs. */
export class Worker implements Work {
  /** Resolves once all its jobs have ended. */
  readonly closed: Promise<void>;
  readonly #context: WorkerContext;
  readonly #concurrency: number;
  readonly #queue: Remote<Queue>;
  /** Jobs that this worker has and does. */
  readonly #runs = new Map<string, Run>();
  /** Jobs that it will do next. If they are shorter than a call, they need not wait for the queue. */
  readonly #next = new Map<string, Task>();
  /** Ends that the queue does not know yet, and those that it is just getting. */
  #ends: End[] = [];
  #reported: readonly End[] = [];
  readonly #share: ResultShare;
  /** Number of handlers that run, also of jobs that were taken from this worker. */
  #running = 0;
  /** Average time of a job and of a call, in ms. */
  #duration = Infinity;
  #latency = 0;
  #isCalling = false;
  /** Time at which the last call began that was answered, in ms. */
  #answered: number;
  /** `true` if the queue may have a job for this worker. */
  #isWoken = true;
  /** `true` if the queue has to learn which jobs this worker has. */
  #isDue = false;
  #isClosing = false;
  #cancelTimer = (): void => {};
  readonly #resolveClosed: () => void;
  #hasLeft = false;

  constructor(context: WorkerContext, { concurrency = 10 }: WorkOptions) {
    const isRight = Number.isInteger(concurrency) && concurrency > 0 &&
      concurrency <= MAX_CONCURRENCY;
    if (!isRight) {
      throw new RangeError(
        `Cannot do jobs: concurrency must be a whole number from 1 to ${MAX_CONCURRENCY}, not ${concurrency}`,
      );
    }
    this.#context = context;
    this.#concurrency = concurrency;
    const open = (): End[] => [...this.#reported, ...this.#ends];
    this.#share = context.openResults.shareOf(context.name, open);
    const timeout = Math.min(MAX_CALL, context.lease / 3);
    this.#queue = context.queues.get(QUEUE_KEY, { timeout });
    const { promise, resolve } = Promise.withResolvers<void>();
    this.closed = promise;
    this.#resolveClosed = resolve;
    const { scope } = context;
    this.#answered = scope.clock.now();
    scope.draining.addEventListener("abort", () => {
      scope.hold(this.closed);
      this.#close();
    });
    scope.defer(() => this.#leave(), { isFirst: true });
    this.#wait();
    if (scope.draining.aborted) this.#close();
    this.#exchange();
  }

  get running(): number {
    return this.#running;
  }

  /** Looks for jobs. */
  pull(): void {
    this.#isWoken = true;
    this.#exchange();
  }

  /** Stops a job that this worker no longer has. If it returns nevertheless, the queue gets its result. */
  stop(id: string, reason: string): void {
    this.#next.delete(id);
    this.#runs.get(id)?.stop(reason);
    this.#runs.delete(id);
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#close();
    return this.closed;
  }

  /** `true` if others may have got the jobs of this worker, as it has not run for a while. */
  get #isLate(): boolean {
    const { scope: { clock }, lease } = this.#context;
    return clock.now() - this.#answered > lease + MAX_INTERVAL &&
      this.#runs.size + this.#next.size + this.#ends.length > 0;
  }

  /** Speaks with the queue until there is nothing to say. */
  async #exchange(): Promise<void> {
    if (this.#isCalling) return;
    this.#isCalling = true;
    try {
      while (this.#isDue || this.#isWoken || this.#ends.length > 0) {
        this.#share.start();
        if (this.#isDue || this.#isLate) await this.#renew();
        if (this.#isWoken || this.#ends.length > 0) await this.#trade();
      }
      this.#share.stop();
      if (this.#isClosing && this.#running === 0) await this.#finish();
    } catch {
      // The call may have taken effect. The timer tries again, and says which jobs are here.
      this.#isDue = true;
      this.#isWoken = true;
    }
    this.#isCalling = false;
  }

  /** Reports ends, and takes jobs. */
  async #trade(): Promise<void> {
    const { name, scope: { clock } } = this.#context;
    this.#isWoken = false;
    const ends = this.#reported = this.#takeEnds();
    const begin = clock.now();
    let tasks: Task[];
    try {
      tasks = await this.#queue.exchange(name, ends, this.#room());
    } catch (error) {
      this.#ends.unshift(...ends);
      throw error;
    } finally {
      this.#reported = [];
    }
    this.#answered = begin;
    this.#latency = average(this.#latency, clock.now() - begin);
    for (const task of tasks) {
      // If the queue had taken a job back and gives it again, its run goes on.
      if (!this.#runs.has(task.id)) this.#next.set(task.id, task);
    }
    if (this.#isClosing) this.#giveBack();
    this.#start();
  }

  /** Removes and returns the first ends, up to the length of a message. */
  #takeEnds(): End[] {
    let left = this.#context.payloads.max;
    const count = this.#ends.findIndex((end) =>
      (left -= "result" in end ? end.result.length : MAX_ERROR) < 0
    );
    return this.#ends.splice(0, count < 0 ? Infinity : Math.max(1, count));
  }

  /** Reports which jobs this worker has, and stops those that were taken from it. */
  async #renew(): Promise<void> {
    this.#isDue = false;
    const begin = this.#context.scope.clock.now();
    const held: Held[] = [
      ...[...this.#runs.values()].map(({ task: { id, added }, progress }) =>
        [id, progress, added] as const
      ),
      ...[...this.#next.values()].map(({ id, added }) =>
        [id, null, added] as const
      ),
      // The queue may know an error already. Then the job is no longer here.
      ...this.#ends.map((end) =>
        [end.id, null, "result" in end ? end.added : 0] as const
      ),
    ];
    const { name, lease, scope: { logger } } = this.#context;
    const silence = begin - this.#answered;
    const taken = await this.#queue.renew(name, held);
    if (silence > lease && taken.length > 0) {
      logger.warn(
        `others got ${taken.length} jobs of this worker, which was silent for ${
          Math.round(silence / 1_000)
        } s; if a handler computes for that long without \`await\`, raise \`lease\``,
      );
    }
    for (const id of taken) {
      this.stop(id, "another worker has the job, as this one was silent");
    }
    this.#answered = begin;
    this.#start();
  }

  /** Returns the number of further jobs to take. */
  #room(): number {
    if (this.#isClosing) return 0;
    const isLong = this.#duration > SHORT;
    const ahead = Math.min(
      isLong ? MAX_LONG_AHEAD : MAX_AHEAD,
      Math.floor(this.#latency / this.#duration),
    );
    const most = this.#concurrency * (1 + ahead);
    const own = this.#running + this.#next.size;
    return Math.max(0, Math.min(MAX_CONCURRENCY, most) - own);
  }

  #start(): void {
    if (this.#isLate) {
      this.#isDue = true;
      return;
    }
    for (const [id, task] of this.#next) {
      if (this.#running >= this.#concurrency) return;
      this.#next.delete(id);
      this.#run(task);
    }
  }

  async #run(task: Task): Promise<void> {
    const { id } = task;
    const run = new Run(task);
    this.#runs.set(id, run);
    this.#running++;
    this.#context.endedProcesses.sign();
    const { clock } = this.#context.scope;
    const begin = clock.now();
    const end = await run.do(this.#context);
    this.#running--;
    this.#duration = average(
      this.#duration,
      Math.max(0.01, clock.now() - begin),
    );
    if (this.#runs.get(id) === run) this.#runs.delete(id);
    if (end) {
      this.#ends.push(end);
      if (this.#isCalling) this.#share.wait(this.#duration > SHORT);
    }
    this.#start();
    this.pull();
  }

  /** Calls the queue from time to time while this worker has jobs, or a call has failed. */
  #wait(): void {
    const { scope: { clock }, lease } = this.#context;
    const interval = Math.min(MAX_INTERVAL, lease / 3);
    this.#cancelTimer = clock.after(interval, () => {
      if (this.#runs.size + this.#next.size > 0) {
        this.#isDue = true;
        this.#context.endedProcesses.sign();
      }
      this.#wait();
      this.#exchange();
    });
  }

  /** Ends the work once all jobs that run have ended. */
  #close(): void {
    this.#isClosing = true;
    this.#giveBack();
    this.#exchange();
  }

  /** Returns the jobs that have not begun to the queue. */
  #giveBack(): void {
    if (this.#next.size > 0) this.#isDue = true;
    this.#next.clear();
  }

  async #finish(): Promise<void> {
    if (this.#hasLeft) return this.closed;
    this.#hasLeft = true;
    this.#cancelTimer();
    this.#share.close();
    await this.#queue.leave(this.#context.name).catch(() => {});
    this.#resolveClosed();
  }

  /** Ends the worker with its node. Jobs that still run go to other workers. */
  async #leave(): Promise<void> {
    const { scope: { clock, signal } } = this.#context;
    this.#close();
    for (const run of this.#runs.values()) run.stop("the node closes");
    await Promise.race([this.closed, pause(clock, PATIENCE, signal)]);
    await this.#finish();
  }
}
