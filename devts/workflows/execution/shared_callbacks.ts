/**
 * Finds the promises of steps that have lost a `Promise.race` which devts has not replaced.
 *
 * The history cannot show this: there, a loser looks like a parallel branch. But the standard has `race` pass the same
 * anonymous callbacks to the `then` of all its arguments. `any` shares the one for values, and `all` the one for errors.
 * Once such a callback has run, it ignores the other arguments.
 */

/** Learns what the function does with the promise of a wait. */
export interface RaceObserver {
  used(): void;
  /** Is called when the race of its last use is decided, by this wait or by another step. */
  decided(): void;
}

interface Entrant {
  readonly observer: RaceObserver;
  /** Number of its uses so far. */
  uses: number;
}

/** The wait behind a promise, which may be the result of its `then`. */
const entrants = new WeakMap<object, Entrant>();
/** For each callback, the waits that have got it, each with the number of that use. */
const sharers = new WeakMap<object, Map<Entrant, number>>();

export function observe(promise: object, observer: RaceObserver): void {
  entrants.set(promise, { observer, uses: 0 });
}

/** Notes that the function uses the promise of a step. */
export function noteUse(promise: object): void {
  const entrant = entrants.get(promise);
  if (!entrant) return;
  entrant.uses++;
  entrant.observer.used();
}

/** Notes a call of `promise.then(onValue, onError)` that has returned `next`. */
export function noteThen(
  promise: object,
  next: object,
  callbacks: readonly unknown[],
): void {
  const entrant = entrants.get(promise);
  if (!entrant) return;
  entrants.set(next, entrant);
  if (!callbacks.every(isAnonymous)) return;
  for (const callback of callbacks) {
    const all = sharers.get(callback) ?? new Map<Entrant, number>();
    sharers.set(callback, all.set(entrant, entrant.uses));
  }
}

/** Returns a callback for `then` that also notes the losers of its race. */
export function notingLosers<A, R>(callback: (value: A) => R): (value: A) => R {
  if (!isAnonymous(callback)) return callback;
  return (value) => {
    for (const [{ observer, uses }, use] of sharers.get(callback) ?? []) {
      if (uses === use) observer.decided();
    }
    sharers.delete(callback);
    return callback(value);
  };
}

function isAnonymous(callback: unknown): callback is object {
  return typeof callback === "function" && callback.name === "";
}
