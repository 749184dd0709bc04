/**
 * Shows a job queue in [Bull Board](https://github.com/felixmosh/bull-board), the web interface that
 * users of BullMQ know. Install `@bull-board/api` and the package for your web framework.
 *
 * @example With Express
 * ```ts ignore
 * import { createBullBoard } from "@bull-board/api";
 * import { ExpressAdapter } from "@bull-board/express";
 * import { JobsAdapter } from "@devts/devts/adapters/bull-board";
 * import express from "express";
 *
 * const mails = define.jobs("mails", (to: string) => console.log(to));
 * const requireAdmin: express.RequestHandler = (_, response) => void response.sendStatus(403); // your own check
 *
 * const serverAdapter = new ExpressAdapter().setBasePath("/admin/queues");
 * createBullBoard({
 *   queues: [new JobsAdapter(app.mails)],
 *   serverAdapter,
 *   options: { uiConfig: { hideRedisDetails: true } },
 * });
 * express().use("/admin/queues", requireAdmin, serverAdapter.getRouter());
 * ```
 *
 * @module
 */
import { BaseAdapter } from "@bull-board/api/dist/queueAdapters/base.js";
import type * as Board from "@bull-board/api/dist/types.js";
import type { AddOptions, Job, Jobs, JobStatus } from "../jobs/types.ts";
import { RetryAll } from "./bull_board_retry.ts";

type AnyJobs = Jobs<unknown, unknown>;
type AnyJob = Job<unknown, unknown>;

/** The tabs of the board, and the jobs that they show. */
const STATUSES: ReadonlyMap<Board.JobStatus, JobStatus> = new Map([
  ["active", "running"],
  ["waiting", "ready"],
  ["delayed", "delayed"],
  ["completed", "done"],
  ["failed", "failed"],
]);

/** Offset from which it pays to ask for the length of a list. */
const FAR = 1_000;

/** The methods that only newer versions of the board require. */
interface NewerMethods {
  /** Rejects, unless a subclass implements it. */
  createJobScheduler(
    id: string,
    name: string,
    data: unknown,
    repeat: Board.JobSchedulerRepeatOptions,
  ): Promise<"created" | "invalid-schedule">;
}

abstract class WithNewerMethods extends BaseAdapter {
  constructor(options: Partial<Board.QueueAdapterOptions>) {
    // For the type "bull", the board hides what only BullMQ has. A job that is done has no data to retry with.
    super("bull", { ...options, allowCompletedRetries: false });
  }

  createJobScheduler(): Promise<never> {
    return unsupported("add a schedule");
  }
}

/** With this type, a subclass needs no `override` for a method that the installed board declares as abstract. */
const Base: abstract new (
  options: Partial<Board.QueueAdapterOptions>,
) => BaseAdapter & NewerMethods = WithNewerMethods;

/** A queue for the option `queues` of `createBullBoard`. */
export class JobsAdapter extends Base {
  readonly #queue: AnyJobs;
  readonly #retryAll: RetryAll;

  /** Creates the adapter. The options are those of Bull Board, such as `readOnlyMode`. */
  constructor(
    queue: AnyJobs,
    options: Partial<Board.QueueAdapterOptions> = {},
  ) {
    super(options);
    if (typeof queue?.stats !== "function") {
      throw new TypeError(
        'Cannot create a JobsAdapter: pass the result of node.use("name", jobs())',
      );
    }
    this.#queue = queue;
    this.#retryAll = new RetryAll(queue);
  }

  /** Returns the name of the queue. */
  override getName(): string {
    return this.prefix + this.#queue.name;
  }

  /** Returns the tabs. */
  override getStatuses(): Board.Status[] {
    return ["latest", ...STATUSES.keys()];
  }

  /** Returns the tabs that stand for a state. */
  override getJobStatuses(): Board.JobStatus[] {
    return [...STATUSES.keys()];
  }

  /** Returns the number of jobs of each tab. */
  override async getJobCounts(): Promise<Board.JobCounts> {
    const stats = await this.#queue.stats();
    return Object.fromEntries(
      [...STATUSES].map(([tab, status]) => [tab, stats[status]]),
    );
  }

  /** Returns the jobs from `start` to `end` of each tab, newest first. */
  override getJobs(
    tabs: Board.JobStatus[],
    start: number = 0,
    end: number = Infinity,
  ): Promise<Board.QueueJob[]> {
    const read = (): Promise<Board.QueueJob[]> => this.#read(tabs, start, end);
    const isFirstFailed = start === 0 && String(tabs) === "failed";
    return isFirstFailed ? this.#retryAll.firstPage(read) : read();
  }

