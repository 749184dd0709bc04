/** Keeps the readers of topics, whose rules run for each message, from blocking the event loop. */

/** Time after which the readers of a process let its other work run, in ms. */
const BUSY = 20;

/** The present iteration of the event loop, if readers have run in it. */
let iteration: { readonly since: number; readonly next: Promise<void> } | null =
  null;

/** Returns a promise for the next iteration if readers have had their time in this one, and otherwise `null`. */
export function pause(): Promise<void> | null {
  const now = performance.now();
  iteration ??= {
    since: now,
    next: new Promise((resolve) =>
      setImmediate(() => {
        iteration = null;
        resolve();
      })
    ),
  };
  return now - iteration.since > BUSY ? iteration.next : null;
}
