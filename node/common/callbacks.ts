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
    if (result instanceof Promise) result.catch(failed);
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
