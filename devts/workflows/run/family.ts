/** A run as the parent of its children, and as the child of a step. It works on the stored rows, without an execution. */
import { quoted } from "@devts/node/internal";
import {
  answerItem,
  type KeyStore,
  type ObjectContext,
  type ReplyTo,
  senderOf,
} from "@devts/node/objects/internal";
import type { ChildAnswer, Verdict } from "../../work/children.ts";
import {
  type ChildRow,
  hasFailed,
  HEAD,
  type Head,
  RESULT,
  STEP,
  type StepRow,
  type StoredValue,
} from "../rows.ts";
import { answerOf, outcomeOf } from "./answers.ts";
import { isAwaited, requestOf } from "../execution/children.ts";
import type { WorkflowContext } from "./context.ts";

/** Longest pause, in ms: half the time for which a finished job, or a run, is kept by default. */
const MAX_PAUSE = { job: 1_800_000, run: 43_200_000, method: 43_200_000 };
/** Further time for which a run stays in memory for each open call, in ms. Otherwise slow answers would each load it. */
const LINGER = 10;
/** Shortest and longest pause after a child had no room, in ms. */
const MIN_BUSY = 1_000;
const MAX_BUSY = 30_000;

/** The run, as its family uses it. */
export interface FamilyRun {
  readonly id: string;
  readonly store: KeyStore;
  readonly object: Pick<ObjectContext, "post" | "isPublishing" | "linger">;
  update(changes: Partial<Head>): void;
  /** Returns the highest `order` so far. */
  lastOrder(): number;
  /** Returns the time until which its failed children must stay for a retry, in ms since 1970, or 0. */
  keepsChildrenUntil(): number;
}

export class Family {
  readonly #context: WorkflowContext;
  readonly #run: FamilyRun;

  constructor(context: WorkflowContext, run: FamilyRun) {
    this.#context = context;
    this.#run = run;
  }

