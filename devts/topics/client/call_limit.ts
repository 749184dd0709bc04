/** Limits the calls that a node has under way, as an owner refuses more than a thousand. */
import { Fifo } from "@devts/node/internal";

/** Runs calls in order, a limited number at a time. */
export class CallLimit {
  #free: number;
  /** Each reader and each worker has at most one call, which bounds their number. */
  readonly #waiting = new Fifo<() => void>();

  constructor(limit: number) {
    this.#free = limit;
  }

  /** Makes a call once there is room for it. */
  async run<T>(call: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await call();
    } finally {
      const next = this.#waiting.shift();
      if (next) next();
      else this.#free++;
    }
  }
}
