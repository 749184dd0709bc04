/** One call of a handler of the application, with its signal and its time limit. */
import type { Scope } from "@devts/node";
import { outsideRequest } from "@devts/node/internal";

/** Says why an attempt was aborted. */
export function timedOut(runTimeout: number): string {
  return `the attempt took longer than its runTimeout of ${runTimeout} ms`;
}

/** Calls a handler once. */
export class TimedCall {
  readonly #clock: Pick<Scope["clock"], "after">;
  /** Is created when the handler asks for the signal: it costs more than a short handler. */
  #controller: AbortController | null = null;
  #abortReason: Error | null = null;
  #cancelLimit: (() => void) | null = null;

  constructor(clock: Pick<Scope["clock"], "after">) {
    this.#clock = clock;
  }

  /** The signal for the handler. It aborts at the time limit, and by `abort`. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#abortReason) this.#controller.abort(this.#abortReason);
    return this.#controller.signal;
  }

  /**
   * `true` if the handler has read its signal, and that has aborted. What it returns may then be incomplete: the
   * streams of many libraries end without an error.
   */
  get isCutShort(): boolean {
    return this.#controller !== null && this.#abortReason !== null;
  }

  /** Returns what the handler returns. That rejects after `runTimeout` ms, whatever the handler does. */
  run(handler: () => unknown, runTimeout: number): unknown {
    const handled = outsideRequest(handler);
    if (runTimeout === Infinity) return handled;
    return new Promise((resolve, reject) => {
      const cancel = this.#clock.after(runTimeout, () => {
        const error = new Error(timedOut(runTimeout));
        error.name = "TimeoutError";
        delete error.stack;
        reject(error);
        this.abort(error);
      });
      this.#cancelLimit = cancel;
      Promise.resolve(handled).then(resolve, reject).finally(cancel);
    });
  }

  /** Aborts the signal. The handler decides whether it stops. */
  abort(reason: Error): void {
    this.#abortReason ??= reason;
    outsideRequest(() => this.#controller?.abort(reason));
  }

  /** Ends the time limit, so that no timer outlives the node. */
  abandon(): void {
    this.#cancelLimit?.();
  }
}
