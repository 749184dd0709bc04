import type { Clock } from "@devts/routing";

/** Resolves to the result of a promise, or to `null` if it rejects or takes longer than `timeout` ms. */
export function within<T>(
  clock: Clock,
  timeout: number,
  promise: Promise<T>,
): Promise<T | null> {
  return new Promise((resolve) => {
    const cancel = clock.after(timeout, () => resolve(null));
    promise.finally(cancel).then(resolve, () => resolve(null));
  });
}
