/**
 * Dials that wait for each other. Deno takes some milliseconds to prepare a WebSocket. If a program
 * opens hundreds at once, those that have begun do not go on in the meantime, and the other end gives
 * them up.
 */

/** Maximum number of dials at a time. */
const MAX_DIALS = 16;
/** Time after which another dial may begin in any case, in ms: a host may not answer. */
const MAX_TURN = 500;

/** A line of dials. */
export class DialLine {
  #running = 0;
  readonly #waiting = new Set<() => void>();

  /**
   * Waits for a turn. Call the returned function when the dial has ended.
   *
   * @throws The reason of the signal if it aborts first.
   */
  async enter(signal?: AbortSignal): Promise<() => void> {
    if (this.#running < MAX_DIALS) this.#running++;
    else await this.#wait(signal);
    const timer = setTimeout(() => leave(), MAX_TURN);
    let leave = (): void => {
      leave = () => {};
      clearTimeout(timer);
      const [next] = this.#waiting;
      if (next) next();
      else this.#running--;
    };
    return () => leave();
  }

  /** Resolves once another dial has passed on its turn. */
  #wait(signal: AbortSignal | undefined): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const end = (): void => {
      this.#waiting.delete(next);
      signal?.removeEventListener("abort", abort);
    };
    const next = (): void => {
      end();
      resolve();
    };
    const abort = (): void => {
      end();
      reject(signal?.reason);
    };
    signal?.addEventListener("abort", abort);
    this.#waiting.add(next);
    return promise;
  }
}
