/**
 * Runs random calls on a queue and on its model, and compares each answer and each start of a job. The server
 * crashes meanwhile, a backup is restored, and the queue grows and shrinks. Contains no tests.
 *
 * The time of day moves in whole seconds, and stands still between them, so that the model knows it exactly.
 */
import { assert, assertEquals } from "@std/assert";
import { seededRandom } from "@devts/routing/testing";
import type { QueueParts } from "../jobs.ts";
import { DatabaseCluster } from "./_database_cluster.ts";
import { FILTERS } from "../options.ts";
import { readEntry } from "../owner/entry.ts";
import { TOTALS, totalsOf } from "../owner/index_rows.ts";
import { groupOf } from "../owner/long/indexes.ts";
import { unpacked } from "../owner/packs/format.ts";
import { JOB, PACK } from "../rows.ts";
import type { AddOptions, Jobs } from "../types.ts";
import { Model, type ModelJob, type ModelRules } from "./_model.ts";

const STEPS = 220;
/** Time in which the queue ends its reads, in ms. */
const QUIET = 400;
const KEYS = ["", "", "a", "a", "a", "a/0", "\u{1F600}", "\uFFFD", "b", "c"];

/** What a run has gone through. */
export interface Coverage {
  /** Number of steps after which the queue was long, and how often it has become short again. */
  long: number;
  shrunk: number;
  starts: number;
  /** Number of steps after which it had packs. */
  packed: number;
}

/** Runs a seed. Rejects with the steps so far if the queue differs from the model. */
export async function runQueue(
  parts: QueueParts,
  seed: number,
  fair: boolean | "limited" = false,
): Promise<Coverage> {
  const world = new World(parts, seed, fair);
  try {
    return await world.run();
  } catch (cause) {
    const steps = world.steps.slice(-25).join("\n");
    throw new Error(
      `Seed ${seed}, ${JSON.stringify(world.model.rules)}:\n${steps}\n${cause}`,
      { cause },
    );
  }
}

function inGroup(jobs: ModelJob[], { group }: { group?: string }): ModelJob[] {
  return jobs.filter((job) => !group || (job.group || job.key) === group);
}

class World {
  readonly steps: string[] = [];
  readonly model: Model;
  readonly #random: () => number;
  readonly #cluster: DatabaseCluster;
  readonly #coverage: Coverage = { long: 0, shrunk: 0, starts: 0, packed: 0 };
  /** Ends each running attempt, with a result or an error. */
  readonly #attempts = new Map<string, (isDone: boolean) => Promise<void>>();
  /** `true` if every other crash is a deploy that relaxes or tightens the options for keys. */
  readonly #changesRules: boolean;
  readonly #hasGroups: boolean;
  /** `true` if groups have limits. Each key then belongs to one group. */
  readonly #isLimited: boolean;
  /** `true` if the queue may refuse a job that has only a group. */
  readonly #needsKey: boolean;
  readonly #hasPacks: boolean;
  #queue!: Jobs<string, string>;
  #wasLong = false;
  #crashes = 0;

