/**
 * Calls a function of the program. Reports what it throws, and the rejection of an async one,
 * which would otherwise end the process.
 */
export function callBack<A extends unknown[]>(
  callback: (...args: A) => unknown,
  args: A,
  failed: (error: unknown) => void,
): void {
  try {
    const result = callback(...args);
    if (isPromise(result)) result.catch(failed);
  } catch (error) {
    failed(error);
  }
}

/**
 * Returns true if the result of a function of the program has to be awaited. May throw, as the result
 * may have a getter.
 */
export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === "object" && value !== null && "then" in value &&
    typeof value.then === "function";
}

/** The class of the promises of `async` functions. Libraries such as zone.js replace the global `Promise`. */
const NativePromise = (async (): Promise<void> => {})().constructor;

/** Returns true if a library has replaced the global `Promise`. */
export function isPromiseReplaced(): boolean {
  return Promise !== NativePromise;
}

/** Returns true for a promise of the runtime or of the global class. `instanceof Promise` may miss the first kind. */
export function isPromise<T>(value: T | Promise<T>): value is Promise<T> {
  return value instanceof NativePromise || value instanceof Promise;
}

/** Returns true for a promise that is of no subclass, so that its `then` has no side effect. */
export function isPlainPromise(value: unknown): value is Promise<unknown> {
  return isPromise(value) &&
    (value.constructor === NativePromise || value.constructor === Promise);
}

/** A callback with its number. Numbers rise in the order of registration. */
interface Registered<F> {
  readonly callback: F;
  readonly order: number;
}

/** Callbacks in the order of registration. Adding or removing one takes constant time. */
export class Callbacks<F> {
  readonly #all = new Set<Registered<F>>();
  #last = 0;

  /** Number of callbacks. */
  get size(): number {
    return this.#all.size;
  }

  /** Adds a callback until disposed. The same function can be added several times. */
  add(callback: F): Disposable {
    const registered = { callback, order: ++this.#last };
    this.#all.add(registered);
    return {
      [Symbol.dispose]: (): void => {
        this.#all.delete(registered);
      },
    };
  }

  /** Visits each callback. Skips callbacks that are added or removed in the meantime. */
  each(visit: (callback: F) => void): void {
    const last = this.#last;
    for (const { callback, order } of this.#all) {
      if (order > last) return;
      visit(callback);
    }
  }
}
