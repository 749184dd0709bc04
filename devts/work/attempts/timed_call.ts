/** One call of a handler of the application, with its signal and its time limit. */
import type { Scope } from "@devts/node";
import {
  type EffectCommit,
  outsideRequest,
  TEST_TIME,
} from "@devts/node/internal";
import type { AttemptEffects } from "./effects.ts";
import { RetryLater } from "./errors.ts";
import { followHandler } from "./plain_calls.ts";

/** Further time for a handler whose `once` commits at its time limit, in ms. */
const COMMIT_TIME = 5_000;

/** Says why an attempt was aborted. */
function timedOut(runTimeout: number): string {
  return `the attempt took longer than its runTimeout of ${runTimeout} ms`;
}

/** Calls a handler once. */
export class TimedCall {
  /** The effects of the attempt. A short handler has none until it asks for them. */
  effects: AttemptEffects | null = null;
  readonly #clock: Pick<Scope["clock"], "after">;
  /** Is created when the handler asks for the signal: it costs more than a short handler. */
  #controller: AbortController | null = null;
  #abortReason: Error | null = null;
  #hasEnded = false;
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
   * Returns true if the handler has read its signal, and that has aborted. What it returns may then be incomplete: the
   * streams of many libraries end without an error. With `doneOnReturn`, any result but `undefined` counts as complete.
   */
  isCutShort(result: unknown, doneOnReturn: boolean): boolean {
    if (doneOnReturn && result !== undefined) return false;
    return this.#controller !== null && this.#abortReason !== null;
  }

  /**
   * Returns true if a handler has committed its `once`, and has come to its end. A cancel or a seek is then too late. One
   * that has read its aborted signal may have returned early, so it must show a result or an item.
   */
  isComplete(result: unknown): boolean {
    if (!this.effects?.commit) return false;
    return !this.isCutShort(result, true) ||
      Boolean(this.effects.published?.length);
  }

  /** `true` once the handler has returned or thrown, unless it was aborted: then it may still run, and nothing of it counts. */
  get hasEnded(): boolean {
    return this.#hasEnded && !this.#abortReason;
  }

  /** Why the attempt must not commit anything any more; `null` while it may. */
  get endReason(): Error | null {
    if (this.#abortReason || !this.#hasEnded) return this.#abortReason;
    return new TypeError("Cannot run once(): its handler has ended");
  }

  /** Calls a handler, and under a test clock with `repeat`, once more as if its success were lost. See {@linkcode followHandler}. */
  call(
    source: object,
    isRepeated: boolean,
    handler: (isRepeated: boolean) => unknown,
  ): unknown {
    return followHandler(
      source,
      isRepeated,
      () => TEST_TIME.repeats ? this.#twice(handler) : handler(false),
    );
  }

  async #twice(handler: (isRepeated: boolean) => unknown): Promise<unknown> {
    const result = await handler(false);
    if (this.#abortReason) return result;
    this.effects?.checkSettled();
    this.effects = null;
    return await handler(true);
  }

  /** Returns what the handler returns. That rejects after `runTimeout` ms, whatever the handler does. */
  run(handler: () => unknown, runTimeout: number): unknown {
    const handled = outsideRequest(handler);
    if (runTimeout === Infinity) return handled;
    return new Promise((resolve, reject) => {
      const expire = (isLast: boolean): void => {
        const excused = this.effects?.takeExcused() ?? 0;
        if (excused > 0) {
          this.#cancelLimit = this.#clock.after(excused, () => expire(false));
          return;
        }
        // An attempt must not fail while its transaction may commit.
        const isInDoubt = this.effects?.isCommitting;
        if (isInDoubt && !isLast) {
          this.#cancelLimit = this.#clock.after(
            COMMIT_TIME,
            () => expire(true),
          );
          return;
        }
        const error = new Error(timedOut(runTimeout));
        error.name = "TimeoutError";
        delete error.stack;
        reject(isInDoubt ? new RetryLater(0, { cause: error }) : error);
        this.abort(error);
      };
      this.#cancelLimit = this.#clock.after(runTimeout, () => expire(false));
      const ending = (settle: typeof resolve) => (outcome: unknown): void => {
        this.abandon();
        settle(outcome);
      };
      Promise.resolve(handled).then(ending(resolve), ending(reject));
    });
  }

  /**
   * Ends the attempt after its handler has returned. Returns the transaction of its `once`.
   *
   * @throws {TypeError} If that still runs.
   */
  returned(): EffectCommit | undefined {
    this.#hasEnded = true;
    this.effects?.checkSettled();
    return this.effects?.commit;
  }

  /** Ends the attempt after its handler has thrown. Returns the error that decides what follows. */
  thrown(error: unknown): unknown {
    this.#hasEnded = true;
    this.effects?.abort();
    return this.effects && !this.#abortReason
      ? this.effects.errorFor(error)
      : error;
  }

  /** Aborts the signal. The handler decides whether it stops. */
  abort(reason: Error): void {
    this.#abortReason ??= reason;
    this.effects?.abort();
    outsideRequest(() => this.#controller?.abort(reason));
  }

  /** Ends the time limit, so that no timer outlives the node. */
  abandon(): void {
    this.#cancelLimit?.();
  }
}
