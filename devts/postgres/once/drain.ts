/**
 * Ends the statements of a transaction that has failed, so that its `rollback` need not wait. devts sends a **probe**
 * behind them, and interrupts the backend until the database answers it. No `rollback` is sent meanwhile, so a pooler
 * cannot lend the backend to another client while it is being interrupted.
 */
import { type BackendContext, nextTurn } from "@devts/node/internal";
import type { Begun, Library } from "../libraries/library.ts";
import { stateOf } from "../transactions.ts";
import type { Backend, Interruption } from "./tokens.ts";

/** Length of one wait for the database, in ms. */
const PATIENCE = 200;
/** Number of such waits after which the backend is terminated. A stall of this process counts as one. */
const CANCELS = 5;
/** Length of each wait after the first `2 * CANCELS`, in ms. */
const LONG_PATIENCE = 2_000;
/** The errors with which the database answers a probe: its transaction has ended or failed, or the probe fails it. */
const ANSWERS = ["25P01", "25P02", "P0001"];

/** Resolves to `"drained"` once the database has answered all statements, and to `"lost"` if it never will. */
export async function drain(
  { clock, signal }: Pick<BackendContext, "clock" | "signal">,
  library: Library,
  begun: Begun,
  interrupt: (how: Interruption) => Promise<Backend>,
): Promise<"drained" | "lost"> {
  function within<V>(
    time: number,
    outcome?: Promise<V>,
  ): Promise<V | "pending"> {
    const { promise, resolve } = Promise.withResolvers<V | "pending">();
    outcome?.then(resolve);
    return promise.finally(clock.after(time, () => resolve("pending")));
  }
  // A driver fails its statements before it notes that their connection is closed.
  await nextTurn(clock);
  let probing = sendProbe(library, begun);
  let interrupting: Promise<Backend | "unknown"> | null = null;
  for (let waits = 1;; waits++) {
    const time = waits > 2 * CANCELS ? LONG_PATIENCE : PATIENCE;
    const probe = await within(time, probing);
    if (probe === "answered") break;

    const isLate = waits >= CANCELS;
    // This also frees a connection for the interruption, if the pool or the pooler has no other one.
    if (isLate) begun.destroy?.();
    interrupting ??= interrupt(isLate ? "terminate" : "cancel")
      .catch(() => "unknown");
    const backend = await within(PATIENCE, interrupting);
    if (backend === "pending") waits++;
    else interrupting = null;

    if (backend === "gone" && (isLate || probe === "dropped")) return "lost";
    if (isLate && (backend === "unknown" || signal.aborted)) return "lost";
    if (probe === "dropped") {
      await within(time);
      probing = sendProbe(library, begun);
    }
  }
  // An interruption that comes even later finds no token, and does nothing.
  if (interrupting) await within(CANCELS * PATIENCE, interrupting);
  return "drained";
}

/** The database may answer that the transaction has failed. The driver may drop the probe, as after its `query_timeout`. */
async function sendProbe(
  library: Library,
  begun: Begun,
): Promise<"answered" | "dropped"> {
  try {
    await (begun.probe?.() ?? begun.query("select 1"));
  } catch (error) {
    if (!ANSWERS.includes(stateOf(library, error))) return "dropped";
  }
  return "answered";
}