  get #head(): Head | undefined {
    return this.#run.store.get<Head>(HEAD);
  }

  // As a child

  answer(replyTo: ReplyTo, answer: ChildAnswer): void {
    this.#run.object.post([answerItem(this.#context.scope, replyTo, answer)]);
  }

  /** Answers a step, by default that of its parent, if the run has ended. */
  answerIfEnded(replyTo = this.#head?.parent?.replyTo): void {
    const head = this.#head;
    if (!head || !replyTo) return;
    const answer = answerOf(head, this.#run.store.get<StoredValue>(RESULT));
    if (answer) this.answer(replyTo, answer);
  }

  /** Refuses a step that wants the id of this run. */
  refuse(replyTo: ReplyTo): void {
    const message = `the id ${
      quoted(this.#run.id)
    } is taken by another run of "${this.#context.scope.name}"`;
    this.answer(replyTo, { kind: "failed", error: { name: "Error", message } });
  }

  // As a parent

  /** Returns the row of a step after its answer; `null` if the step does not await this one. */
  rowAfter(key: string, token: string, given: ChildAnswer): StepRow | null {
    const row = this.#run.store.get<StepRow>(key);
    if (!row?.child || row.child.token !== token) return null;
    const { child } = row;
    const hasNotStarted = given.kind === "busy" ||
      given.kind === "lost" && child.retryAt !== undefined;
    if (hasNotStarted && !child.cancelledBy) {
      const isNews = given.kind === "busy" && isAwaited(row);
      return isNews ? this.#postponed(row, given.why) : null;
    }
    const answer = hasNotStarted ? { kind: "cancelled" } as const : given;
    const outcome = outcomeOf(this.#context, child, answer);
    if (row.order !== undefined || child.hasStopped) {
      // Somebody has retried the child alone. It may be gone when this run is retried, and would then run again.
      const isMended = row.isRetriable && outcome.value;
      const mended = { error: undefined, isRetriable: undefined, ...outcome };
      return isMended ? { ...row, ...mended } : null;
    }
    const isFailure = answer.kind === "failed" && child.kind !== "method";
    if (isFailure) this.#run.update({ hasFailedChild: true });
    const verdict = isFailure && { verdict: "pending" } as const;
    const stopped = {
      child: { ...child, ...verdict, hasStopped: true },
    } as const;
    // It is rejected with the other open steps, once all children have stopped.
    if (outcome.error && this.#head?.isCancelling && !child.isShielded) {
      return { ...row, ...stopped };
    }
    const ended = this.#context.scope.wallClock();
    const order = this.#run.lastOrder() + 1;
    // No step can rest on a failure that comes after that of the run.
    const isLate = outcome.error && this.#head?.state === "failed";
    const retry = isLate && { isRetriable: true } as const;
    const cancelled = answer.kind === "cancelled" && stopped;
    return {
      ...row,
      ...outcome,
      ...retry,
      ...cancelled,
      due: undefined,
      ended,
      order,
    };
  }

  /** Returns the row of a step whose child had no room. */
  #postponed(
    row: StepRow & { readonly child: ChildRow },
    why: string,
  ): StepRow {
    const { scope, log } = this.#context;
    const { child, started } = row;
    const now = scope.wallClock();
    const pause = Math.max(MIN_BUSY, Math.min(now - started, MAX_BUSY));
    log.childIsBusy(this.#run.id, child, why);
    return { ...row, child: { ...child, retryAt: now + pause } };
  }

  /** Notes that the run has started children. */
  started(): void {
    const { scope, rules } = this.#context;
    const askAt = scope.wallClock() + rules.firstAsk;
    const planned = this.#head?.askAt ?? Infinity;
    if (askAt < planned) this.#run.update({ askAt });
  }

  /**
   * Asks the children whether they have ended, if it is time: a restore can lose an answer. Returns
   * when to do that next. `open` is the number of steps that await one.
   */
  ask(open: number): number {
    const { object, update } = this.#run;
    const { askAt } = this.#head ?? {};
    const now = this.#context.scope.wallClock();
    object.linger = open * LINGER;
    if (open === 0) {
      if (askAt !== undefined) update({ askAt: undefined });
      return Infinity;
    }
    if (askAt !== undefined && askAt > now) return askAt;
    // Questions would only pile up behind a request that is stuck.
    const isHeld = object.isPublishing;
    let pause = Infinity;
    for (const [key, { child, started }] of this.#awaited()) {
      if (!isHeld) this.#request(key, "ask");
      pause = Math.min(pause, now - started, MAX_PAUSE[child.kind]);
    }
    const { firstAsk } = this.#context.rules;
    const next = now + Math.max(firstAsk, Math.min(pause, MAX_PAUSE.run));
    update({ askAt: next });
    return next;
  }

  /** The verdict that follows from the end of this run; `null` while it goes on, or awaits a verdict itself. */
  get finalVerdict(): Verdict | null {
    const { state, ended, handling = "unhandled" } = this.#head ?? {};
    if (ended === undefined) return null;
    if (state !== "failed") return "handled";
    return handling === "pending" ? null : handling;
  }

  /** Sends a verdict to all failed children that need it. */
  judgeAll(verdict: Verdict | null): void {
    const { state, hasFailedChild } = this.#head ?? {};
    if (!hasFailedChild && state !== "failed") return;
    for (const key of this.#run.store.names(STEP, {})) this.judge(key, verdict);
  }

  /** Sends a verdict to the child of a step, if that has failed and needs it. */
  judge(key: string, given: Verdict | null): void {
    if (!given) return;
    const row = this.#run.store.get<StepRow>(key);
    if (!row || !needsVerdict(row)) return;
    // A child run may have a failed compensation, so it decides on its own children.
    const isUseless = row.child.kind === "job" && this.#isWithdrawn(row.child);
    const verdict = isUseless ? "handled" : given;
    if (row.child.verdict === verdict) return;
    this.#run.store.set(key, { ...row, child: { ...row.child, verdict } });
    this.#request(key, verdict);
  }

  /** Tells the children that this run or an ancestor is gone. */
  orphan(): void {
    const { state, hasFailedJob } = this.#head ?? {};
    if (state === "done" && !hasFailedJob) return;
    for (const [key, row] of this.#run.store.entries<StepRow>(STEP)) {
      if (!mayOrphan(row)) continue;
      const { kind, address, retryAt } = row.child;
      // The cancel of a job promises it this verdict. The queue or the workflow of another child may have been retired.
      const isOwed = kind === "job" && isAwaited(row) && retryAt === undefined;
      if (isOwed || senderOf(this.#context.scope, address)) {
        this.#request(key, "unhandled", { isGone: true });
      }
    }
  }

  /**
   * Cancels the children that are left, as the run has no use for them any more.
   *
   * @param awaitsVerdict The run has failed, and will pass on the verdict of its parent.
   */
  cancelChildren(awaitsVerdict = false): void {
    const { askAt, hasFailedChild } = this.#head ?? {};
    if (askAt === undefined && !hasFailedChild) return;
    let failed: { readonly hasFailedJob?: true } = {};
    for (const [key, row] of this.#run.store.entries<StepRow>(STEP)) {
      if (mayOrphan(row)) failed = { hasFailedJob: true };
      const { child } = row;
      if (!child || child.kind === "method") continue;
      if (isAwaited(row)) {
        if (child.cancelledBy) continue;
        this.#run.store.set(key, {
          ...row,
          child: { ...child, cancelledBy: "run" },
        });
      } else if (child.kind === "job" || row.value) continue;
      const hasVerdict = child.kind === "job" ||
        awaitsVerdict && needsVerdict(row);
      // A run that has failed passes it on to its own children.
      this.#request(key, "cancel", { hasVerdict });
    }
    this.#run.object.linger = 0;
    this.#run.update({
      askAt: undefined,
      hasFailedChild: undefined,
      ...failed,
    });
  }

  #isWithdrawn({ isShielded }: ChildRow): boolean {
    return this.#head?.isWithdrawn === true && !isShielded;
  }

  *#awaited(): Generator<
    [string, Required<Pick<StepRow, "child" | "started">>]
  > {
    for (const [key, row] of this.#run.store.entries<StepRow>(STEP)) {
      if (isAwaited(row)) yield [key, row];
    }
  }

  #request(
    key: string,
    op: "ask" | "cancel" | Verdict,
    facts: { isGone?: boolean; hasVerdict?: boolean } = {},
  ): void {
    const { id, store, object } = this.#run;
    const [nonce, child] = [this.#head?.nonce, store.get<StepRow>(key)?.child];
    if (nonce === undefined || !child) return;
    const until = op === "unhandled" ? this.#run.keepsChildrenUntil() : 0;
    object.post([
      requestOf(
        this.#context.scope,
        { id, nonce },
        key,
        child,
        op,
        { keepUntil: until, isWithdrawn: this.#isWithdrawn(child), ...facts },
      ),
    ]);
  }
}

function needsVerdict(
  row: StepRow,
): row is StepRow & { readonly child: ChildRow } {
  if (!row.child || row.value) return false;
  const { kind, verdict, cancelledBy, hasStopped } = row.child;
  if (kind === "method" || verdict === "handled") return false;
  // Its compensation may have failed, and the function of this run never sees that error. So somebody must repair it.
  if (kind === "run" && cancelledBy === "run") return false;
  return verdict !== undefined || hasFailed(row) && !hasStopped;
}

/** Returns true if the child of a step, or one of its descendants, may be a failure that nobody has handled. */
function mayOrphan(
  row: StepRow,
): row is StepRow & { readonly child: ChildRow } {
  const { kind, verdict } = row.child ?? {};
  if (kind === "run") return !row.value && verdict !== "handled";
  return kind === "job" && (needsVerdict(row) || isAwaited(row));
}
