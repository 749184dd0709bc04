/**
 * Undoes a transaction that throws, and a method without `await` that ends with a **refusal**: an error of devts about
 * what it was asked to store, emit, publish or return. The application's own throw undoes only transactions, as a
 * method may count a failed login and then throw.
 *
 * Changes apply at once, and note how to undo them. Effects, such as events, wait until the changes are kept.
 *
 * ```text
 * closed ── a method starts ──► open ── it returns ──► parked ── its result is encoded ──► closed
 * ```
 *
 * An `async` method shows only in the next microtask that it has ended without an `await`. So it stays parked for that
 * long, and further calls and the work of devts wait. If other code uses the object meanwhile, the changes are kept.
 */
import { isThenable } from "../../../common/callbacks.ts";

const refusals = new WeakSet<object>();

/** Marks an error as a refusal, and returns it. */
export function refusal<T>(error: T): T {
  if (error instanceof Error) refusals.add(error);
  return error;
}

function isRefusal(error: unknown): boolean {
  return error instanceof Error && refusals.has(error);
}

type Step = () => void;

/** The changes of an object that can still be undone. */
export class UndoLog {
  /** Counts the methods that have started. */
  serial = 0;
  readonly #steps: Step[] = [];
  readonly #effects: Step[] = [];
  /** Lets the work of {@linkcode UndoLog.after} go on, in order. */
  readonly #waiting: Step[] = [];
  #depth = 0;
  #transactions = 0;
  #isParked = false;

  /** `true` while a method or a transaction runs. Each change must then call {@linkcode UndoLog.add}. */
  get isOpen(): boolean {
    return this.#depth > 0;
  }

  get isInTransaction(): boolean {
    return this.#transactions > 0;
  }

  /** `true` if other work must wait: a commit would include changes that may be undone. */
  get isBusy(): boolean {
    return this.#depth > 0 || this.#isParked || this.#waiting.length > 0;
  }

  /** `true` for the few microtasks in which any use of the store would keep a method that may yet be refused. */
  get isParked(): boolean {
    return this.#isParked;
  }

  /** Notes how to undo a change. */
  add(undo: Step): void {
    if (this.#depth > 0) this.#steps.push(undo);
  }

  /** Causes an effect once the changes so far are kept. */
  whenKept(effect: Step): void {
    if (this.#depth > 0) return void this.#effects.push(effect);
    this.keep();
    effect();
  }

  /** Keeps the changes of a method that has returned, as they are about to be seen. */
  keep(): void {
    if (this.#isParked) this.#close();
  }

  /** Runs `work`, and undoes it if it throws. */
  transaction<T>(work: () => T): T {
    this.keep();
    const steps = this.#steps.length;
    const effects = this.#effects.length;
    this.#depth++;
    this.#transactions++;
    try {
      return work();
    } catch (error) {
      this.#undo(steps, effects);
      throw error;
    } finally {
      this.#transactions--;
      if (--this.#depth === 0) this.#close();
    }
  }

  /** Runs a method, and undoes it if it throws a refusal. If it returns no promise, `end` or `keep` must follow. */
  method<T>(run: () => T): T {
    this.keep();
    const serial = ++this.serial;
    let value: T;
    this.#depth++;
    try {
      value = run();
    } catch (error) {
      this.#park();
      this.end(serial, isRefusal(error));
      throw error;
    }
    this.#park();
    if (this.#isParked && isThenable(value)) this.#watch(serial, value);
    return value;
  }

  /** Ends the method with a `serial`, unless its changes are kept already. */
  end(serial: number, isRefused: boolean): void {
    if (!this.#isParked || serial !== this.serial) return;
    if (isRefused) this.#undo(0, 0);
    this.#close();
  }

  /** Runs `work` once no changes can be undone, after earlier such work. */
  async after<T>(work: () => T | Promise<T>): Promise<T> {
    await new Promise<void>((resolve) => this.#waiting.push(resolve));
    this.#waiting.shift();
    try {
      return work();
    } finally {
      this.#release();
    }
  }

  /** Ends a method that has returned a promise, unless the handlers of that do so in the next microtask. */
  #watch(serial: number, value: PromiseLike<unknown>): void {
    // The `then` of a query builder would run its query.
    if (value instanceof Promise && value.constructor === Promise) {
      value.catch((error) => this.end(serial, isRefusal(error)));
    }
    Promise.resolve().then().then(() => this.end(serial, false));
  }

  #park(): void {
    this.#depth--;
    this.#isParked = this.#steps.length + this.#effects.length > 0;
    this.#release();
  }

  #undo(steps: number, effects: number): void {
    for (const undo of this.#steps.splice(steps).reverse()) undo();
    this.#effects.length = effects;
  }

  #close(): void {
    this.#isParked = false;
    while (this.#steps.pop());
    if (this.#effects.length > 0) {
      for (const effect of this.#effects.splice(0)) effect();
    }
    this.#release();
  }

  #release(): void {
    if (this.#depth === 0 && !this.#isParked) this.#waiting[0]?.();
  }
}
