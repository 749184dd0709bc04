/**
 * Executes the `do` steps of a run, up to `concurrency` at a time. A step that an earlier owner has begun is **remote**
 * while that process still executes it, and **interrupted** otherwise.
 */
import { Fifo } from "@devts/node/internal";
import { isUnderWay, RETRIED, type StepRow } from "../rows.ts";
import type { WorkflowContext } from "../run/context.ts";
import { errorOf } from "../values.ts";
import { Attempt, type AttemptedRun } from "./attempt.ts";
import { type Call, CANCELLED, type DoCall } from "./calls.ts";
import type { ExecutedRun } from "./executed_run.ts";
import type { Journal } from "./journal.ts";
import type { Waits } from "./waits.ts";

type Run =
  & AttemptedRun
  & Pick<
    ExecutedRun,
    "store" | "epoch" | "own" | "remote" | "confirmed" | "moved" | "isLeaving"
  >;
/** Attempts whose rows must be committed before they start. */
type Batch = readonly (readonly [DoCall, Attempt])[];

export class Attempts {
  readonly #context: WorkflowContext;
  readonly #run: Run;
  readonly #journal: Pick<Journal, "change" | "end">;
  readonly #waits: Pick<Waits, "add">;
  readonly #onEnd: () => void;
  readonly #ready = new Fifo<DoCall>();
  readonly #running = new Set<Attempt>();
  /** The remote steps, by the names of their rows. */
  readonly #remote = new Map<string, DoCall>();
  readonly #interrupted = new Set<DoCall>();
  /** The running attempts that repeat interrupted steps. Each may have caused the crash. */
  readonly #repeats = new Set<Attempt>();
  #hasProgressed = false;

  /** Steps pause in `waits` between two attempts. `onEnd` is called after each attempt. */
  constructor(
    context: WorkflowContext,
    run: Run,
    journal: Pick<Journal, "change" | "end">,
    waits: Pick<Waits, "add">,
    onEnd: () => void,
  ) {
    this.#context = context;
    this.#run = run;
    this.#journal = journal;
    this.#waits = waits;
    this.#onEnd = onEnd;
  }

  /** Number of steps that run, here or on an earlier owner. */
  get underWay(): number {
    return this.#running.size + this.#run.remote.size;
  }

  /** `true` if steps wait in the ready queue. */
  get hasReady(): boolean {
    return this.#ready.size > 0;
  }

  get hasInterrupted(): boolean {
    return this.#interrupted.size > 0;
  }

  /** Takes a step that an earlier execution has begun, and returns its state. */
  inherit(call: DoCall): "remote" | "interrupted" {
    if (this.#run.remote.has(call.key)) {
      this.#remote.set(call.key, call);
      return "remote";
    }
    this.#interrupted.add(call);
    return "interrupted";
  }

  /** Removes and returns the remote step of a row. */
  takeRemote(key: string): DoCall | undefined {
    const call = this.#remote.get(key);
    this.#remote.delete(key);
    return call;
  }

  enqueue(call: DoCall): void {
    this.#ready.push(call);
  }

  clearReady(): void {
    this.#ready.clear();
  }

  /** Writes the rows of ready steps, until `concurrency` is reached. The caller saves the journal, and then calls `start`. */
  prepare(): Batch {
    const { concurrency } = this.#context.rules;
    const batch: [DoCall, Attempt][] = [];
    while (this.underWay < concurrency && !this.#run.isLeaving()) {
      const call = this.#ready.shift();
      if (!call) break;
      batch.push([call, this.#newAttempt(call)]);
    }
    return batch;
  }

  async start(batch: Batch): Promise<void> {
    // No effect may rest on a result that a crash can still lose, or repeat what a successor has completed.
    const isOwner = await this.#run.confirmed();
    if (!isOwner) this.#run.moved();
    for (const [call, attempt] of batch) {
      if (isOwner) this.#attempt(call, attempt);
      else this.#giveBack(call, attempt);
    }
  }

  /** Starts the interrupted steps, and no others. Returns them. */
  repeatInterrupted(isCancelled: boolean): ReadonlySet<Call> {
    const calls = new Set(this.#interrupted);
    const batch = [...calls]
      .map((call) => [call, this.#newAttempt(call)] as const);
    if (isCancelled) this.cancel();
    this.start(batch);
    return calls;
  }

  /** Treats the interrupted steps as if they had never begun. */
  forgetInterrupted(): void {
    this.#interrupted.clear();
  }

  /** Aborts the signals of the running attempts that are not shielded. Their results still count. */
  cancel(): void {
    for (const attempt of this.#running) {
      if (attempt.isAborted || attempt.isShielded) continue;
      attempt.abort(errorOf(CANCELLED));
    }
  }

  /** Aborts all running attempts. Nobody waits for their results. */
  abandon(reason: Error): void {
    for (const attempt of this.#running) {
      this.#run.own.forget(attempt);
      attempt.abandon(reason);
    }
  }

  /** Notes that a step has ended. That is no progress while a step runs that may have crashed a server. */
  noteProgress(): void {
    this.#hasProgressed ||= this.#repeats.size + this.#run.remote.size === 0;
  }

  /** Returns true if the run has made progress since the last call. */
  takeProgress(): boolean {
    const hasProgressed = this.#hasProgressed;
    this.#hasProgressed = false;
    return hasProgressed;
  }

  #newAttempt(call: DoCall): Attempt {
    const { store, epoch, own } = this.#run;
    const isRepeated = isUnderWay(call.row) || call.row?.error !== undefined ||
      store.has(RETRIED + call.key);
    const attempt = new Attempt(this.#context, this.#run, call, isRepeated);
    // A step that a crash interrupts may have had its effect, so the history must have it, too.
    const changes = { due: undefined, isQueued: undefined, epoch };
    own.begin(attempt, call.key, this.#journal.change(call, changes));
    if (this.#interrupted.delete(call)) this.#repeats.add(attempt);
    this.#running.add(attempt);
    return attempt;
  }

  /** Leaves an attempt that has not started to the next owner, which may have its row. */
  #giveBack(call: DoCall, attempt: Attempt): void {
    const due = this.#context.scope.wallClock();
    this.#running.delete(attempt);
    this.#release(call, this.#repeats.delete(attempt) ? {} : { due }, attempt);
  }

  async #attempt(call: DoCall, attempt: Attempt): Promise<void> {
    const { end, delay, ...result } = await attempt.run();
    this.#running.delete(attempt);
    this.#repeats.delete(attempt);
    this.#onEnd();
    if (end !== "aborted" && delay === undefined) {
      this.noteProgress();
      return this.#journal.end(call, { ...result, epoch: undefined }, attempt);
    }
    const due = this.#context.scope.wallClock() + (delay ?? 0);
    // A step that `cancel` has stopped is rejected with the others that wait.
    this.#release(call, { error: CANCELLED, ...result, due }, attempt);
    if (end !== "aborted") this.#waits.add(call, due);
  }

  /** Ends an attempt, but not its step. */
  #release(call: Call, changes: Partial<StepRow>, attempt: Attempt): void {
    const row = this.#journal.change(call, { ...changes, epoch: undefined });
    this.#run.own.end({ key: call.key, row, attempt });
  }
}
