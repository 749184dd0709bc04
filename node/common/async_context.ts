/**
 * Timers, promises and batches inherit the `AsyncLocalStorage` of whichever request created them. Code of the
 * application that they run for others must not see that request's user, transaction or trace.
 */

/** Runs a function in the context in which this module was loaded. Browsers have no contexts. */
const inRootContext = globalThis.process?.getBuiltinModule?.("node:async_hooks")
  ?.AsyncLocalStorage.snapshot();

/** Calls a function, and all that it awaits, outside the async context of the caller. */
export function outsideRequest<T>(work: () => T): T {
  return inRootContext ? inRootContext(work) : work();
}

/** A value that follows the work for which it was set, also after an `await`. */
export interface AsyncStore<V> {
  getStore(): V | undefined;
  run<T>(value: V, work: () => T): T;
}

/** Returns a new store, or `null` if the runtime has none. In Node.js 22, it would slow down each `await` of the application. */
export function fastAsyncStore<V>(): AsyncStore<V> | null {
  const { process } = globalThis;
  const isFast = parseInt(process?.versions?.node ?? "0") >= 24;
  const hooks = isFast ? process.getBuiltinModule("node:async_hooks") : null;
  return hooks ? new hooks.AsyncLocalStorage<V>() : null;
}
