/** One run: the servers start, clients send requests while faults happen, all faults end, and the data is checked. */
import { resetOrigins } from "@devts/node/objects/internal";
import type { VirtualClock } from "@devts/routing/testing";
import { Clients } from "./clients.ts";
import { Cluster, type Director } from "./cluster.ts";
import { type EventLoop, on, type Run } from "./event_loop.ts";
import { inflict } from "./faults.ts";
import {
  BEGINS,
  CHECK,
  type Journal,
  type Moment,
  nameOf,
  type Remark,
  WORK,
} from "./journal.ts";
import { type Counts, fits, type Planned } from "./plan.ts";
import type { Server } from "./server.ts";
import type { AnyOptions } from "./types.ts";

/** Time without faults and requests before the check, in ms. */
const SETTLE = 10_000;
/** Further times that a failing check gets, in ms. Work that is only late is no mistake. */
const GRACE = [10_000, 30_000, 50_000];
/** Maximum time that work gets to recover from the last fault, in ms. */
const RECOVERY = GRACE.reduce((sum, time) => sum + time, SETTLE);
/** Time that a failing check skips for a retry, in ms. A backoff doubles up to an hour, plus jitter. */
const BACKOFF = 7_200_000;
/** Maximum time of a run without what it skips, in ms. */
const LIMIT = 1_200_000;
/** Maximum number of starts that fail in a run. Those during all its partitions stay below it. */
const MAX_STARTS = 150;

/** What all runs of a search share. */
export interface Stage {
  readonly options: AnyOptions;
  readonly loop: EventLoop;
  /** Shows the progress. */
  readonly show: (text: string) => void;
  /** With `true`, a check that fails is not repeated. */
  readonly isHasty?: boolean;
  /** The run without faults, once it has ended. */
  readonly calm?: { readonly counts: Counts; readonly promising: Set<string> };
}

/** What a run has shown. It keeps no server alive. */
export interface Outcome {
  readonly seed: number;
  readonly ids: readonly string[];
  readonly failure: { readonly where: string; readonly error: unknown } | null;
  /** The faults whose moments have come. */
  readonly fired: readonly Planned[];
  readonly counts: Counts;
  /** The handlers and calls of `env` that have run, also where no fault can meet them. */
  readonly seen: ReadonlySet<string>;
  /** The handlers with a job, a message or a step that had not succeeded at the check. */
  readonly unfinished: readonly string[];
  readonly promising: Set<string>;
  readonly journal: Pick<Journal, "lines" | "dropped">;
  /** A hash of all timers and packets before the check. */
  readonly hash: string;
}

/** @throws {Error} If the application has waited for real I/O. */
export async function tryPlan(
  stage: Stage,
  seed: number,
  plan: readonly Planned[],
): Promise<Outcome> {
  const { loop } = stage;
  const trial = new Trial(stage, seed, plan);
  resetOrigins();
  await loop.drive(trial).finally(resetOrigins);
  if (loop.escaped === null) return trial.outcome;
  throw new Error(
    `Cannot simulate the application: ${loop.escaped} has waited for real I/O or a real timer. ` +
      "Put a fake of that system into `env`, and load files and modules before the simulation. " +
      "A timer function that a module has saved, as with promisify(setTimeout), stays real: call the global setTimeout at each wait",
  );
}

class Trial implements Director, Run {
  readonly options: AnyOptions;
  readonly loop: EventLoop;
  readonly promising: Set<string>;
  readonly clock: VirtualClock;
  hasEnded = false;
  readonly #seed: number;
  readonly #plan: readonly Planned[];
  readonly #calm: Counts | undefined;
  readonly #cluster: Cluster;
  readonly #clients: Clients;
  readonly #counts = new Map<string, Moment & { count: number }>();
  readonly #seen = new Set<string>();
  readonly #fired: Planned[] = [];
  readonly #grace: readonly number[];
  #hash: string | undefined;
  #failure: Outcome["failure"] = null;
  #phase: "setup" | "run" | "check" | "end" = "setup";
  /** Number of moments so far that the run without faults lacks. */
  #novel = 0;
  /** The faults and actions that have not ended. */
  readonly #open = new Set<Planned>();
  #endOfFault = -Infinity;
  #failedStarts = 0;
  /** The jobs, messages and steps that have begun and not succeeded, with their handlers. They may still run again. */
  readonly #unfinished = new Map<string, string>();
  #unfinishedAtCheck: readonly string[] = [];

