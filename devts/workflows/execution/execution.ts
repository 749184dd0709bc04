/**
 * One execution of the function of a run. It is a cache: the next one replays the history to the same point.
 * `../README.md` has the reason for each rule.
 *
 * The function only runs in **turns**. A turn is a task of the event loop that starts the function or settles one
 * step, together with the microtasks that follow. Between turns, `advance` stores what has ended, and begins what
 * the function has asked for:
 *
 * ```text
 *             ┌─► waits ──┬──────────────────────┐
 *   asked ────┤     ▲     ▼                      ▼
 *     │       └─────┼─► ready ─► running ─► ended ─► settled in a turn
 *     │             └──── retry ───┘             ▲
 *     └────────── the history has its end ───────┘
 * ```
 *
 * A step that an earlier owner still executes counts as running. After this node has lost the run in turn, the
 * execution is **detached**: its steps go on and its function sees their ends, but nothing is stored or begun.
 */
import { OVERDUE, type StepRow, type StoredValue } from "../rows.ts";
import type { RunError, RunState } from "../types.ts";
import { Advice, SUCCESSOR } from "./advice.ts";
import { Attempts } from "./attempts.ts";
import { type Call, isChild, isDo } from "./calls.ts";
import { Children } from "./children.ts";
import type { WorkflowContext } from "../run/context.ts";
import type { ExecutedRun } from "./executed_run.ts";
import { Invocation, ONLY_STEPS } from "./invocation.ts";
import type { KeyedRow } from "./patches.ts";
import { Journal } from "./journal.ts";
import { Readers } from "./readers.ts";
import { Replay } from "./replay.ts";
import { Scheduler } from "./scheduler.ts";
import { Waits } from "./waits.ts";

/** Longest time between two calls of {@linkcode ExecutedRun.working}, in ms. */
const RENEWAL = OVERDUE / 6;
/** Interval at which a run that starts no steps checks whether it stays after all, in ms. */
const LEAVING_CHECK = 1_000;

/** The end of an execution. */
export interface Outcome {
  readonly state: Exclude<RunState, "running">;
  readonly value?: StoredValue;
  readonly error?: RunError;
  /** What the function has thrown. */
  readonly thrown?: unknown;
}

/** What a replay has got from `step.patched`, without the retired patches. */
export interface Branches {
  readonly answers: readonly (readonly [name: string, isPatched: boolean])[];
  /** `false` if the function has not asked for all steps of the history. */
  readonly matches: boolean;
}

export class Execution {
  readonly #context: WorkflowContext;
  readonly #run: ExecutedRun;
  readonly #replay: Replay;
  readonly #journal: Journal;
  readonly #scheduler: Scheduler;
  readonly #readers: Readers;
  readonly #advice: Advice;
  readonly #children: Children;
  readonly #attempts: Attempts;
  #hasStarted = false;
  #prepared: Promise<void> | null = null;
  readonly #invocation: Invocation;
  #isStopped = false;
  #isDetached = false;
  #outcome: Outcome | null = null;
  /** Lets `advance` go on; `null` unless it waits for running steps. */
  #continue: (() => void) | null = null;

