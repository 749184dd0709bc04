/**
 * The promise of a step, which knows whether the function still listens to it. So a wait that has lost a race takes no
 * message, and goes on if the function awaits it again.
 *
 * It observes only what the language specifies. `await` reads `constructor`. `Promise.race` passes the same resolving
 * functions to the `then` of all its promises, and `Promise.all` the same `reject`. Once one promise has called such a
 * function, the calls of the others have no effect. Callbacks run in the same microtasks as with a plain promise.
 */

/**
 * Who would see the end of a step. With `callbacks`, those of `then` would, but their results lead only to races that
 * are over. A promise that nothing has used yet counts as `awaited`, and so does one inside an async function.
 */
export type Audience = "awaited" | "callbacks" | "nobody";

/** The resolving functions of another promise, or the result of a `then` with callbacks of the application. */
type Listener = readonly object[] | StepPromise<unknown>;

/** The resolving functions that a step has called. */
const called = new WeakSet<object>();
/** Counts the creations and uses of all steps, to tell whether one use directly follows another. */
let events = 0;

export class StepPromise<T> extends Promise<T> {
  /** Is called each time that the function listens to it. */
  onListen: (() => void) | null = null;
  /** Number of reads of `constructor` that no `then` has followed. */
  #awaits = 0;
  /** The event of the last such read. `Promise.race` and `finally` make one right before their `then`. */
  #readAt = -1;
  #thens = 0;
  #isInThen = false;
  #listeners: Listener[] | null = null;

  static {
    Object.defineProperty(this.prototype, "constructor", {
      get(this: object): unknown {
        if (!(#awaits in this) || this.#isInThen) return StepPromise;
        this.#awaits++;
        this.#readAt = ++events;
        this.onListen?.();
        // With another class, `await` would take further microtasks, and stored histories could replay differently.
        return Promise;
      },
    });
  }

  /** Returns a pending promise with its resolving functions. */
  static create(): PromiseWithResolvers<never> & {
    readonly promise: StepPromise<never>;
  } {
    events++;
    // `withResolvers` constructs the class on which it is called.
    return this.withResolvers<never>() as ReturnType<typeof StepPromise.create>;
  }

  get audience(): Audience {
    if (this.#awaits > 0 || !this.#listeners) return "awaited";
    const left = this.#listeners = this.#listeners.filter((one) =>
      one instanceof StepPromise || !one.some((settle) => called.has(settle))
    );
    const isAwaited = left.some((one) =>
      !(one instanceof StepPromise) || one.audience === "awaited"
    );
    return isAwaited ? "awaited" : left.length > 0 ? "callbacks" : "nobody";
  }

  /** `true` if it was used more than once. The function then keeps it, and may look at it in any turn. */
  get isKept(): boolean {
    return this.#thens > 1;
  }

  /** `true` if the function may no longer expect its end, although that can be hidden by an async function. */
  get mayHaveLost(): boolean {
    return this.#awaits > 0 || this.audience !== "awaited";
  }

  /** Keeps a rejection from ending the process, and does not count as a listener. */
  ignoreRejection(): void {
    this.#then(null, () => {});
  }

  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    const given = [onValue, onError].filter((one) => typeof one === "function");
    const isResolving = given.length > 0 && given.every(isResolvingFunction);
    const followsRead = this.#readAt === events++;
    if (followsRead && isResolving && given.length === 2) this.#awaits--;
    this.#thens++;
    const next = isResolving
      ? this.#then(noting(onValue), noting(onError))
      : this.#then(onValue, onError);
    (this.#listeners ??= []).push(isResolving ? given : next);
    next.onListen = () => this.onListen?.();
    this.onListen?.();
    return next;
  }

  #then<A, B>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): StepPromise<A | B> {
    this.#isInThen = true;
    // Meanwhile, `constructor` is this class.
    const next = super.then(onValue, onError ?? rethrow) as StepPromise<A | B>;
    this.#isInThen = false;
    return next;
  }
}

/** Returns true for a function that the runtime has made for a promise. Other built-in and bound ones have names. */
function isResolvingFunction(callback: { readonly name: string }): boolean {
  return callback.name === "" &&
    /\{\s*\[native code\]\s*\}\s*$/.test(String(callback));
}

/** Passes a rejection on. Without a callback, Bun loses the async context by which `rejections.ts` knows its run. */
function rethrow(reason: unknown): never {
  throw reason;
}

function noting<A, R>(
  settle: ((value: A) => R) | null | undefined,
): ((value: A) => R) | null {
  if (typeof settle !== "function") return null;
  return (value) => {
    called.add(settle);
    return settle(value);
  };
}
