/**
 * The children of the steps that a retry has reopened. The function may never ask for such a step again, as after a
 * patch or a cancel. Its child must then neither be retried in bulk, nor keep children that go on.
 */
import { EARLIER, type EarlierRow, type StepRow } from "../rows.ts";
import { sendRequest } from "./child_requests.ts";
import type { StoredRun } from "./stored_run.ts";
import { needsVerdict } from "./verdicts.ts";

/** Notes the child of a step that a retry reopens. A job needs no row, as its next start undoes its verdict. */
export function noteEarlier(run: StoredRun, key: string, row: StepRow): void {
  const { child, isRetriable } = row;
  const isOwed = isRetriable === true && needsVerdict(row);
  if (child?.kind === "job" && isOwed) sendRequest(run, key, child, "handled");
  if (child?.kind !== "run" || !isRetriable && !child.hasStopped) return;
  const earlier: EarlierRow = {
    ...child,
    verdict: isOwed ? "pending" : "handled",
    keepUntil: Math.max(1, run.keepsChildrenUntil),
  };
  run.store.set(EARLIER + key, earlier);
}

/** Tells the child runs that have not started again that their failures are handled, and cancels some of them. */
export function settleEarlier(
  run: StoredRun,
  cancels: "none" | "unshielded" | "all",
): void {
  if (!run.head?.hasFailedChild) return;
  for (const [name, child] of run.store.entries<EarlierRow>(EARLIER)) {
    const key = name.slice(EARLIER.length);
    if (run.store.get<StepRow>(key)?.child?.address === child.address) continue;
    const { verdict, keepUntil, isShielded } = child;
    const isCancelled = !child.isCancelled &&
      (cancels === "all" || cancels === "unshielded" && !isShielded);
    if (verdict !== "handled") {
      sendRequest(run, key, child, "handled", { keepUntil });
    } else if (!isCancelled) continue;
    if (isCancelled) sendRequest(run, key, child, "cancel");
    run.store.set(name, {
      ...child,
      verdict: "handled",
      ...isCancelled && { isCancelled },
    });
  }
}