  constructor(context: WorkflowContext, run: ExecutedRun) {
    this.#context = context;
    this.#run = run;
    this.#readers = new Readers(run.inbox);
    this.#advice = new Advice(context, run.id);
    const waits = new Waits(this.#readers);
    this.#replay = new Replay(run.store);
    const journal = this.#journal = new Journal(context, run, this.#replay);
    const children = this.#children = new Children(context, run, journal);
    const attempts = this.#attempts = new Attempts(
      context,
      run,
      journal,
      waits,
      () => this.#continue?.(),
    );
    this.#scheduler = new Scheduler(context, {
      own: run.own,
      journal,
      attempts,
      children,
      waits,
      advice: this.#advice,
    });
    this.#invocation = new Invocation(context, {
      run,
      replay: this.#replay,
      journal,
      readers: this.#readers,
      advice: this.#advice,
    }, {
      hasOutcome: () => this.#outcome !== null,
      asked: (call) => this.#asked(call),
      ended: (outcome) => this.#ended(outcome),
      fail: (error) => this.#fail(error),
      progressed: (value) => this.#progressed(value),
    });
    if (this.#replay.left > 0) context.counts.replays++;
  }

  get hasFailed(): boolean {
    return this.#outcome?.state === "failed";
  }

  /** The highest `order` so far. */
  get lastOrder(): number {
    return this.#journal.lastOrder;
  }

  /** Number of steps that await the answer of a child. */
  get openCalls(): number {
    return this.#children.size;
  }

  /** Number of messages that waits have taken, and that the function has not seen. */
  get keptMessages(): number {
    return this.#readers.kept;
  }

  /** Lets the function ask for its first steps ahead of `advance`. None begins yet. */
  prepare(): void {
    this.#prepared = this.#takeTurns().then(() => void (this.#prepared = null));
  }

  /**
   * Runs until no step does. Resolves to the outcome, to the time at which there is work again, or to `null`
   * after `stop` or `detach`.
   */
  async advance(): Promise<Outcome | number | null> {
    const { scope } = this.#context;
    if (this.#prepared) await this.#prepared;
    for (;;) {
      while (this.#hasTurn) await this.#takeTurns();
      if (this.#isStopped || this.#isDetached) return null;
      this.#journal.save();
      const isBlocked = this.#replay.left > 0;
      if (isBlocked && this.#attempts.underWay === 0) {
        const error = this.#replay.mismatch(
          this.#outcome,
          this.#scheduler.firstAsked,
        );
        return { state: "blocked", error };
      }
      this.#run.working(this.#attempts.takeProgress());
      if (isBlocked) {
        await this.#pause(Infinity);
        continue;
      }
      // A run that ends compensates for nothing.
      if (!this.#outcome) {
        this.#advice.checkAbandoned(() => this.#children.abandoned);
      }
      const isOver = this.#isOver();
      const isCancelling = this.#run.isCancelling() &&
        !this.#scheduler.isShielded;
      const isHeld = isCancelling || isOver;
      // To cancel a run is also the way out if its step crashes servers.
      if (isCancelling && this.#run.isSuspect()) {
        this.#attempts.forgetInterrupted();
      }
      if (isHeld && this.#attempts.hasInterrupted) {
        if (!this.#run.isLeaving()) {
          this.#attempts.repeatInterrupted(this.#run.isCancelling());
        } else if (this.#attempts.underWay === 0) return scope.wallClock();
      }
      if (isOver && this.#attempts.underWay === 0) return this.#conclude();
      if (isCancelling && !isOver) {
        this.#children.cancelAll();
        this.#journal.save();
      }
      const isStill =
        this.#attempts.underWay + Number(this.#children.holdsCancel) === 0;
      if (isCancelling && isStill) {
        this.#scheduler.rejectOpen();
        this.#run.told();
      } else if (!isHeld) {
        this.#scheduler.begin(this.#outcome !== null, () => this.#checkSize());
      }
      if (this.#hasTurn || this.#journal.hasUnsaved) continue;
      if (this.#isOver() !== isOver) continue;
      const due = isHeld ? Infinity : this.#scheduler.due;
      if (this.#attempts.underWay > 0) {
        await this.#pause(due - scope.wallClock());
      } else if (this.#attempts.hasReady && !isHeld) return scope.wallClock();
      else if (this.#journal.open.size > 0) return due;
      else this.#fail(ONLY_STEPS);
    }
  }

  /** Returns the outcome. A call that the function has not awaited is still made, as a `do` is. */
  #conclude(): Outcome | null {
    if (this.#outcome?.state !== "done") return this.#outcome;
    for (const call of this.#children.start(true)) {
      this.#advice.notAwaited(call);
    }
    this.#journal.save();
    return this.#outcome;
  }

  /** Returns the rows that a retry of the failed run deletes. */
  retriable(): KeyedRow[] {
    return this.#invocation.retriable();
  }

  /** Notes that a message with this name has arrived. */
  received(name: string): void {
    this.#readers.received(name);
    this.#continue?.();
  }

  /** Takes a row that was stored for a remote step, for the step that follows it, or for an answer. */
  adopt(key: string, row: StepRow): void {
    if (!this.#scheduler.adopt(key, row)) this.#replay.add(key, row);
    this.#continue?.();
  }

  /** Aborts the steps that run. The others are rejected once these have ended. */
  cancel(): void {
    this.#attempts.cancel();
    this.#continue?.();
  }

  /** Ends the execution. It stores nothing from now on, and its open promises stay pending. */
  stop(reason: Error): void {
    this.#isStopped = true;
    this.#journal.progress.discard();
    this.#attempts.abandon(reason);
    this.#continue?.();
  }

  /** Lets the running steps go on, as the run has another owner. */
  detach(): void {
    this.#isDetached = true;
    this.#continue?.();
  }

  /** After `detach`: resolves once the function has seen all ends. */
  async catchUp(): Promise<void> {
    while (this.#hasTurn) await this.#takeTurns();
  }

  /** Replays the history in place of `advance`, and stores and begins nothing. */
  async branches(): Promise<Branches> {
    this.detach();
    await this.catchUp();
    return {
      answers: this.#replay.patches.needed,
      matches: this.#replay.left === 0,
    };
  }

  // Turns

  get #hasTurn(): boolean {
    if (this.#isStopped) return false;
    return !this.#hasStarted || !this.#outcome && this.#journal.unseen > 0;
  }

  #takeTurns(): Promise<void> {
    const expected = Number(!this.#hasStarted) + this.#journal.unseen +
      this.#replay.left;
    return this.#invocation.inTurns(expected, () => {
      if (!this.#hasTurn) return;
      if (this.#hasStarted) return this.#invocation.settleNext();
      this.#hasStarted = true;
      this.#invocation.start();
    });
  }

  #asked(call: Call): void {
    // Another branch may ask for work after the return, in the same turn.
    if (this.#outcome && (isDo(call) || isChild(call))) {
      this.#run.own.conclude(this.#invocation.turn, undefined);
    }
    this.#scheduler.place(call);
  }

  #ended(outcome: Outcome): void {
    const { value } = this.#outcome ??= outcome;
    // Only an owner can start the calls that are left.
    if (value && this.#isOver() && !this.#children.hasUnstarted) {
      this.#run.own.conclude(this.#invocation.turn, value);
    }
  }

  #progressed(value: unknown): void {
    if (this.#isStopped || this.#isDetached) return;
    this.#journal.progress.fromStep(
      value,
      this.#invocation.turn,
      () => this.#continue?.(),
    );
  }

  #checkSize(): boolean {
    const { store, inbox } = this.#run;
    const { maxBytes } = this.#context.rules;
    if (store.size - inbox.bytes <= maxBytes) return true;
    this.#exceed(
      `${maxBytes} bytes: store large results elsewhere, or ${SUCCESSOR}`,
    );
    return false;
  }

  #exceed(limit: string): void {
    const message = `the run has more than ${limit}`;
    this.#fail({ name: "RangeError", message });
  }

  /** Ends the run for a mistake that its function cannot handle. */
  #fail(error: RunError): void {
    const before = this.#outcome;
    if (before && (before.state !== "done" || this.#isStopped)) return;
    this.#outcome = { state: "failed", error };
    if (this.#isStopped) {
      return this.#run.strayed(error, this.#journal.lastOrder);
    }
    if (this.#isDetached) return;
    this.#continue?.();
    this.#run.wake();
  }

  // Between turns

  /** Returns true if no step may begin any more. After a return, those that have work still finish it. */
  #isOver(): boolean {
    return this.#outcome !== null &&
      (this.#outcome.state !== "done" || !this.#journal.hasOpenWork);
  }

  /** Waits until something has happened, or for a time in ms. */
  async #pause(time: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const { clock } = this.#context.scope;
    const limit = this.#run.isLeaving() ? LEAVING_CHECK : RENEWAL;
    const cancel = clock.after(Math.max(0, Math.min(time, limit)), resolve);
    this.#continue = resolve;
    await promise;
    this.#continue = null;
    cancel();
  }
}
