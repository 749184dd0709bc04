/** Helpers for tests of whole nodes. */
import {
  type Transport,
  wrapConnection,
  wrapTransport,
} from "@devts/transport";

/** Waits for conditions, which are checked after each change. */
export class Changes {
  readonly #checks = new Set<() => void>();

  /** Reports a change. Waiting conditions are checked after the current task. */
  readonly changed = (): void => {
    for (const check of this.#checks) queueMicrotask(check);
  };

  /** Resolves once the condition is true. */
  async until(condition: () => boolean): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const check = (): void => {
      if (condition()) resolve();
    };
    this.#checks.add(check);
    check();
    await promise;
    this.#checks.delete(check);
  }
}

/** Wraps a transport so that it reports each connection that this side closes. */
export function reportingCloses(
  transport: Transport,
  ended: () => void,
): Transport {
  return wrapTransport(transport, {
    connection: (connection) =>
      wrapConnection(connection, {
        close: (reason) => {
          ended();
          return connection.close(reason);
        },
      }),
  });
}
