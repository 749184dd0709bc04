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
import { callHandler, quoted } from "@devts/node/internal";
import { PermanentError } from "../../work/attempts/errors.ts";
import {
  hasFailed,
  INPUT,
  keptBy,
  OVERDUE,
  STEP,
  type StepRow,
  type StoredValue,
} from "../rows.ts";
import type { RunError, RunState, Step } from "../types.ts";
import {
  errorOf,
  readValue,
  resultOf,
  storeError,
  storeValue,
} from "../values.ts";
import { Advice, SUCCESSOR } from "./advice.ts";
import { Attempts } from "./attempts.ts";
import {
  type Call,
  isChild,
  isDo,
  messageNameFor,
  type Request,
  stepOf,
} from "./calls.ts";
import { Children } from "./children.ts";
import type { WorkflowContext } from "../run/context.ts";
import type { ExecutedRun } from "./executed_run.ts";
import { Journal } from "./journal.ts";
import { Races } from "./races.ts";
import { Readers } from "./readers.ts";
import { Replay } from "./replay.ts";
import { Scheduler } from "./scheduler.ts";
import { Turns } from "./turns.ts";
import { Waits } from "./waits.ts";

/** Longest time between two calls of {@linkcode ExecutedRun.working}, in ms. */
const RENEWAL = OVERDUE / 6;
/** Interval at which a run that starts no steps checks whether it stays after all, in ms. */
const LEAVING_CHECK = 1_000;