  constructor(parts: QueueParts, seed: number, fair: boolean | "limited") {
    this.#hasGroups = fair !== false;
    this.#isLimited = fair === "limited";
    this.#hasPacks = (parts.sizes.pack?.least ?? Infinity) < 9;
    this.#random = seededRandom(seed);
    this.#changesRules = seed % 4 === 2;
    const rules: ModelRules = {
      perKey: this.#pick([1, 1, 2]),
      ...this.#pick([{}, { ratePerKey: { limit: 2, window: 4_500 } }]),
      ...this.#isLimited && {
        perGroup: this.#pick([1, 2]),
        ...this.#pick([{}, { ratePerGroup: { limit: 2, window: 3_500 } }]),
      },
      fair: this.#hasGroups,
      attempts: 2,
      backoff: 3_000,
      backoffJitter: 0,
      keep: 5_500,
      keepFailed: 19_500,
    };
    this.#needsKey = !rules.ratePerGroup &&
      (this.#changesRules || Boolean(rules.ratePerKey));
    this.model = new Model(rules, Date.UTC(2030, 0, 1));
    this.#cluster = new DatabaseCluster(parts, rules, {
      seed,
      wallClock: () => this.model.now,
    });
  }

  async run(): Promise<Coverage> {
    await this.#cluster.startServer();
    this.#queue = await this.#cluster.startClient();
    const steps = Object.entries({
      add: 6,
      take: 14,
      end: 11,
      change: 6,
      read: 5,
      bulk: 1,
      pass: 3,
      wait: 1,
      crash: 1,
    }).flatMap(([name, weight]) => Array<string>(weight).fill(name));
    const actions: Record<string, () => Promise<void>> = {
      add: () => this.#add(),
      take: () => this.#take(),
      end: () => this.#end(this.#pick([...this.#attempts.keys()])),
      change: () => this.#change(),
      read: () => this.#read(),
      bulk: () => this.#bulk(),
      pass: () => this.#pass(this.#pick([1_000, 1_000, 3_000])),
      wait: () => this.#waitForJob(),
      crash: () => this.#crash(),
    };
    for (let step = 0; step < STEPS; step++) {
      await actions[this.#pick(steps)]?.();
      this.#checkStorage();
      if (step === STEPS / 4 && this.#random() < 0.3) await this.#restore();
      if (step === STEPS / 2 && this.#random() < 0.5) await this.#empty();
    }
    await this.#empty();
    assertEquals(
      // A restore leaves the row with its progress.
      [...this.#cluster.stored().rows.keys()].filter((name) =>
        !name.endsWith("devts/received")
      ),
      [],
    );
    assertEquals(
      this.#cluster.log.of("warn").filter((line) =>
        /index|cannot read|failed:.*Cannot/.test(line)
      ),
      [],
    );
    return this.#coverage;
  }

  async #crash(): Promise<void> {
    this.steps.push("crash");
    if (this.#changesRules && ++this.#crashes % 2 === 0) {
      const { rules } = this.model;
      const rate = rules.ratePerKey;
      this.model.rules = {
        ...rules,
        fair: this.#isLimited || this.#hasGroups && !rules.fair,
        ...rules.perGroup && { perGroup: 3 - rules.perGroup },
        perKey: 3 - rules.perKey,
        ...rate && { ratePerKey: { ...rate, limit: 5 - rate.limit } },
      };
    }
    await this.#cluster.failOver(this.model.rules);
    await this.#settle(this.#queue.counts());
    // A key that waited for a read wakes after a second.
    await this.#pass(1_000);
  }

  /** Moves the queue to an empty database. Its workers are gone, so their jobs wait again. */
  async #restore(): Promise<void> {
    this.steps.push("restore");
    await this.#cluster.moveByBackup();
    this.#queue = await this.#cluster.startClient();
    this.#attempts.clear();
    this.model.running.clear();
    await this.#pass(1_000);
  }

  async #add(): Promise<void> {
    const isPlain = this.#hasPacks && this.#random() < 0.6;
    const sameKey = this.#random() < 0.3 ? this.#pick(KEYS) : undefined;
    const inputs = Array.from(
      { length: this.#pick([1, 1, 4, 9]) },
      (): AddOptions & { data: string } => {
        if (isPlain && this.#random() < 0.9) {
          return {
            data: "x".repeat(this.#pick([1, 2, 300])),
          };
        }
        const id = this.#pick([undefined, this.#anyId(), `j${this.#int(999)}`]);
        const { group: picked, ...options } = {
          ...id === undefined ? {} : { id, replace: this.#random() < 0.4 },
          key: sameKey ?? this.#pick([...KEYS, `k${this.#int(20)}`]),
          group: this.#hasGroups ? this.#pick(KEYS) : "",
          priority: this.#pick([0, 0, 0, 1, -0.5]),
          delay: this.#pick([0, 0, 0, 1_000, 5_000, 12_000]),
        };
        const group = this.#isLimited && options.key
          ? options.key.slice(2)
          : picked;
        const own = group && (options.key || !this.#needsKey) && { group };
        return {
          ...options,
          ...own,
          data: "x".repeat(this.#pick([1, 1, 1, 900])),
        };
      },
    ).filter(({ id }, at, all) =>
      !id || all.findIndex((one) => one.id === id) === at
    );
    const ids = await this.#settle(this.#queue.addMany(inputs));
    for (const [at, { data, ...options }] of inputs.entries()) {
      this.steps.push(`add ${ids[at]} ${JSON.stringify(options)}`);
      this.model.add(ids[at] ?? "", data, options);
    }
  }

  /** Starts a worker that takes one job. `started` is its id. */
  #work(): { started: string | null; close(): Promise<void> } {
    const { promise, resolve, reject } = Promise.withResolvers<string>();
    const close = async (): Promise<void> => await work[Symbol.asyncDispose]();
    const worker: { started: string | null; close(): Promise<void> } = {
      started: null,
      close,
    };
    const work = this.#queue.work((_, { id }) => {
      worker.started = id;
      this.#coverage.starts++;
      this.#attempts.set(id, (isDone) => {
        if (isDone) resolve("done");
        else reject(new Error("chance"));
        return close();
      });
      close();
      return promise;
    }, { concurrency: 1 });
    return worker;
  }

  async #take(): Promise<void> {
    const { clock } = this.#cluster;
    const [next] = this.model.startable();
    this.steps.push(`take ${next?.id}`);
    const worker = this.#work();
    const end = clock.now() + (next ? 5_000 : QUIET / 4);
    await clock.passUntil(() => worker.started !== null || clock.now() >= end);
    const job = this.model.rules.fair
      ? this.model.firstBeside(worker.started) ?? next
      : next;
    assertEquals(worker.started, job?.id ?? null);
    if (job) this.model.start(job);
    else await this.#settle(worker.close());
  }

  /** Lets a worker wait while time passes. No call tells the queue that a job may start. */
  async #waitForJob(): Promise<void> {
    if (this.model.startable().length > 0) return;
    this.steps.push("wait");
    const worker = this.#work();
    for (let left = 6; left > 0; left--) {
      await this.#pass(1_000);
      // Jobs that are due together become ready page by page, so a later one may be first.
      const all = this.model.startable();
      const job = all.find(({ id }) => id === worker.started);
      if (job) return this.model.start(job);
      assertEquals([worker.started, all], [null, []]);
    }
    await this.#settle(worker.close());
  }

  async #end(id: string | undefined): Promise<void> {
    const end = this.#attempts.get(id ?? "");
    if (id === undefined || !end) return;
    const isDone = this.#random() < 0.5;
    this.steps.push(`end ${id} ${isDone}`);
    this.#attempts.delete(id);
    this.model.endAttempt(id, isDone);
    await this.#settle(end(isDone));
  }

  /** Ends the handlers whose jobs were cancelled or removed. */
  async #endStopped(): Promise<void> {
    for (const [id, end] of this.#attempts) {
      if (this.model.running.has(id)) continue;
      this.#attempts.delete(id);
      await this.#settle(end(false));
    }
  }

  async #change(): Promise<void> {
    const id = this.#anyId();
    const method = this.#pick(["cancel", "remove", "retry", "update"] as const);
    const changes = this.#pick([
      { delay: 0 },
      { delay: 4_000 },
      { priority: 2 },
    ]);
    this.steps.push(`${method} ${id} ${JSON.stringify(changes)}`);
    const [actual, expected] = method === "update"
      ? [this.#queue.update(id, changes), this.model.update(id, changes)]
      : [this.#queue[method](id), this.model[method](id)];
    assertEquals(await this.#settle(actual), expected);
    await this.#endStopped();
  }

  async #read(): Promise<void> {
    const { model } = this;
    const id = this.#anyId();
    const filter = this.#pick(FILTERS);
    const options = {
      newestFirst: this.#random() < 0.5,
      offset: this.#pick([0, 0, 2, 35]),
      limit: this.#pick([1, 4, 1_000]),
      ...this.#anyGroup(),
    };
    this.steps.push(`read ${id} ${filter} ${JSON.stringify(options)}`);
    const [job, listed, stats] = await this.#settle(Promise.all([
      this.#queue.get(id),
      Array.fromAsync(this.#queue.list(filter, options), ({ id }) => id),
      this.#queue.stats(),
    ]));
    const own = model.jobs.get(id);
    assertEquals(
      job && [job.key, job.priority, job.due, job.ended],
      own ? [own.key, own.priority, own.due, own.ended] : null,
    );
    const all = inGroup(model.list(filter), options).map(({ id }) => id);
    if (options.newestFirst) all.reverse();
    assertEquals(
      listed,
      all.slice(options.offset, options.offset + options.limit),
    );
    const expected = model.stats();
    // A long queue looks only at its first jobs for one that was never delayed.
    const seen = model.list("ready").filter(({ due }, at) =>
      due > 0 || at === 0
    );
    const least = Math.max(
      0,
      ...seen.map(({ due, added }) => model.now - (due || added)),
    );
    // A job that replaces another in the same millisecond counts as added in the next one.
    assert(
      stats.oldestWait > least - 100 && stats.oldestWait <= expected.oldestWait,
      `oldestWait is ${stats.oldestWait}`,
    );
    assertEquals({ ...stats, oldestWait: 0 }, { ...expected, oldestWait: 0 });
  }

  async #bulk(): Promise<void> {
    const { model } = this;
    const method = this.#pick(["retryAll", "promoteAll", "removeAll"] as const);
    const filter = this.#pick(
      ["waiting", "delayed", "failed", "done"] as const,
    );
    this.steps.push(`${method} ${filter}`);
    const only = this.#anyGroup();
    let jobs: ModelJob[];
    if (method === "retryAll") {
      jobs = model.list("failed").sort((a, b) =>
        Number(a.first) - Number(b.first)
      );
      for (const { id } of jobs) model.retry(id);
    } else if (method === "promoteAll") {
      jobs = model.list("delayed");
      for (const { id } of jobs) model.update(id, { delay: 0 });
    } else {
      jobs = inGroup(model.list(filter), only).filter(({ added, ended }) =>
        (ended || added) < model.now - 3_500
      );
      for (const { id } of jobs) model.remove(id);
    }
    const count = method === "removeAll"
      ? this.#queue.removeAll(filter, { olderThan: 3_500, ...only })
      : this.#queue[method]();
    assertEquals(await this.#settle(count), jobs.length);
  }

  /** Runs all jobs, and waits until they and their keys have expired. */
  async #empty(): Promise<void> {
    const { model } = this;
    while (model.running.size + model.list("waiting").length > 0) {
      if (model.startable().length > 0) await this.#take();
      else if (model.running.size === 0) await this.#pass(3_000);
      else for (const id of [...this.#attempts.keys()]) await this.#end(id);
    }
    await this.#pass(21_000);
    this.#checkStorage();
  }

  /** Moves the time of day, and lets the alarm of the queue fire. */
  async #pass(ms: number): Promise<void> {
    this.steps.push(`pass ${ms}`);
    this.model.pass(ms);
    await this.#cluster.clock.pass(ms + QUIET);
  }

  /** The size of a long queue relies on the lengths that it gives for rows that it has not read. */
  #checkStorage(): void {
    const { size, rows } = this.#cluster.stored();
    const sum = rows.entries().reduce(
      (sum, [name, { length }]) => sum + 1 + name.length + length,
      0,
    );
    assertEquals(size, sum, "the size of the key");
    if (rows.keys().some((name) => name.startsWith(PACK))) {
      this.#coverage.packed++;
    }
    const { isLong } = this.#cluster;
    if (isLong) this.#checkBytes(rows);
    if (isLong) this.#coverage.long++;
    else if (this.#wasLong) this.#coverage.shrunk++;
    this.#wasLong = isLong;
  }

  #checkBytes(rows: ReadonlyMap<string, Uint8Array>): void {
    const [server] = this.#cluster.servers;
    assert(server);
    const { codec } = server;
    const bytes = { open: 0, done: 0, failed: 0, cancelled: 0 };
    for (const [name, row] of unpacked(codec, rows)) {
      if (!name.startsWith(JOB)) continue;
      const { place, size } = readEntry(codec, name.slice(JOB.length), row);
      bytes[groupOf(place)] += size;
    }
    assertEquals(totalsOf(rows.get(TOTALS), codec)?.bytes, bytes);
  }

  #anyGroup(): { group?: string } {
    return this.#isLimited
      ? this.#pick([{}, { group: "a" }, { group: "0" }])
      : {};
  }

  #anyId(): string {
    return this.#pick([...this.model.jobs.keys(), "unknown"]);
  }

  #int(count: number): number {
    return Math.floor(this.#random() * count);
  }

  #pick<T>(all: readonly T[]): T {
    return all[this.#int(all.length)] as T;
  }

  #settle<T>(promise: Promise<T>): Promise<T> {
    return this.#cluster.clock.settle(promise);
  }
}
