/** The steps that earlier owners of a run still execute, as its owner follows them: see `reports.ts`. */
import type { RepeatReason } from "@devts/node/internal";
import type { KeyStore } from "@devts/node/objects/internal";
import { pause } from "@devts/routing/clock";
import type { Published } from "../../work/attempts/published.ts";
import { LeaseTimer } from "../../work/workers/lease_timer.ts";
import {
  type Executor,
  isUnderWay,
  LOSSES,
  type Losses,
  STEP,
  type StepRow,
  type StoredValue,
  titleOfStep,
} from "../rows.ts";
import type { WorkflowContext } from "./context.ts";
import type { AttemptReport, Report } from "./reports.ts";

/** Interval at which leases are checked, in ms. */
const CHECK = 1_000;
/** The executor of the steps in rows of 0.5.0, which name none. */
const UNNAMED: Executor = { epoch: 0, process: "" };

/** The run, as its remote steps use it. */
export interface FollowingRun {
  readonly id: string;
  readonly epoch: number;
  readonly store: KeyStore;
  /** Returns the highest `order` so far. */
  lastOrder(): number;
  /** Stores the row of a step that is not remote, or no longer. */
  setRow(key: string, row: StepRow): void;
  /** Adds what a step has published to the outbox. */
  post(items: Published): void;
  /** Stores `executors`. `hasLost`: steps have ended without an outcome. */
  changed(hasLost: boolean): void;
  /** Is called if the function of an executor has returned after all ends so far. */
  returned(result: StoredValue): void;
}

interface Remote {
  readonly executor: Executor;
  /** The rows of its steps. */
  readonly steps: Map<string, StepRow>;
  readonly lease: LeaseTimer;
}

export class RemoteSteps {
  readonly #context: WorkflowContext;
  readonly #run: FollowingRun;
  /** The executors by their epochs. */
  readonly #all = new Map<number, Remote>();
  /** Ends the checks; `null` while there are none. */
  #checks: AbortController | null = null;

  constructor(context: WorkflowContext, run: FollowingRun) {
    this.#context = context;
    this.#run = run;
    const losses = run.store.get<Losses>(LOSSES);
    for (const [key, row] of losses ? run.store.entries<StepRow>(STEP) : []) {
      if (!isUnderWay(row)) continue;
      const executor = losses?.executors
        ? losses.executors.find(({ epoch }) => epoch === row.epoch)
        : UNNAMED;
      if (!executor || executor.epoch === run.epoch) continue;
      this.#remoteOf(executor).steps.set(key, row);
    }
  }

  /** Number of steps. */
  get size(): number {
    let size = 0;
    for (const { steps } of this.#all.values()) size += steps.size;
    return size;
  }

  get executors(): Executor[] {
    return Array.from(
      this.#all.values(),
      ({ executor, lease: { silence } }) => ({ ...executor, silence }),
    );
  }

  has(key: string): boolean {
    return this.#all.values().some(({ steps }) => steps.has(key));
  }

  /** Gives up the steps of lost executors, now and from now on. */
  check(): void {
    for (const remote of this.#all.values()) {
      const reason = this.#whyLost(remote);
      if (!reason) continue;
      const ends = Array.from(remote.steps, ([key, row]) => (
        { key, row: { ...row, epoch: undefined }, abandoned: reason }
      ));
      this.#end(remote, ends);
    }
    if (this.#all.size === 0) this.clear();
    else if (!this.#checks) this.#checkFromNow();
  }

  /** Stores the ends in a report. Returns true if its executor has further steps. */
  receive(
    { process, epoch, ends }: Report,
    items: readonly Published[],
  ): boolean {
    const remote = this.#all.get(epoch);
    if (remote?.executor.process !== process) return false;
    remote.lease.renew(this.#context.scope.clock.now());
    if (ends.length > 0) this.#end(remote, ends, items);
    this.check();
    return this.#all.has(epoch);
  }

  /** Forgets all steps, and ends the checks. */
  clear(): void {
    this.#all.clear();
    this.#checks?.abort();
    this.#checks = null;
  }

  #remoteOf(executor: Executor): Remote {
    const { epoch, silence = 0 } = executor;
    const now = this.#context.scope.clock.now();
    return this.#all.getOrInsertComputed(epoch, () => ({
      executor,
      steps: new Map(),
      lease: new LeaseTimer(
        this.#context.rules.lease,
        now,
        silence,
        () => this.#run.changed(false),
      ),
    }));
  }

  #whyLost({ executor, lease }: Remote): RepeatReason | null {
    const { processes, rules, scope: { clock } } = this.#context;
    if (executor === UNNAMED) return "failover";
    if (executor.hasClosed) return "shutdown";
    if (processes.hasExited(executor.process)) return "exit";
    const isGivenUp = rules.isDefaultLease &&
      processes.isPresumedDead(executor.process);
    if (isGivenUp) return "lease";
    return lease.check(clock.now()) ? null : "lease";
  }

  async #checkFromNow(): Promise<void> {
    const { processes, scope: { clock } } = this.#context;
    const { signal } = this.#checks = new AbortController();
    processes.onExit(() => this.check(), signal);
    while (!signal.aborted) {
      await pause(clock, CHECK, signal);
      if (!signal.aborted) this.check();
    }
  }

  /** Turns the end of a step into an interruption if the database may have lost its transaction. */
  #checked(end: AttemptReport, steps: Remote["steps"]): AttemptReport {
    const { key, commit } = end;
    const row = steps.get(key);
    if (!row || !commit || this.#context.rely(commit)) return end;
    return { key, row: { ...row, epoch: undefined }, abandoned: "failover" };
  }

  #end(
    { executor, steps }: Remote,
    ends: readonly AttemptReport[],
    items: readonly Published[] = [],
  ): void {
    const run = this.#run;
    let order = run.lastOrder();
    let hasLost = false;
    let returned: StoredValue | undefined;
    for (const [at, end] of ends.entries()) {
      const { key, row, next, patches = [], result, abandoned } = this.#checked(
        end,
        steps,
      );
      if (!steps.delete(key)) continue;
      if (row.value) run.post(items[at] ?? []);
      run.setRow(key, row.order ? { ...row, order: ++order } : row);
      for (const patch of order === row.order ? patches : []) {
        if (!run.store.has(patch[0])) run.setRow(...patch);
      }
      // After the same ends, the same code asks for the same step. So other code shows, as it does in a replay.
      if (next && order === row.order && !run.store.has(next[0])) {
        run.setRow(...next);
      }
      returned = order === row.order ? result : undefined;
      if (!abandoned) continue;
      hasLost = true;
      this.#context.repeats.add(titleOfStep(run.id, key), abandoned);
    }
    if (steps.size === 0) this.#all.delete(executor.epoch);
    run.changed(hasLost);
    if (returned) run.returned(returned);
  }
}
