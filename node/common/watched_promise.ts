import { isOfProgram, shortenCauses, stackOf } from "./call_sites.ts";

/**
 * Reports that an application has converted a promise to a string, instead of awaiting it.
 *
 * @param where The text, and what it has in the place of the result.
 * @param calledAt The line of the call, or `null` if it is unknown.
 */
export type ReportText = (where: string, calledAt: string | null) => void;

/** A promise that knows whether something waits for it. */
export class WatchedPromise<T> extends Promise<T> {
  static {
    // `await`, `then` and all that use them read the constructor first. That costs much less than
    // a method `then` of this class, which `await` would call in a later step.
    Object.defineProperty(this.prototype, "constructor", {
      get(this: WatchedPromise<unknown>): PromiseConstructor {
        this.isAwaited = true;
        return Promise;
      },
    });
  }

  /** `true` once the program awaits the promise, or handles its result in another way. */
  isAwaited = false;

  /** Reports that the application has converted the promise to a string. `null` if only devts has the promise. */
  reportText: ReportText | null = null;

  /** The line of the program that made the call, or `null` if it is unknown. */
  calledAt: string | null = null;

  /** Returns what JSON has for any promise. */
  toJSON(): object {
    // Debug tools, such as React's, serialize the promises that an application has awaited.
    if (this.isAwaited) return {};
    this.reportText?.("in JSON, which gives {}", this.calledAt);
    return {};
  }

  /** Returns the text of any promise. */
  override toString(): string {
    const text = "[object Promise]";
    this.reportText?.(`in a text, which gives ${text}`, this.calledAt);
    return text;
  }

  /** Calls a function once the promise has settled. That does not count as awaiting it. */
  onSettled(settled: () => void): void {
    const { isAwaited } = this;
    this.then(settled, settled);
    this.isAwaited = isAwaited;
  }

  /** Calls a function if the promise rejects. That does not count as awaiting it. */
  onRejection(rejected: (reason: unknown) => void): void {
    const { isAwaited } = this;
    this.then(undefined, rejected);
    this.isAwaited = isAwaited;
  }
}

/**
 * A promise that calls a function when something begins to wait for it: at once for a call of
 * `then`, and for `await` after the code has returned.
 */
export class NotifyingPromise<T> extends Promise<T> {
  /** Promises that are derived from it are ordinary ones. */
  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  onThen: (() => void) | null = null;

  override then<A = T, B = never>(
    onFulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    onRejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.onThen?.();
    return super.then(onFulfilled, onRejected);
  }
}

/** A call whose promise has not settled. */
export interface OpenCall<T> {
  readonly promise: WatchedPromise<T>;
  resolve(value: T | PromiseLike<T>): void;
  reject(error: unknown): void;
}

/** Begins a call whose promise only devts has, unless it gets a `reportText`. */
export function openCall<T>(calledAt: string | null = null): OpenCall<T> {
  let resolve: OpenCall<T>["resolve"] = nothing;
  let reject: OpenCall<T>["reject"] = nothing;
  const promise = new WatchedPromise<T>((onValue, onError) => {
    resolve = onValue;
    reject = onError;
  });
  promise.calledAt = calledAt;
  return { promise, resolve, reject };
}

function nothing(): void {}

/** Names of the errors that a node creates for its calls. */
const OWN_ERRORS: ReadonlySet<string> = new Set([
  ...["RequestError", "DeliveryError", "ReadyError", "JoinError"],
  ...["ClosedError", "ContractError", "NodeNotFoundError", "WriteError"],
  ...["ConnectionError", "StreamError", "JobError"],
  "CoordinationError",
]);

/**
 * Rejects with an error of a call. Its stack begins at the code of the program that awaits the
 * promise, not at the timer or the message that ended the call.
 *
 * @param watch Adds a reaction to the promise of the call. Before, the runtime could not follow it.
 * @param isOwn `true` if the error was created for this call, so that its stack may be changed.
 * @param calledAt The line of the call, for runtimes that do not know who awaits a promise.
 */
export async function rejectAtCaller(
  error: unknown,
  watch: () => void,
  isOwn = error instanceof Error && isNodeError(error),
  calledAt: string | null = null,
): Promise<never> {
  // The promise of the call follows this one a moment later, and the program may only begin to
  // await that one now.
  await null;
  await null;
  if (isOwn && error instanceof Error) {
    try {
      changed.add(error);
      const { stack } = error;
      Error.captureStackTrace?.(error, rejectAtCaller);
      // Frames before the first `async` one belong to the event loop. There is none if the program uses
      // `catch()`.
      const own = stackOf(error).replace(
        /(?:\n +at (?!async ).*)+(?=\n +at async )/,
        "",
      );
      const file = calledAt?.replace(/:\d+:\d+$/, "") ?? "";
      const shown = calledAt !== null && !own.includes(file)
        ? `${error.name}: ${error.message}\n    at ${calledAt}`
        : own.includes("\n    at ")
        ? own
        : stack;
      if (shown !== undefined) error.stack = shown;
      shortenCauses(error);
    } catch {
      // The program has frozen it.
    }
  }
  watch();
  throw error;
}

/** Errors whose stacks `rejectAtCaller` has changed. A call that makes another one passes them on. */
const changed = new WeakSet<Error>();

/**
 * Returns true for errors that devts creates for a call of the program. Its own errors may have the same
 * names, and those of an inner call already lead to that line.
 */
function isNodeError(error: Error): boolean {
  const isNamed = changed.has(error) || OWN_ERRORS.has(error.name) ||
    error.message.startsWith("Cannot ");
  return isNamed && !isOfProgram(error);
}
