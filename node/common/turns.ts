/** Turns of the event loop. */
import type { Clock } from "@devts/routing";

/** Resolves in the next turn. */
export function nextTurn(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.soon(resolve));
}

/**
 * Calls back after the event loop has looked for input. While one `soon` follows another, Deno does so
 * only in every 61st turn.
 *
 * @returns Cancels the call.
 */
export function afterInput(clock: Clock, callback: () => void): () => void {
  // The event loop is not idle until the first timer, as the last events still leave.
  let cancel = clock.after(0, () => {
    cancel = clock.after(0, callback);
  });
  return () => cancel();
}
