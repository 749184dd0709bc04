/**
 * Tells which steps have lost a race, so that no message or cancel goes to a step that nothing awaits.
 *
 * A promise cannot see that by itself. So during a turn, `Promise.race`, `any` and `all` are replaced by functions that
 * note their arguments, and then call the originals. Each other use of a promise, by `await` or `then`, reads its
 * `constructor`. A race that bypasses these functions thus counts as a plain use, and has no losers.
 *
 * Callbacks run in the same order as with plain promises, so stored histories replay alike.
 */

/** For each method of `Promise`: whether a value, and whether an error of one argument makes the others lose. */
const METHODS = [
  ["race", true, true],
  ["any", true, false],
  ["all", false, true],
] as const;

const interests = new WeakMap<object, Interest>();
/** The promise that this module or a race uses right now, and not the application. */
let inspected: unknown = null;
/** The races of the function whose turn runs. */
let current: Races | null = null;

/** What the function of a run has done with a promise. */
export class Interest {
  /** Is called each time that the function uses the promise, before that takes effect. */
  onUse: (() => void) | null = null;
  /** Of a step: the arguments of a race that are no steps, and of which one may wrap this step. */
  wrappers: readonly Interest[] = [];
  isSettled = false;
  /** `true` after a use outside of a race. */
  #isAwaited = false;
  #wasRaced = false;
  #openRaces = 0;
  readonly isStep: boolean;

  constructor(isStep: boolean) {
    this.isStep = isStep;
  }

  get #hasListeners(): boolean {
    return this.#isAwaited || this.#openRaces > 0;
  }

  /** `true` if only races have used it, and all are decided. No code would see it settle. */
  get hasLost(): boolean {
    return this.#wasRaced && !this.#hasListeners && !this.isSettled;
  }

  /** Also `true` if it seems to have lost behind `then` or an async function. That code would still see it settle. */
  get mayHaveLost(): boolean {
    return this.hasLost || this.#hasListeners && this.#hasLostWrapper;
  }

  get #hasLostWrapper(): boolean {
    return this.wrappers.some(({ hasLost }) => hasLost);
  }

  use(isRace: boolean): void {
    if (this.#hasLostWrapper) this.wrappers = [];
    if (isRace) this.#openRaces++;
    else this.#isAwaited = true;
    this.#wasRaced ||= isRace;
    this.onUse?.();
  }

  leaveRace(): void {
    this.#openRaces--;
  }
}

/** The prototype of the promises that report their uses. */
class WatchedPromise<T> extends Promise<T> {
  static {
    Object.defineProperty(this.prototype, "constructor", {
      get(this: object): unknown {
        if (this !== inspected) interests.get(this)?.use(false);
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

function watch(promise: Promise<unknown>, isStep: boolean): Interest {
  const interest = new Interest(isStep);
  interests.set(promise, interest);
  if (Reflect.getPrototypeOf(promise) === Promise.prototype) {
    Reflect.setPrototypeOf(promise, WatchedPromise.prototype);
  }
  return interest;
}

/** The races of one execution. */
export class Races {
  readonly #onLateLoser: (loser: Interest) => void;
  /** The steps of the present turn, since the last race with wrappers. */
  #steps: Interest[] = [];

  /** `onLateLoser` is called when a promise settles after it has lost. */
  constructor(onLateLoser: (loser: Interest) => void) {
    this.#onLateLoser = onLateLoser;
  }

  /** Watches the races of the process, until {@linkcode unwatchRaces}. */
  beginTurn(): void {
    if (!current) swapMethods("original", "watching");
    current = this;
    this.#steps = [];
  }

  watchStep(promise: Promise<unknown>): Interest {
    const interest = watch(promise, true);
    this.#steps.push(interest);
    return interest;
  }

  /** Passes the arguments on to a race, and notes when one of them decides it. */
  *enter(
    values: Iterable<unknown>,
    endsAtValue: boolean,
    endsAtError: boolean,
  ): Iterable<unknown> {
    const entrants: Interest[] = [];
    const settle = (interest: Interest, decides: boolean): void => {
      if (interest.hasLost) this.#onLateLoser(interest);
      interest.isSettled = true;
      if (decides) entrants.splice(0).forEach((one) => one.leaveRace());
    };
    for (const value of values) {
      inspected = value;
      const promise = inspected = Promise.resolve(value);
      const interest = interests.get(promise) ?? watch(promise, false);
      entrants.push(interest);
      interest.use(true);
      promise.then(
        () => settle(interest, endsAtValue),
        () => settle(interest, endsAtError),
      );
      yield promise;
      inspected = null;
    }
    this.#noteWrappers(entrants);
  }

  /** Nothing links an async function to the steps that it awaits. The likely ones were asked for just before. */
  #noteWrappers(entrants: readonly Interest[]): void {
    const wrappers = entrants.filter(({ isStep }) => !isStep);
    if (wrappers.length === 0) return;
    const direct = new Set(entrants);
    for (const step of this.#steps.splice(0)) {
      if (!direct.has(step)) step.wrappers = wrappers;
    }
  }
}

const methods = METHODS.map(([name, endsAtValue, endsAtError]) => {
  const original: (values: Iterable<unknown>) => unknown = Promise[name];
  function watching(this: unknown, values: Iterable<unknown>): unknown {
    const races = this === Promise ? current : null;
    const entrants = races?.enter(values, endsAtValue, endsAtError);
    return original.call(this, entrants ?? values);
  }
  return { name, original, watching };
});

type Version = "original" | "watching";

/** Leaves the methods alone that the application has replaced or frozen. */
function swapMethods(from: Version, to: Version): void {
  for (const one of methods) {
    if (Promise[one.name] === one[from]) {
      Reflect.set(Promise, one.name, one[to]);
    }
  }
}

/** Restores the methods of `Promise`. Call it in the task that directly follows the last turn. */
export function unwatchRaces(): void {
  current = null;
  swapMethods("watching", "original");
}
