/** Changes the rows of a failed or blocked run, so that its next execution goes on. */
import { quoted } from "@devts/node/internal";
import { loneRetryNote, parentOf } from "../../work/children.ts";
import { roundAfter } from "../execution/children.ts";
import {
  hasFailed,
  type Head,
  lastOrderOf,
  RETRIED,
  STEP,
  type StepRow,
  titleOf,
} from "../rows.ts";
import { noteEarlier } from "./earlier_children.ts";
import type { StoredRun } from "./stored_run.ts";

/** The answer to `retry`. `note` names the failed steps that are not repeated; it is empty without any. */
export interface Retried {
  readonly note: string;
}

/** Returns the row that a failed run stores for a step that its retry would repeat. */
export function leftToRetry(row: StepRow): StepRow {
  const { child } = row;
  if (!child?.lateResult) return { ...row, isRetriable: true };
  return {
    ...row,
    child: { ...child, lateResult: undefined },
    error: undefined,
    value: child.lateResult,
  };
}

/** Returns the warning for a failed child that is retried without its parent. It is empty for any other run. */
export function loneRetryWarning(head: Head | undefined): string {
  if (head?.state !== "failed" || !head.parent) return "";
  const { parent, handling, isWithdrawn, isCancelling, needsFullRetry } = head;
  return [
    loneRetryNote(parentOf(parent.replyTo), handling),
    isWithdrawn && !isCancelling && needsFullRetry &&
    "its parent is cancelled, but all its steps continue: cancel it once its shielded steps have finished",
  ].filter(Boolean).join("; ");
}

/** Marks a run as running, and adds `warning` to the note. Returns `null` unless the run is failed or blocked. */
export function reopenRun(
  run: StoredRun,
  warning: string,
  forbidsRestarts: boolean,
): Retried | null {
  const { state } = run.head ?? {};
  if (state !== "failed" && state !== "blocked") return null;
  const note = [state === "failed" && reopenSteps(run), warning]
    .filter(Boolean).join("; ");
  if (note) run.context.log.retried(run.id, note);
  run.update({
    state: "running",
    ended: undefined,
    error: undefined,
    blocked: undefined,
    ...state === "failed" &&
      { handling: undefined, isWithdrawn: undefined, forbidsRestarts: true },
    ...!forbidsRestarts && { forbidsRestarts: undefined },
    // A failure may have overtaken a cancel.
    ...state === "failed" && !run.ruleSet.cancelLasts &&
      { isCancelling: undefined, wasCancelled: undefined },
  });
  return { note };
}

/** Prepares the failed steps for a retry. Returns a note on those that stay failed. */
function reopenSteps(run: StoredRun): string {
  const kept: string[] = [];
  let last = { key: "", n: 0 };
  for (const [key, row] of run.store.entries<StepRow>(STEP)) {
    noteEarlier(run, key, row);
    if (row.kind === "patched" && row.isRetriable) run.store.delete(key);
    if (!hasFailed(row) || row.isCancelled) continue;
    if (row.isRetriable) {
      run.store.delete(key);
      run.store.set(RETRIED + key, roundAfter(row) ?? true);
      if (row.n > last.n) last = { key, n: row.n };
    } else if (!row.isLost) kept.push(quoted(titleOf(key)));
  }
  if (last.key) {
    const order = lastOrderOf(run.store.entries<StepRow>(STEP));
    run.update({ reopened: { key: last.key, order } });
  }
  if (kept.length === 0) return "";
  const more = kept.length > 1 ? ` and ${kept.length - 1} more` : "";
  return `the retry does not repeat the failed step ${
    kept[0]
  }${more}, as later steps may rest on the failure; start a new run for that work`;
}