  constructor(stage: Stage, seed: number, plan: readonly Planned[]) {
    ({ options: this.options, loop: this.loop } = stage);
    [this.#seed, this.#plan, this.#calm] = [seed, plan, stage.calm?.counts];
    this.#grace = stage.isHasty ? [] : GRACE;
    this.promising = new Set(stage.calm?.promising);
    this.#cluster = new Cluster(this, seed);
    this.#clients = new Clients(this.#cluster, this.loop, this.#recover);
    this.clock = this.#cluster.network.clock;
    this.loop.place = null;
    this.#play().then(() => this.#end(), (error) => this.fail(error));
    this.#limit(0);
  }

  get outcome(): Outcome {
    const { ids, journal: { lines, dropped }, network } = this.#cluster;
    return {
      seed: this.#seed,
      ids,
      failure: this.#failure,
      fired: this.#fired,
      counts: this.#counts,
      seen: this.#seen,
      unfinished: this.#unfinishedAtCheck,
      promising: this.promising,
      journal: { lines, dropped },
      hash: this.#hash ?? network.hash,
    };
  }

  fail(error: unknown, where = `${this.#phase}()`): void {
    if (this.#phase === "end") return;
    this.#failure = { where, error };
    this.#end();
  }

  cannotStart(error: unknown): void {
    const isHopeless = this.#phase === "setup" ||
      ++this.#failedStarts > MAX_STARTS;
    if (isHopeless) this.fail(error, "the start of a server");
  }

  readonly reach = (
    server: Server,
    moment: Moment,
    remark?: Remark,
  ): Planned | undefined => {
    this.loop.witness(WORK.getStore()?.title ?? moment.subject);
    const name = nameOf(moment);
    // A call that has left a server still arrives.
    if (remark && (server.isAlive || this.loop.place !== server)) {
      const text = remark.text +
        (server.isAlive ? "" : ", sent before it died");
      this.#cluster.journal.note(server.id, { ...remark, text, key: name });
    }
    if (!server.isAlive) return;
    const { task, subject, verb, isOwn } = moment;
    if (task && verb === BEGINS) this.#unfinished.set(task, subject);
    else if (task) this.#unfinished.delete(task);
    if (isOwn && WORK.getStore()?.request !== CHECK) this.#seen.add(subject);
    if (this.#phase !== "run") return;
    const nth = (this.#counts.get(name)?.count ?? 0) + 1;
    this.#counts.set(name, { ...moment, count: nth });
    const novel = this.#calm?.has(name) ? 0 : ++this.#novel;
    const due = this.#plan.filter((one) =>
      one.moment === null
        ? one.nth === novel && fits(one.kind, moment, this.options)
        : one.nth === nth && one.moment === name
    ).map((one) => ({ ...one, moment: name, nth }));
    for (const fault of due) this.#inflict(fault, server);
    return due.find(({ kind }) => kind === "slow" || kind === "error");
  };

  #inflict(fault: Planned, server: Server): void {
    this.#fired.push(fault);
    this.#open.add(fault);
    inflict(fault, server, this.#cluster, this.#clients)
      .catch((error) => this.fail(error, `the action "${fault.kind}"`))
      .finally(() => {
        this.#open.delete(fault);
        this.#endOfFault = this.clock.now();
      });
  }

  async #play(): Promise<void> {
    const cluster = this.#cluster;
    const { outside } = cluster;
    await cluster.start();
    await on(outside, 1_000);
    this.#phase = "run";
    let isRunning = true;
    (async () => {
      for (; isRunning; await on(outside, 400 * cluster.random("time"))) {
        this.#reachAnywhere({ subject: "time", verb: "passes" });
      }
    })();
    const result = await this.options.run(this.#clients);
    this.loop.witness("run()");
    isRunning = false;
    await on(outside, 2_000);
    this.#reachAnywhere({ subject: "the clients", verb: "have finished" });
    await this.#settle();
    this.#phase = "check";
    this.#hash = cluster.network.hash;
    const passes = () => this.#check(result).then(() => true, () => false);
    for (const time of this.#grace) {
      if (this.#unfinished.size === 0 && await passes()) return;
      await on(outside, time);
    }
    await this.#check(result).catch(async (error) => {
      const [tasks, unfinished] = [
        [...this.#unfinished.keys()],
        this.#unfinishedAtCheck,
      ];
      if (tasks.length === 0 || this.#grace.length === 0) throw error;
      await this.#clients.skip(BACKOFF);
      await on(outside, RECOVERY);
      // Data may have expired since. So a pass counts only after a retry, and the first error says more.
      const hasRetried = tasks.some((task) => !this.#unfinished.has(task));
      if (hasRetried && await passes()) return;
      this.#unfinishedAtCheck = unfinished;
      throw error;
    });
  }

  #reachAnywhere(moment: Moment): void {
    const { ready } = this.#cluster;
    const at = Math.floor(ready.length * this.#cluster.random("anywhere"));
    ready[at]?.reach(moment);
  }

  /** Resolves once no fault and no request was open for a while. */
  async #settle(): Promise<void> {
    const cluster = this.#cluster;
    for (let calm = 2_000; calm < SETTLE; calm += 1_000) {
      await on(cluster.outside, 1_000);
      const isBusy = this.#open.size > 0 || this.#clients.open.size > 0 ||
        cluster.ready.length < cluster.ids.length;
      if (isBusy) calm = 0;
    }
    for (const { machine } of cluster.ready) machine.setClock({ offset: 0 });
  }

  /** Resolves once the work so far has had time to recover from faults, or else at the time `end`. */
  readonly #recover = async (end: number): Promise<void> => {
    const settled = this.clock.now() + SETTLE;
    // An action may be the caller, so only faults count.
    const isBusy = (): boolean =>
      this.clock.now() < Math.max(settled, this.#endOfFault + RECOVERY) ||
      [...this.#open].some(({ kind }) => !this.options.actions?.[kind]);
    while (isBusy() && this.clock.now() + 1_000 < end) {
      await on(this.#cluster.outside, 1_000);
    }
  };

  #check(result: unknown): Promise<void> {
    const { env, ready } = this.#cluster;
    this.#unfinishedAtCheck = [...this.#unfinished.values()];
    return WORK.run({ request: CHECK, title: CHECK }, async () => {
      for (const server of ready) {
        await on(server, 0);
        try {
          const end = { env, result, db: server.db };
          if (await this.options.check(server.app, end) !== false) continue;
          throw new Error("it has returned false");
        } finally {
          this.loop.witness(CHECK);
        }
      }
    });
  }

  #limit(skipped: number): void {
    this.clock.after(LIMIT + skipped - this.clock.now(), () => {
      const { open, skipped: now } = this.#clients;
      if (now > skipped) return this.#limit(now);
      const [first] = open;
      const what = first
        ? `"${first.title}" has no answer`
        : "it has not ended";
      const advice = this.#phase === "setup"
        ? "Start the node before you await one of its features, and wait for no real I/O"
        : "A promise may never settle, or wait for real I/O. For long waits, use sim.skip()";
      this.fail(new Error(`${what} after 20 simulated minutes. ${advice}`));
    });
  }

  /** Kills all servers, and lets their last immediates run. */
  #end(): void {
    if (this.#phase === "end") return;
    this.#phase = "end";
    for (const one of this.#cluster.servers.values()) this.#cluster.stop(one);
    this.clock.after(0.01, () => this.hasEnded = true);
  }
}
