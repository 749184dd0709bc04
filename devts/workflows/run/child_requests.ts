/** Sends the requests of `../../work/children.ts` to the children that a run has started. */
import { callItem } from "@devts/node/objects/internal";
import { uuidOf } from "../../work/attempts/receipts.ts";
import { CHILD, type ChildRequest, type Verdict } from "../../work/children.ts";
import { addressOfRun, type ChildRow } from "../rows.ts";
import type { StoredRun } from "./stored_run.ts";

/** Returns true if a cancel that lasts has reached a run or an ancestor, and the step of this child is not shielded. */
export function isWithdrawn(run: StoredRun, { isShielded }: ChildRow): boolean {
  return run.head?.isWithdrawn === true && !isShielded;
}

/** Asks for the answer of a step, cancels its child, or gives that a verdict. */
export function sendRequest(
  run: StoredRun,
  key: string,
  child: ChildRow,
  op: "ask" | "cancel" | Verdict,
  {
    keepUntil = 0,
    isGone = false,
    isUseless = isWithdrawn(run, child),
    hasVerdict = false,
    ifFailed = false,
  } = {},
): void {
  const { context: { scope }, object, id, head } = run;
  if (!head) return;
  const { kind, address, token } = child;
  const replyTo = [addressOfRun(scope.name, id), key, token] as const;
  if (kind === "method") {
    return object.post([callItem(scope, "", address, "", [], replyTo)]);
  }
  const request: ChildRequest<never> = {
    op,
    ...isGone && { isGone },
    ...isUseless && { isWithdrawn: true },
    ...hasVerdict && { hasVerdict },
    ...ifFailed && { ifFailed },
    id: uuidOf(`${head.nonce} ${key}`),
    replyTo,
    ...keepUntil > 0 && { keepUntil },
  };
  object.post([callItem(scope, "", address, CHILD, [request])]);
}

/** Cancels a child for an execution, which awaits the answer. */
export function sendCancel(
  run: StoredRun,
  key: string,
  child: ChildRow,
  cancelledBy: "run" | "timeout",
): void {
  const hasVerdict = child.kind === "job" || cancelledBy === "timeout";
  // The flag of the head does not suffice: `retry` clears it, but keeps a pending cancel.
  const isUseless = cancelledBy === "run" && run.ruleSet.cancelLasts;
  sendRequest(run, key, child, "cancel", { hasVerdict, isUseless });
  // There is no child that would answer the cancel.
  if (child.retryAt !== undefined) {
    sendRequest(run, key, child, "ask", { isUseless: false });
  }
}
