/** A run as the parent of its children: takes their answers, asks for missing ones, and cancels them. It needs no execution. */
import type { ChildAnswer } from "../../work/children.ts";
import { isAwaited } from "../execution/children.ts";
import {
  type ChildRow,
  hasFailed,
  STEP,
  type StepRow,
  type StoredValue,
} from "../rows.ts";
import { outcomeOf } from "./answers.ts";
import { sendRequest } from "./child_requests.ts";
import { cancelEarlier, earlierOf } from "./earlier_children.ts";
import type { StoredRun } from "./stored_run.ts";
import { mayOrphan, needsVerdict } from "./verdicts.ts";

/** Longest pause, in ms: half the time for which a finished job, or a run, is kept by default. */
const MAX_PAUSE = { job: 1_800_000, run: 43_200_000, method: 43_200_000 };
/** Further time for which a run stays in memory for each open call, in ms. Otherwise slow answers would each load it. */
const LINGER = 10;
/** Shortest and longest pause after a child had no room, in ms. */
const MIN_BUSY = 1_000;
const MAX_BUSY = 30_000;

/** The cancel that a failed run has got from its parent. With `mayCompensate` or `ifFailed`, its shielded children go on. */
interface Cancel {
  /** The run will pass on the verdict of its parent. */
  readonly awaitsVerdict?: boolean | undefined;
  /** The cancel lasts, and a retry of the run may follow. */
  readonly mayCompensate?: boolean | undefined;
  readonly ifFailed?: true | undefined;
}

export class Family {
  readonly #run: StoredRun;
  readonly #lastOrder: () => number;

  /** `lastOrder` returns the highest `order` so far. */
  constructor(run: StoredRun, lastOrder: () => number) {
    this.#run = run;
    this.#lastOrder = lastOrder;
  }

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
    const outcome = outcomeOf(this.#run.context, child, answer);
    if (row.order !== undefined || child.hasStopped) {
      return outcome.value
        ? this.#mended(key, row, child, outcome.value)
        : null;
    }
    const isFailure = answer.kind === "failed" && child.kind !== "method";
    if (isFailure) this.#run.update({ hasFailedChild: true });
    const verdict = isFailure && { verdict: "pending" } as const;
    const stopped = {
      child: { ...child, ...verdict, hasStopped: true },
    } as const;
    // It is rejected with the other open steps, once all children have stopped.
    if (outcome.error && this.#run.head?.isCancelling && !child.isShielded) {
      return { ...row, ...stopped };
    }
    const ended = this.#run.context.scope.wallClock();
    const order = this.#lastOrder() + 1;
    // No step can rest on a failure that comes after that of the run.
    const isLate = outcome.error && this.#run.head?.state === "failed";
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

  /** Takes the result of a child that somebody has retried alone. It may be gone when this run is retried, and would then run again. */
  #mended(
    key: string,
    row: StepRow,
    child: ChildRow,
    value: StoredValue,
  ): StepRow | null {
    if (row.isRetriable) {
      return { ...row, error: undefined, isRetriable: undefined, value };
    }
    // The function has seen the failure, and so must each replay until the run has failed.
    if (hasFailed(row) && child.verdict !== "handled") {
      this.#run.store.set(key, {
        ...row,
        child: { ...child, lateResult: value },
      });
    }
    return null;
  }

  /** Returns the row of a step whose child had no room. */
  #postponed(
    row: StepRow & { readonly child: ChildRow },
    why: string,
  ): StepRow {
    const { scope, log } = this.#run.context;
    const { child, started } = row;
    const now = scope.wallClock();
    const pause = Math.max(MIN_BUSY, Math.min(now - started, MAX_BUSY));
    log.childIsBusy(this.#run.id, child, why);
    return { ...row, child: { ...child, retryAt: now + pause } };
  }

  /** Notes that the run has started children. */
  started(): void {
    const { scope, rules } = this.#run.context;
    const askAt = scope.wallClock() + rules.firstAsk;
    const planned = this.#run.head?.askAt ?? Infinity;
    if (askAt < planned) this.#run.update({ askAt });
  }

  /**
   * Asks the children whether they have ended, if it is time: a restore can lose an answer. Returns
   * when to do that next. `open` is the number of steps that await one.
   */
  ask(open: number): number {
    const { object } = this.#run;
    const { askAt } = this.#run.head ?? {};
    const now = this.#run.context.scope.wallClock();
    object.linger = open * LINGER;
    if (open === 0) {
      if (askAt !== undefined) this.#run.update({ askAt: undefined });
      return Infinity;
    }
    if (askAt !== undefined && askAt > now) return askAt;
    // Questions would only pile up behind a request that is stuck.
    const isHeld = object.isPublishing;
    let pause = Infinity;
    for (const [key, { child, started }] of this.#awaited()) {
      if (!isHeld) sendRequest(this.#run, key, child, "ask");
      pause = Math.min(pause, now - started, MAX_PAUSE[child.kind]);
    }
    const { firstAsk } = this.#run.context.rules;
    const next = now + Math.max(firstAsk, Math.min(pause, MAX_PAUSE.run));
    this.#run.update({ askAt: next });
    return next;
  }

  /** Cancels the children that are left, as the run has no use for them any more. */
  cancelChildren(
    { awaitsVerdict, mayCompensate, ifFailed }: Cancel = {},
  ): void {
    const run = this.#run;
    const { askAt, hasFailedChild } = run.head ?? {};
    if (askAt === undefined && !hasFailedChild) return;
    const sparesShielded = mayCompensate || ifFailed;
    for (const [key, { child }] of earlierOf(run)) {
      if (mayCompensate) cancelEarlier(run, key);
      else if (child.kind === "run" && !(sparesShielded && child.isShielded)) {
        sendRequest(run, key, child, "cancel", { ifFailed: true });
      }
    }
    let orphans: { readonly mayLeaveOrphans?: true } = {};
    let hasSpared = false;
    for (const [key, row] of run.store.entries<StepRow>(STEP)) {
      if (mayOrphan(row)) orphans = { mayLeaveOrphans: true };
      const { child } = row;
      if (!child || child.kind === "method" || row.value) continue;
      if (sparesShielded && child.isShielded) {
        hasSpared = true;
        continue;
      }
      const isOpen: boolean = isAwaited(row);
      // Somebody may have retried a failed job alone.
      const mayRun = mayCompensate && row.isRetriable;
      if (isOpen) {
        if (child.cancelledBy) continue;
        run.store.set(key, { ...row, child: { ...child, cancelledBy: "run" } });
      } else if (child.kind === "job" && !mayRun) continue;
      // A run that has failed passes it on to its own children.
      sendRequest(run, key, child, "cancel", {
        hasVerdict: child.kind === "job" || awaitsVerdict && needsVerdict(row),
        ifFailed: ifFailed && !isOpen,
      });
    }
    run.object.linger = 0;
    run.update({
      ...!hasSpared && { askAt: undefined, hasFailedChild: undefined },
      ...orphans,
    });
  }

  *#awaited(): Generator<
    [string, Required<Pick<StepRow, "child" | "started">>]
  > {
    for (const [key, row] of this.#run.store.entries<StepRow>(STEP)) {
      if (isAwaited(row)) yield [key, row];
    }
  }
}
