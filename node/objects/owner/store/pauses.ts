/**
 * Short pauses that let the code of an object go on before devts does. They only order work: no reply, commit or
 * error is wrong if one ends early.
 */
import type { Clock } from "@devts/routing";

/** Calls back once all code has run that waits for no timer and no I/O. It may call back twice. */
export function atEndOfTask(
  clock: Pick<Clock, "soon">,
  callback: () => void,
): void {
  // Only this runs before any timer. Browsers lack it, and the tests of an application may fake it.
  globalThis.process?.nextTick?.(callback);
  clock.soon(callback);
}

/**
 * Calls back after the handlers of a promise that has already settled. The next call of the object starts then, so
 * another length would change how the methods of released applications interleave.
 */
export async function afterHandlers(callback: () => void): Promise<void> {
  await null;
  await null;
  callback();
}

/** Lets a method that has just made a change return, so that the change and the result can share one write. */
export async function afterMethod(): Promise<void> {
  for (let i = 0; i < 3; i++) await null;
}
