/** Asks the holders of a key whether they are over. */
import { inParallel } from "../../../common/in_parallel.ts";
import { hasReceipts, sweepReceipts } from "../../outbox/call_inbox.ts";
import { askHolder, type Holder } from "../../built_in/result_holders.ts";
import { askLater, type Hold } from "./holds.ts";
import type { KeyStore } from "../store/key_store.ts";
import type { Results } from "./results.ts";

/** The hold of a key while it has receipts of durable calls. */
export const RECEIPTS_HOLD: [caller: string, holder: Holder] = ["receipts", [
  "",
]];

/** Time after which a hold ends whose feature this node lacks, in ms. */
const MAX_UNKNOWN = 30 * 86_400_000;
/** Number of holders that are asked at the same time. */
const AT_ONCE = 16;

/** Ends the holds of an object whose holders are over, with its next changes. */
export function releaseHolds(
  { store, signal }: { readonly store: KeyStore; readonly signal: AbortSignal },
  results: Results,
  { scope, wallClock }: { readonly scope: object; wallClock(): number },
): Promise<void> {
  const isOpen = async ({ holder, since }: Hold): Promise<boolean> =>
    await askHolder(scope, holder)?.catch(() => true) ??
      wallClock() - since < MAX_UNKNOWN;
  const keepsReceipts = (): boolean => {
    sweepReceipts(store, wallClock());
    return hasReceipts(store);
  };
  const ask = async (hold: Hold): Promise<void> => {
    if (signal.aborted) return;
    const isKept = hold.caller === RECEIPTS_HOLD[0]
      ? keepsReceipts()
      : await isOpen(hold) || results.hasFurtherHold(hold);
    if (isKept) askLater(hold, wallClock());
    else results.release(hold.caller);
  };
  return inParallel(
    results.dueHolds(),
    AT_ONCE,
    async (hold) => await store.undo.after(() => ask(hold)),
  );
}
