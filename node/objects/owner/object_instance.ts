/**
 * A field may cache a row, and an undo cannot reach it. So the owner replaces the instance of a class after an
 * undo. A test clock also replaces it between calls, which reveals state that an eviction or a failover would lose.
 *
 * The object stays in memory, with its rows, its alarm and its watchers. To the old instance, it looks like an eviction:
 * its `signal` aborts, and its timers can change nothing any more.
 */
import { isUnderTestClock } from "../../common/timed_work.ts";
import {
  type ExclusiveWork,
  type InstanceContext,
  KeyedObject,
} from "../api/keyed_object.ts";
import type { KeyStore, Store } from "./store/key_store.ts";
import {
  type WarningContext,
  warnOfLostFields,
  warnOfReplacedInstance,
  warnOfStaleFields,
} from "./warnings.ts";

/** The object, as its instance uses it. */
export interface InstanceOwner extends InstanceContext {
  readonly title: string;
  readonly store: KeyStore;
}

/** The dependencies of an {@linkcode ObjectInstance}. */
export interface InstanceRules extends WarningContext {
  /** `true` if the class belongs to devts, so that a test of the application has no mistake to find in it. */
  readonly isOwnClass: boolean;
}

/** Connects one instance of a class to its object, until it is replaced. */
export class ObjectInstance implements InstanceContext {
  /** `true` once a method or a hook has run. */
  isUsed = false;
  /** Number of promises that its methods and hooks have returned, and that have not settled. */
  #pending = 0;
  /** Number of undos, and of undone changes, before its first method. */
  #undos = 0;
  #undoneSteps = 0;
  #isReplaced = false;
  #abort: AbortController | null = null;
  readonly #object: InstanceOwner;
  readonly #context: InstanceRules;

  constructor(object: InstanceOwner, context: InstanceRules) {
    this.#object = object;
    this.#context = context;
  }

  /** Notes that its constructor has returned. */
  created(): void {
    this.#undos = this.#object.store.undo.undos;
    this.#undoneSteps = this.#object.store.undo.undoneSteps;
  }

  /** Returns true if the next call needs a new instance. Work that runs keeps this one, as later calls may share its fields. */
  isStale({ onIdle }: KeyedObject<never>, isBusy: boolean): boolean {
    const { undo } = this.#object.store;
    const hasUndoneChanges = this.#undoneSteps !== undo.undoneSteps;
    if (this.#pending > 0 || isBusy) {
      if (hasUndoneChanges) {
        warnOfStaleFields(this.#context, this.#object.title);
      }
      return false;
    }
    if (onIdle === KeyedObject.prototype.onIdle) {
      return this.#undos !== undo.undos ||
        isUnderTestClock() && this.isUsed && !this.#context.isOwnClass;
    }
    // A class with `onIdle` keeps state in fields on purpose.
    if (hasUndoneChanges) warnOfLostFields(this.#context, this.#object.title);
    return hasUndoneChanges;
  }

  /** Keeps the instance until a promise of its code has settled. */
  keepUntil(promise: Promise<unknown>): void {
    const end = (): void => void this.#pending--;
    this.#pending++;
    promise.then(end, end);
  }

  /** Ends the instance, while its object stays. */
  replace(): void {
    this.#isReplaced = true;
    this.abort();
  }

  /** Aborts its signal, if the instance or its object has ended. */
  abort(): void {
    const object = this.#object;
    if (!this.#abort) return;
    if (object.signal.aborted) this.#abort.abort(object.signal.reason);
    else if (this.#isReplaced) {
      this.#abort.abort(new Error(`${object.title} has a new instance`));
    }
  }

  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    this.abort();
    return this.#abort.signal;
  }

  get drainSignal(): AbortSignal {
    return this.#isReplaced ? this.signal : this.#object.drainSignal;
  }

  get key(): string {
    return this.#object.key;
  }

  get token(): number {
    return this.#object.token;
  }

  get alarm(): number | null {
    return this.#object.alarm;
  }

  get store(): Required<Store> {
    const { store } = this.#object;
    if (!this.#isReplaced) return store;
    return {
      get: store.get.bind(store),
      list: store.list.bind(store),
      entries: store.entries.bind(store),
      transaction: (work) => work(),
      set: () => this.#ignore(undefined),
      append: (prefix) => this.#ignore(prefix),
      delete: () => this.#ignore(false),
      clear: () => this.#ignore(undefined),
    };
  }

  get log(): InstanceContext["log"] {
    const { log } = this.#object;
    if (!log || !this.#isReplaced) return log;
    return {
      start: log.start,
      end: log.end,
      page: log.page.bind(log),
      append: () => this.#ignore(log.end),
      trim: () => this.#ignore(undefined),
    };
  }

  emit(event: unknown): void {
    if (this.#isReplaced) this.#ignore(undefined);
    else this.#object.emit(event);
  }

  publish(args: readonly unknown[]): void {
    if (this.#isReplaced) this.#ignore(undefined);
    else this.#object.publish(args);
  }

  setAlarm(at: number | null): void {
    if (this.#isReplaced) this.#ignore(undefined);
    else this.#object.setAlarm(at);
  }

  exclusive<T>(work: (() => T | Promise<T>) | ExclusiveWork<T>): Promise<T> {
    return this.#object.exclusive(work);
  }

  /** Warns in place of a change. A throw in a timer would end the process. */
  #ignore<T>(result: T): T {
    warnOfReplacedInstance(this.#context, this.#object.title);
    return result;
  }
}
