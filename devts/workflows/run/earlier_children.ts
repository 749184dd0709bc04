/**
 * The children of the steps that a retry has reopened. The function may never ask for such a step again, as after a
 * patch or a cancel. Its child must then neither be retried in bulk, nor keep children that go on.
 */
import { senderOf } from "@devts/node/objects/internal";
import {
  type ChildRow,
  EARLIER,
  type EarlierRow,
  type StepRow,
} from "../rows.ts";
import { sendRequest } from "./child_requests.ts";
import type { StoredRun } from "./stored_run.ts";
import { needsVerdict } from "./verdicts.ts";

/** Notes the child of a step that a retry reopens. A job needs no row, as its next start undoes its verdict. */
export function noteEarlier(run: StoredRun, key: string, row: StepRow): void {
  const { child, isRetriable } = row;
  const isOwed = isRetriable === true && needsVerdict(row);
  if (child?.kind === "job" && isOwed && isMounted(run, child)) {
    sendRequest(run, key, child, "handled");
  }
  if (child?.kind !== "run" || !isRetriable && !child.hasStopped) return;
  const earlier: EarlierRow = {
    ...child,
    verdict: isOwed ? "pending" : "handled",
    keepUntil: Math.max(1, run.keepsChildrenUntil),
  };
  run.store.set(EARLIER + key, earlier);
}

/** Gives a verdict to the child runs that have not started again. After a `cancel`, or at the `end`, it also cancels them. */
export function settleEarlier(
  run: StoredRun,
  occasion: "halt" | "cancel" | "end",
): void {
  if (!run.head?.hasFailedChild) return;
  for (const [name, child] of run.store.entries<EarlierRow>(EARLIER)) {
    const key = name.slice(EARLIER.length);
    const { address, verdict, keepUntil, isShielded } = child;
    const isDue = occasion === "halt"
      ? verdict === "pending"
      : !child.isCancelled;
    if (
      !isDue || occasion === "cancel" && isShielded || !isMounted(run, child)
    ) continue;
    if (run.store.get<StepRow>(key)?.child?.address === address) continue;
    // A cancelled child may have a failed compensation, so it decides on its own children.
    const given = occasion === "cancel" ? "unhandled" : "handled";
    if (verdict === "pending") {
      sendRequest(run, key, child, given, { keepUntil });
    }
    if (occasion !== "halt") {
      sendRequest(run, key, child, "cancel", { ifFailed: true });
    }
    const cancelled = occasion !== "halt" && { isCancelled: true };
    run.store.set(name, { ...child, ...cancelled, verdict: given });
  }
}

/** New code may have dropped the feature of a child. A request would then be stuck. */
function isMounted(run: StoredRun, { address }: ChildRow): boolean {
  return senderOf(run.context.scope, address) !== undefined;
}
