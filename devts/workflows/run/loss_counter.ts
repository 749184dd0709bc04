/**
 * Counts the servers that were lost while they executed a run, so that a run that crashes them pauses, and at last fails.
 * A server counts itself before it executes the run, and clears the count once no step runs.
 */
import { MAX_LOSSES } from "../../work/attempts/losses.ts";
import {
  type Head,
  isUnderWay,
  LOSSES,
  type Losses,
  STEP,
  type StepRow,
} from "../rows.ts";
import type { RunError } from "../types.ts";
import type { RemoteSteps } from "./remote_steps.ts";
import type { StoredRun } from "./stored_run.ts";

/**
 * Number of losses from which a run pauses for a random time, and the longest first pause, in ms. Otherwise the runs of
 * a server would resume together, and all fail with the one that crashes it.
 */
const FREE_LOSSES = 3;
const LOSS_PAUSE = 2_000;
/** Interval at which such a run checks whether its remote steps have ended, in ms. */
const REMOTE_CHECK = 1_000;

export class LossCounter {
  readonly #run: StoredRun;
  readonly #remote: RemoteSteps;
  readonly #fail: (error: RunError) => void;

  /** `fail` fails the run. */
  constructor(
    run: StoredRun,
    remote: RemoteSteps,
    fail: (error: RunError) => void,
  ) {
    this.#run = run;
    this.#remote = remote;
    this.#fail = fail;
  }

  /** `true` if the run has lost several servers without progress. */
  get isSuspect(): boolean {
    return this.#losses.count > FREE_LOSSES;
  }

  /** Counts this server as lost, until it shows otherwise. Returns false if the run may not execute now. */
  countServer({ state }: Head): boolean {
    const { wallClock, random } = this.#run.context.scope;
    const { count, pausedUntil } = this.#losses;
    // The former owner still executes steps, so it is not lost. A suspect run waits for them, as their loss must pause it.
    if (this.#remote.size > 0) {
      if (count < FREE_LOSSES) this.#set({ count });
      else this.#run.plan(state, wallClock() + REMOTE_CHECK);
      return count < FREE_LOSSES;
    }
    if (count >= MAX_LOSSES) {
      const message =
        `it has lost ${MAX_LOSSES} servers before its interrupted steps ended. Its code may crash them or block their event loop, or a step takes longer than deploys allow`;
      this.#fail({ name: "Error", message });
      return false;
    }
    const pause = count < FREE_LOSSES
      ? 0
      : random() * LOSS_PAUSE * 2 ** (count - FREE_LOSSES);
    const until = pausedUntil ?? Math.floor(wallClock() + pause);
    const isPaused = until > wallClock();
    this.#set(isPaused ? { count, pausedUntil: until } : { count: count + 1 });
    if (isPaused) this.#run.plan(state, until);
    return !isPaused;
  }

  /** Counts only this server, as a step has ended. */
  progressed(): void {
    if (this.#losses.count !== 1) this.#set({ count: 1 });
  }

  /** Stores the current executors. With `hasLost`, it counts a lost one. */
  storeExecutors(hasLost = false): void {
    const losses = this.#losses;
    this.#set({ ...losses, count: losses.count + Number(hasLost) });
  }

  /** Clears the count, unless a step was interrupted: then the next execution counts a loss. */
  clearUnlessInterrupted(): void {
    const rows = this.#run.store.entries<StepRow>(STEP);
    if (rows.some(([, row]) => isUnderWay(row))) this.storeExecutors();
    else this.clear();
  }

  clear(): void {
    this.#run.store.delete(LOSSES);
  }

  get #losses(): Losses {
    return this.#run.store.get<Losses>(LOSSES) ?? { count: 0 };
  }

  #set(losses: Losses): void {
    const { context: { processes, shutdown }, object, store } = this.#run;
    const hasClosed = shutdown.hasBegun || undefined;
    const own = { epoch: object.token, process: processes.self, hasClosed };
    const executors = [...this.#remote.executors, own];
    store.set(LOSSES, { ...losses, executors });
  }
}
