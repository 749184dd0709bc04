/**
 * Finds the steps that have lost a `Promise.race` which devts has not replaced. Such a wait swallows the next message, so
 * the run fails if it waits for that name again.
 *
 * The history cannot show this: there, a loser looks like a parallel branch. But the standard has `race` pass the same
 * anonymous callbacks to the `then` of all its arguments. `any` shares the one for values, and `all` the one for errors.
 * Once such a callback has run, it ignores the other arguments.
 */
import { quoted } from "@devts/node/internal";
import type { RunError } from "../types.ts";
import { type Call, messageNamesOf } from "./calls.ts";

interface Entrant {
  readonly call: Call;
  readonly races: PlainRaces;
  /** Number of its uses so far. Only the race of its last use can leave it behind. */
  uses: number;
}

/** The wait behind a promise, which may be the result of its `then`. */
const entrants = new WeakMap<object, Entrant>();
/** For each callback, the waits that have got it, each with the number of that use. */
const sharers = new WeakMap<object, Map<Entrant, number>>();

/** Notes that the function uses the promise of a step. */
export function noteUse(promise: object): void {
  const entrant = entrants.get(promise);
  if (!entrant) return;
  entrant.uses++;
  entrant.races.revive(entrant.call);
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
    for (const [{ call, races, uses }, use] of sharers.get(callback) ?? []) {
      if (uses === use && call.interest.state === "pending") races.lose(call);
    }
    sharers.delete(callback);
    return callback(value);
  };
}

function isAnonymous(callback: unknown): callback is object {
  return typeof callback === "function" && callback.name === "";
}

/** The waits of one execution. */
export class PlainRaces {
  /** For each name, the waits that have lost, and that the function has not used since. */
  readonly #losers = new Map<string, Set<Call>>();
  /** The waits that the function has asked for since the last check. */
  readonly #asked: Call[] = [];
  #settled: Call | null = null;

  /** Notes the step with whose end a turn begins. */
  settled(call: Call): void {
    this.#settled = call;
  }

  asked(call: Call, promise: object): void {
    // Code has reacted to the end of that step, so its message is not swallowed.
    if (this.#settled) this.revive(this.#settled);
    if (call.request.kind !== "waitFor") return;
    entrants.set(promise, { call, races: this, uses: 0 });
    if (call.row?.order === undefined) this.#asked.push(call);
  }

  lose(call: Call): void {
    for (const name of messageNamesOf(call)) {
      this.#losers.set(name, (this.#losers.get(name) ?? new Set()).add(call));
    }
  }

  revive(call: Call): void {
    for (const name of messageNamesOf(call)) {
      this.#losers.get(name)?.delete(call);
    }
  }

  /** Returns the error of the run if a loser can take the message of a new wait, or has taken it. */
  check(): RunError | null {
    for (const call of this.#asked.splice(0)) {
      for (const name of messageNamesOf(call)) {
        for (const loser of this.#losers.get(name) ?? []) {
          const { order, value } = loser.row ?? {};
          // It has timed out, or was cancelled.
          if (order !== undefined && !value) this.revive(loser);
          else if (loser.turn < call.turn) return errorFor(name, !!value);
        }
      }
    }
    return null;
  }
}

function errorFor(name: string, hasTaken: boolean): RunError {
  const harm = hasTaken
    ? "has swallowed a message. Send that again (the history has its data), and"
    : "would swallow the message:";
  const message = `the function waits for ${
    quoted(name)
  } again, but an earlier wait that Promise.race(), any() or all() has left behind ${harm} use step.race(), or await the earlier wait`;
  return { name: "TypeError", message };
}
