/**
 * Observes how the function of a run uses a promise. Each use of a promise, by `await` or `then`, reads its
 * `constructor`. A race that `races.ts` does not see thus counts as a plain use, and has no losers.
 *
 * Callbacks run in the same order as with plain promises, so stored histories replay alike.
 */
import { isPromise } from "@devts/node/internal";

const interests = new WeakMap<object, Interest>();
/** The promise that this module or a race uses right now, and not the application. */
let inspected: unknown = null;
/** `true` while the race of a library inspects all its arguments. */
let isRacing = false;
/** Number of promises that have been watched. It shows which of them existed at a use. */
let watched = 0;
let uses = 0;

/** The uses of one promise by the function of a run. */
export class Interest {
  /** Is called each time that the function uses the promise, before that takes effect. */
  onUse: (() => void) | null = null;
  /** Of a step: the wrapper that seems to await it. */
  wrapper: Interest | undefined;
  /** The turn in which its last race was decided. */
  lostIn = Infinity;
  state: "pending" | "resolved" | "rejected" = "pending";
  /** `true` if the promise is of another class, and so does not report its uses. */
  isSilent = false;
  /** The `Promise.all` that is its only use. */
  onlyIn: Interest | undefined;
  readonly #number = ++watched;
  /** The number of the newest promise at the last use of this one outside of a race; 0 without such a use. */
  #awaitedAt = 0;
  #wasRaced = false;
  #openRaces = 0;
  #atNextUse: (() => void)[] | null = null;
  readonly isStep: boolean;

  constructor(isStep: boolean) {
    this.isStep = isStep;
  }

  get #hasListeners(): boolean {
    return this.#awaitedAt > 0 || this.#openRaces > 0;
  }

  /** `true` if only races have used it, and all are decided. No code would see it settle. */
  get hasLost(): boolean {
    return this.#wasRaced && !this.#hasListeners && this.state === "pending";
  }

  /** Also `true` if its wrapper has lost. The code of that would still see it settle. */
  get mayHaveLost(): boolean {
    return this.hasLost ||
      this.state === "pending" && this.wrapper?.hasLost === true;
  }

  /** `true` if any code has awaited it, or passed it to a race. */
  get wasUsed(): boolean {
    return this.#awaitedAt > 0 || this.#wasRaced;
  }

  /** `false` only if it is certain that no code would see it settle. */
  get mayBeUsed(): boolean {
    return this.isSilent || (this.onlyIn?.mayBeUsed ?? this.wasUsed);
  }

  atNextUse(callback: () => void): void {
    (this.#atNextUse ??= []).push(callback);
  }

  /** Returns true if the function has set a newer promise aside unused, and has then awaited this one. */
  isAwaitedBefore(newer: Interest): boolean {
    const isUnused = newer.#awaitedAt === 0 && !newer.#wasRaced;
    return isUnused && this.#awaitedAt >= newer.#number;
  }

  /** `all` is the `Promise.all` that uses it. */
  use(isRace: boolean, all?: Interest): void {
    this.onlyIn = this.wasUsed ? undefined : all;
    // Further code awaits it, beside the wrapper.
    if (this.#awaitedAt > 0) this.wrapper = undefined;
    if (isRace) this.#openRaces++;
    else this.#awaitedAt = watched;
    this.#wasRaced ||= isRace;
    uses++;
    this.onUse?.();
    for (const callback of this.#atNextUse ?? []) callback();
    this.#atNextUse = null;
  }

  leaveRace(turn: number): void {
    this.#openRaces--;
    this.lostIn = turn;
  }
}

/** The prototype of the promises that report their uses. */
class WatchedPromise<T> extends Promise<T> {
  static {
    Object.defineProperty(this.prototype, "constructor", {
      get(this: object): unknown {
        if (this !== inspected && !isRacing) interests.get(this)?.use(false);
        // With another class, `await` would take further microtasks.
        return Promise;
      },
    });
  }

  /** Without a callback for errors, Bun loses the async context by which `rejections.ts` knows their run. */
  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    const next = super.then(onValue, onError ?? rethrow);
    Reflect.setPrototypeOf(next, WatchedPromise.prototype);
    return next;
  }

  /** In Bun, this takes fewer microtasks on a plain promise. */
  override finally(callback?: (() => void) | null): Promise<T> {
    interests.get(this)?.use(false);
    Reflect.setPrototypeOf(this, Promise.prototype);
    const next = super.finally(callback);
    Reflect.setPrototypeOf(this, WatchedPromise.prototype);
    Reflect.setPrototypeOf(next, WatchedPromise.prototype);
    return next;
  }
}

function rethrow(reason: unknown): never {
  throw reason;
}

/** Returns true for the promise of a step. */
export function isStepPromise(value: unknown): value is Promise<unknown> {
  return isPromise(value) && interests.get(value)?.isStep === true;
}

/** Lets a promise report its uses. */
export function watch(promise: Promise<unknown>, isStep: boolean): Interest {
  const interest = new Interest(isStep);
  interests.set(promise, interest);
  // A library may have replaced the global class since this module was loaded.
  const base = Reflect.getPrototypeOf(WatchedPromise.prototype);
  if (Reflect.getPrototypeOf(promise) === base) {
    Reflect.setPrototypeOf(promise, WatchedPromise.prototype);
  }
  interest.isSilent = !reportsUses(promise);
  return interest;
}

/** Returns the interest in a promise, if that is watched. */
export function interestIn(promise: object): Interest | undefined {
  return interests.get(promise);
}

/** Returns false for a promise of another class, which would not report that the function awaits it later. */
export function reportsUses(promise: object): boolean {
  return promise instanceof WatchedPromise;
}

/** Returns the number of all uses of watched promises so far. */
export function countUses(): number {
  return uses;
}

/** Lets the uses of one promise not count, until the next call. */
export function inspect<T>(value: T): T {
  return inspected = value;
}

/** Calls a function whose uses of promises do not count. */
export function inspectAll<T>(race: () => T): T {
  isRacing = true;
  try {
    return race();
  } finally {
    isRacing = false;
  }
}
