/** Keeps callers from waiting for each answer while a majority of the servers is down. */
import { type CallOptions, TimeoutError } from "@devts/node/objects";

/** Time limit of calls while the last ones got no answer, in ms. */
const SHORT: CallOptions = { timeout: 100 };
/** Options of other calls: they wait for a failover. */
const USUAL: CallOptions = { outageTimeout: 3_000 };

/** Notes when calls get no answer in time, and when they do again. */
export class Outage {
  #isDown = false;

  /**
   * Makes a call, with a short time limit if an earlier one got no answer.
   *
   * @param probe A call without effect on the same key. It is retried until it gets an answer.
   */
  async call<T>(
    make: (options: CallOptions) => Promise<T>,
    probe: () => Promise<unknown>,
  ): Promise<T> {
    try {
      return await make(this.#isDown ? SHORT : USUAL);
    } catch (error) {
      if (error instanceof TimeoutError && !this.#isDown) this.#wait(probe);
      throw error;
    }
  }

  async #wait(probe: () => Promise<unknown>): Promise<void> {
    this.#isDown = true;
    const isOut = (error: unknown): boolean => error instanceof TimeoutError;
    while (await probe().then(() => false, isOut));
    this.#isDown = false;
  }
}
