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