  async #read(
    tabs: Board.JobStatus[],
    start: number,
    end: number,
  ): Promise<Board.QueueJob[]> {
    const limit = end < 0 ? Infinity : end + 1 - start;
    const statuses = tabs.flatMap((tab) => STATUSES.get(tab) ?? []);
    const lists = await Promise.all(
      statuses.map((status) => this.#page(status, start, limit)),
    );
    return lists.flat().map((job) => boardJob(this.#queue, job));
  }

  /** Reads jobs from the nearer end of their list: an offset of millions takes seconds, and the board links to the last page. */
  async #page(
    status: JobStatus,
    offset: number,
    limit: number,
  ): Promise<AnyJob[]> {
    const queue = this.#queue;
    const total = offset < FAR ? Infinity : (await queue.stats())[status];
    if (2 * offset < total) {
      return await Array.fromAsync(
        queue.list(status, { newestFirst: true, offset, limit }),
      );
    }
    const left = Math.max(0, total - offset);
    const range = {
      offset: Math.max(0, left - limit),
      limit: Math.min(left, limit),
    };
    return (await Array.fromAsync(queue.list(status, range))).reverse();
  }

  /** Returns a job. */
  override async getJob(id: string): Promise<Board.QueueJob | null> {
    const job = await this.#queue.get(id);
    return job && boardJob(this.#queue, job);
  }

  /** Adds a job. Jobs have no names. */
  override async addJob(
    _name: string,
    data: unknown,
    options: Board.QueueJobOptions,
  ): Promise<Board.QueueJob> {
    const id = await this.#queue.add(data, addOptionsOf(options));
    const job = await this.getJob(id);
    if (job) return job;
    throw new Error(`The job "${id}" was added, and has been removed since`);
  }

  /** Deletes the jobs of a tab that are older than `grace` ms. */
  override async clean(tab: string, grace: number): Promise<void> {
    const [, status] =
      [...STATUSES].find(([name]) =>
        name === (tab === "wait" ? "waiting" : tab)
      ) ?? [];
    if (!status) {
      throw new TypeError(`Cannot clean "${tab}": there are no such jobs`);
    }
    await this.#queue.removeAll(status, { olderThan: grace });
  }

  /** Deletes all waiting and delayed jobs. */
  override async empty(): Promise<void> {
    await this.#queue.removeAll("waiting");
  }

  /** Deletes all jobs and schedules of a paused queue, and resumes it. */
  override async obliterate(
    { force = false }: Board.ObliterateOptions = {},
  ): Promise<void> {
    const queue = this.#queue;
    if (!force && (await queue.counts()).running > 0) {
      // The board recognizes this message.
      throw new Error("Cannot obliterate queue with active jobs");
    }
    for (const { name } of await queue.schedules()) {
      await queue.unschedule(name);
    }
    for (
      const state of [
        "running",
        "waiting",
        "done",
        "failed",
        "cancelled",
      ] as const
    ) {
      await queue.removeAll(state);
    }
    await queue.resume();
  }

  /** Lets all delayed jobs start now. */
  override async promoteAll(): Promise<void> {
    await this.#queue.promoteAll();
  }

  /** Returns true if the queue is paused. */
  override async isPaused(): Promise<boolean> {
    return (await this.#queue.stats()).paused;
  }

  /** Pauses the queue. */
  override pause(): Promise<void> {
    return this.#queue.pause();
  }

  /** Resumes the queue. */
  override resume(): Promise<void> {
    return this.#queue.resume();
  }

  /** Returns the schedules. */
  override async getJobSchedulers(): Promise<
    Omit<Board.AppJobScheduler, "queueName">[]
  > {
    return (await this.#queue.schedules()).map((
      { name, cron, timeZone, next, data },
    ) => ({
      id: name,
      name,
      pattern: cron,
      tz: timeZone,
      next,
      template: { data: plain(data) },
    }));
  }

  /** Returns the number of schedules. */
  override async getJobSchedulersCount(): Promise<number> {
    return (await this.#queue.schedules()).length;
  }

  /** Deletes a schedule. Returns false if there is none. */
  override async removeJobScheduler(id: string): Promise<boolean> {
    const exists = (await this.#queue.schedules()).some(({ name }) =>
      name === id
    );
    await this.#queue.unschedule(id);
    return exists;
  }

  /** Returns no lines: jobs have no logs of their own. */
  override getJobLogs(): Promise<string[]> {
    return Promise.resolve([]);
  }

  /** Returns `null`: there is no Redis. */
  override getRedisInfo(): Promise<null> {
    return Promise.resolve(null);
  }

  /** Returns `null`: the limit is an option of `jobs()`. */
  override getGlobalConcurrency(): Promise<null> {
    return Promise.resolve(null);
  }

  /** Rejects. The board shows no button for it. */
  override setGlobalConcurrency(): Promise<never> {
    return unsupported("set the concurrency");
  }

  /** Rejects. The board shows no button for it. */
  override updateJobScheduler(): Promise<never> {
    return unsupported("change a schedule");
  }

  /** Rejects. The board shows no button for it. */
  override runJobSchedulerNow(): Promise<never> {
    return unsupported("run a schedule");
  }

  /** Rejects. The board then shows no chart. */
  override getMetrics(): Promise<never> {
    return unsupported("read the history");
  }
}

function unsupported(action: string): Promise<never> {
  return Promise.reject(
    new Error(`Cannot ${action} of a devts queue in Bull Board`),
  );
}

function boardJob(
  queue: AnyJobs,
  job: AnyJob,
): Board.QueueJob & Pick<AnyJob, "id"> {
  const { id, key, group, priority, error } = job;
  const tab = tabOf(job);
  const delay = tab === "delayed" ? Math.round(job.due - job.added) : 0;
  const opts = Object.fromEntries(
    Object.entries({ key, group, priority, delay }).filter(([, value]) =>
      value
    ),
  );
  /** Turns a change that the queue has refused into an error that the board shows. */
  const check = async (
    verb: string,
    isDone: Promise<boolean>,
  ): Promise<void> => {
    if (await isDone) return;
    const state = (await queue.get(id))?.state ?? "gone";
    throw new Error(`Cannot ${verb} the job "${id}": it is ${state}`);
  };
  return {
    id,
    opts: { delay },
    getState: () => Promise.resolve(tab),
    retry: () => check("retry", queue.retry(id)),
    promote: () => check("promote", queue.update(id, { delay: 0 })),
    remove: async () => void await queue.remove(id),
    updateData: (data) => check("change", queue.update(id, { data })),
    changeDelay: (delay) => check("reschedule", queue.update(id, { delay })),

    toJSON: () => ({
      id,
      name: key,
      opts,
      priority,
      delay,
      data: plain(job.data),
      returnvalue: plain(job.result),
      progress: plain(job.progress) ?? 0,
      attemptsMade: job.attempts,
      timestamp: job.added,
      processedOn: job.started || null,
      processedBy: job.node || null,
      finishedOn: job.ended || null,
      // The board shows a job with an error as failed.
      failedReason: tab === "completed" ? "" : error.split("\n")[0] ?? "",
      stacktrace: tab === "completed" || error === "" ? [] : [error],
    }),
  };
}

function tabOf({ state, due }: AnyJob): Board.JobStatus {
  if (state === "waiting") return due > Date.now() ? "delayed" : "waiting";
  return state === "running"
    ? "active"
    : state === "done"
    ? "completed"
    : state;
}

/** Returns a value that the board can send as JSON. One bigint would otherwise fail the whole page. */
function plain(value: unknown): Board.QueueJobJson["progress"] | null {
  const replace = (_key: string, inner: unknown): unknown => {
    if (typeof inner === "bigint") return String(inner);
    return inner instanceof Map || inner instanceof Set ? [...inner] : inner;
  };
  return JSON.parse(JSON.stringify(value ?? null, replace));
}

/** The options of the dialog "Add job", in the names of Bull and in ours. */
const ADD_OPTIONS: ReadonlyMap<string, keyof AddOptions> = new Map([
  ["jobId", "id"],
  ["timeout", "runTimeout"],
  ...([
    "id",
    "replace",
    "key",
    "delay",
    "priority",
    "attempts",
    "backoff",
    "runTimeout",
    "group",
  ] as const)
    .map((name) => [name, name] as const),
]);

/** Renames the options. `add` checks their values. */
function addOptionsOf(options: object): AddOptions {
  return Object.fromEntries(
    Object.entries(options).map(([name, value]) => {
      const own = ADD_OPTIONS.get(name);
      if (own) return [own, value];
      throw new TypeError(
        `Cannot add a job with the option "${name}": use ${
          [...ADD_OPTIONS.keys()].join(", ")
        }`,
      );
    }),
  );
}
