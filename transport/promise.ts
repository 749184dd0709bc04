/** Marks a promise as handled: if it rejects and nobody awaits it, the process goes on. */
export function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}

/** Returns a rejected promise that is marked as handled. */
export function rejected(error: Error): Promise<never> {
  return handled(Promise.reject(error));
}

/** Returns an open promise that is marked as handled, with its resolvers. */
export function handledResolvers(): PromiseWithResolvers<void> {
  const resolvers = Promise.withResolvers<void>();
  handled(resolvers.promise);
  return resolvers;
}
