/**
 * Short pauses that let the code of an object go on before devts does. They only order work: no reply, commit or
 * error is wrong if one ends early.
 */
import type { Clock } from "@devts/routing";

/** The callbacks that wait for the end of this task, by their clock. They share one timer. */
const waiting = new WeakMap<object, (() => void)[]>();

/** Calls back once all code has run that waits for no timer and no I/O. */
export function atEndOfTask(
  clock: Pick<Clock, "soon">,
  callback: () => void,
): void {
  if (waiting.get(clock)?.push(callback)) return;
  const callbacks = [callback];
  waiting.set(clock, callbacks);
  const run = (): void => {
    if (waiting.get(clock) !== callbacks) return;
    waiting.delete(clock);
    for (const callback of callbacks) callback();
  };
  // In Bun, the first `nextTick` of a process comes too early.
  afterMicrotasks(() => afterMicrotasks(run));
  // Browsers lack `nextTick`, and the tests of an application may fake it.
  clock.soon(run);
}

/** Calls back once no microtask is left, and before any timer. */
function afterMicrotasks(callback: () => void): void {
  queueMicrotask(() => globalThis.process?.nextTick?.(callback));
}

/**
 * Calls back after the handlers of a promise that has already settled. They learn whether an `async` method has ended
 * without waiting, which no API reveals. The next call of the object starts then.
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
