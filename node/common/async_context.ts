/**
 * Timers, promises and batches inherit the `AsyncLocalStorage` of whichever request created them. Code of the
 * application that they run for others must not see that request's user, transaction or trace.
 */

/** Browsers have no contexts. */
const hooks = globalThis.process?.getBuiltinModule?.("node:async_hooks");
/** Runs a function in the context in which this module was loaded. */
const inRootContext = hooks?.AsyncLocalStorage.snapshot();

/** Calls a function, and all that it awaits, outside the async context of the caller. */
export function outsideRequest<T>(work: () => T): T {
  if (!hooks || !inRootContext) return work();
  if (!IS_CONTEXT_SLOW) return inRootContext(work);
  // There, `enterWith` changes the current resource, so each call needs one of its own.
  return inRootContext(() =>
    new hooks.AsyncResource("devts").runInAsyncScope(work)
  );
}

/** A value that follows the work for which it was set, also after an `await`. */
export interface AsyncStore<V> {
  getStore(): V | undefined;
  run<T>(value: V, work: () => T): T;
  /** Ends the cost of the store until its next `run`. */
  disable(): void;
}

/** `true` in Node.js 22, where the first `run` of any store slows down each later `await` of the process. */
export const IS_CONTEXT_SLOW: boolean =
  parseInt(globalThis.process?.versions?.node ?? "0") < 24;

/** Returns a new store, or `null` if the runtime has none. */
export function asyncStore<V>(): AsyncStore<V> | null {
  return hooks ? new hooks.AsyncLocalStorage<V>() : null;
}