const ONLY_STEPS: RunError = {
  name: "TypeError",
  message:
    "the function awaits something that is not a step, which a replay cannot repeat: move it into step.do()",
};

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
  /** Number of steps that the function has asked for. */
  #total = 0;
  /** Number of steps that it was refused. */
  #refused = 0;
  readonly #journal: Journal;
  readonly #scheduler: Scheduler;
  readonly #readers: Readers;
  readonly #advice: Advice;
  readonly #races = new Races((loser) => this.#advice.reached(loser));
  readonly #children: Children;
  readonly #attempts: Attempts;
  /** The `order` of the last end that the function has seen. */
  #lastSettled = 0;
  /** The `order` of the last end in whose turn the function has asked for a step. */
  #lastFollowed = -1;
  /** `true` once it has reached a step whose result is lost. */
  #hasLostResult = false;
  #hasStarted = false;
  #prepared: Promise<void> | null = null;
  readonly #turns: Turns;
  #isStopped = false;
  #isDetached = false;
  #outcome: Outcome | null = null;
  /** The errors that `cancel` has caused. */
  readonly #cancellations = new WeakSet<object>();
  /** Lets `advance` go on; `null` unless it waits for running steps. */
  #continue: (() => void) | null = null;

  constructor(context: WorkflowContext, run: ExecutedRun) {
    this.#context = context;
    this.#run = run;
    this.#readers = new Readers(run.inbox);
    this.#advice = new Advice(context, run.id);
    this.#turns = new Turns(context.scope.clock, {
      // The run goes on, as its function may still await the promise.
      unhandled: (reason) => {
        if (this.#isCancellation(reason)) return;
        context.log.unhandledRejection(run.id, reason);
      },
      drew: (source) => this.#advice.drew(source),
    });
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

  /**
   * Of a failed run: returns the failed steps after which the function has asked for no other. Any later step may
   * rest on a failure, if only through a variable. A lost result counts once the error of the run has explained it.
   * It also returns the patches that follow these failures, which a retry may not reach.
   */
  retriable(): (readonly [string, StepRow])[] {
    return this.#run.store.entries<StepRow>(STEP).filter(([key, row]) =>
      hasFailed(row) && !row.isCancelled &&
        (row.isLost ? this.#hasLostResult : row.order > this.#lastFollowed) ||
      this.#replay.patches.isAfter(key, this.#lastFollowed)
    );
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
    return this.#turns.batch(expected, () => this.#turn());
  }

  #turn(): void {
    if (!this.#hasTurn) return;
    this.#turns.begin();
    const next = this.#journal.nextEnd();
    this.#races.beginTurn(next?.[0].interest);
    if (!this.#hasStarted) return void this.#start();
    if (!next) return;
    const [call, row] = next;
    this.#lastSettled = row.order ?? 0;
    this.#advice.settled(call);
    const kept = call.interest.hasLost && keptBy(row);
    if (kept) {
      return this.#readers.keep(
        call,
        kept.name,
        () => this.#resolve(call, row),
      );
    }
    if (!hasFailed(row)) return this.#resolve(call, row);
    if (row.isLost) return this.#lose(row.error);
    const error = errorOf(row.error);
    if (row.isCancelled) this.#cancellations.add(error);
    else this.#advice.failed();
    call.interest.state = "rejected";
    call.reject(error);
  }

  #resolve(call: Call, row: StepRow): void {
    // A replay does not repeat a use inside a step, so the history must show it.
    if (row.kept) this.#journal.change(call, { kept: undefined });
    const message = messageNameFor(call, row.message);
    const result = resultOf(this.#context.payloads, { ...row, message });
    call.interest.state = "resolved";
    // The application names the type of the result.
    call.resolve(result as never);
  }

  async #start(): Promise<void> {
    const { run, payloads } = this.#context;
    this.#hasStarted = true;
    let outcome: Outcome;
    try {
      const bytes = this.#run.store.get<Uint8Array>(INPUT) ?? new Uint8Array();
      const step = { ...this.#stepOf(false), shielded: this.#stepOf(true) };
      // `start` has checked the type of the input.
      const input = readValue(payloads, { bytes }) as never;
      const result: unknown = await callHandler(run, step, input);
      const value = storeValue(payloads, result, "The result of the run");
      outcome = { state: "done", value };
    } catch (error) {
      outcome = this.#isCancellation(error)
        ? { state: "cancelled" }
        : { state: "failed", error: storeError(error), thrown: error };
    }
    if (!this.#turns.isActive) return this.#fail(ONLY_STEPS);
    const { value } = this.#outcome ??= outcome;
    // Only an owner can start the calls that are left.
    if (value && this.#isOver() && !this.#children.hasUnstarted) {
      this.#run.own.conclude(this.#lastSettled, value);
    }
  }

  #stepOf(isShielded: boolean): Step["shielded"] {
    return stepOf(this.#context.scope, {
      runId: this.#run.id,
      ask: (name, request) => this.#ask(name, request, isShielded),
      patched: (name, isRetired) => this.#patched(name, isRetired),
      progress: (value) => this.#report(value),
    });
  }

  /** The step has had its effect, so the function must not take it for a failure. */
  #lose(error: RunError): void {
    this.#hasLostResult = true;
    this.#fail(error);
  }

  #isCancellation(error: unknown): boolean {
    if (!(error instanceof Error)) return false;
    const causes = error instanceof AggregateError ? error.errors : [];
    return [error, error.cause, ...causes].some((one: unknown) =>
      one instanceof Error && this.#cancellations.has(one)
    );
  }

  #ask(name: string, request: Request, isShielded: boolean): Promise<never> {
    const { promise, resolve, reject } = Promise.withResolvers<never>();
    // A step that fails before it is awaited must not end the process.
    promise.catch(() => {});
    const interest = this.#races.watchStep(promise);
    if (!this.#turns.isActive || !this.#hasRoom()) {
      this.#rejectSoon(reject, this.#refuse(name));
      return promise;
    }
    const { key, row } = this.#replay.next(name);
    const [n, isFirst] = [this.#total, this.#lastFollowed < this.#lastSettled];
    if (!this.#outcome) this.#lastFollowed = this.#lastSettled;
    // It is a call of the kind of its request.
    const call = {
      name,
      key,
      n,
      turn: this.#lastSettled,
      isFirst,
      request,
      isShielded,
      row,
      interest,
      resolve,
      reject,
    } as Call;
    this.#advice.asked(call);
    if (!this.#replay.match(call)) return promise;
    if (isFirst && !row) this.#run.own.follow(this.#lastSettled, call);
    // Another branch may ask for work after the return, in the same turn.
    if (this.#outcome && (isDo(call) || isChild(call))) {
      this.#run.own.conclude(this.#lastSettled, undefined);
    }
    this.#scheduler.place(call);
    return promise;
  }

  #patched(name: string, isRetired: boolean): boolean {
    const { answers } = this.#replay.patches;
    const known = answers.get(name);
    if (known !== undefined) return known;
    if (!this.#turns.isActive) throw this.#refuse(name);
    const turn = this.#lastSettled;
    const now = this.#context.scope.wallClock();
    const place = { n: this.#total, turn, now, isRetired };
    const added = this.#replay.matchPatch(name, place);
    if (added) this.#run.own.patch(turn, added);
    return answers.get(name) === true && this.#hasRoom();
  }

  #report(value: unknown): void {
    const turn = this.#lastSettled;
    if (this.#turns.isActive) this.#journal.progress.fromTurn(value, turn);
    else if (!this.#isStopped && !this.#isDetached) {
      this.#journal.progress.fromStep(value, turn, () => this.#continue?.());
    }
  }

  /** Fails the run, as a replay would not ask for this step, or the history has no room for it. Returns the error of the step. */
  #refuse(name: string): Error {
    const why = this.#turns.isActive
      ? "does not fit into the history of its run"
      : "was asked for inside another step, or after awaiting something that is not a step: use `step` only in the function of the workflow, and await only steps there";
    const message = `the step ${quoted(name)} ${why}`;
    this.#fail({ name: "TypeError", message });
    return new PermanentError(message);
  }

  /** Rejects a refused step, so that `finally` frees what the function holds. A loop that catches this must still end. */
  #rejectSoon(reject: (error: Error) => void, error: Error): void {
    if (++this.#refused > this.#context.rules.maxSteps) return;
    this.#turns.batch(1, () => reject(error));
  }

  /** Counts a step, and fails the run if its history is too long. */
  #hasRoom(): boolean {
    const { maxSteps } = this.#context.rules;
    this.#total++;
    if (this.#replay.left === 0) this.#advice.grown(this.#total);
    if (this.#total > maxSteps) this.#exceed(`${maxSteps} steps: ${SUCCESSOR}`);
    return this.#total <= maxSteps;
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
