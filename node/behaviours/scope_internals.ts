/** The half of a `Scope` that only the behaviours of devts use. */
import { CallSite } from "../common/call_sites.ts";
import { type OpenCall, openCall } from "../common/watched_promise.ts";
import { describeThrown, reasonOf } from "../errors.ts";
import type { WorkFailure } from "../types.ts";
import { BackgroundWork } from "./background_work.ts";
import type { NodeInternals } from "./node_internals.ts";
import type { Scope } from "./scope.ts";

/** Fires the system event `failure` for a feature. */
export type ReportFailure = (failure: Omit<WorkFailure, "feature">) => void;

/** What a scope offers beyond its public type. */
export interface ScopeInternals {
  readonly node: NodeInternals;
  /** The background work of the behaviour, for which `drain` waits. */
  readonly work: BackgroundWork;
  /** The time limit of the drain, in ms; 0 until one begins. */
  readonly drainTimeout: number;
  /** Exempts requests with this name from `drain`: they follow each other until the end. */
  neverAwait(name: string): void;
  /** Returns the other nodes that are known not to handle an event. */
  nodesWithout(name: string): ReadonlySet<string>;
  /** Returns true if another node has announced a handler for exactly this event, or has more than it announces. */
  handles(id: string, name: string): boolean;
  /**
   * Returns true unless a node is known to be no guest. A right such as `rooms*` covers all events of a
   * behaviour, so each protocol decides which of its messages it takes from guests.
   */
  isGuest(id: string): boolean;
  /** Reports a pause of the process at once, instead of up to 1 s later. */
  checkPause(): void;
  readonly reportFailure: ReportFailure;
  /** Returns the lines of the application that make the calls with a name. */
  callsOf(name: string): CallSite;
  /**
   * Begins a call of the application, which `fail` can reject.
   *
   * @param calledAt The line of the call, or `null` if it is unknown.
   */
  beginCall<T>(calledAt: string | null): OpenCall<T>;
  /**
   * Rejects a call of the application. The error is counted, and logged as a warning if the application
   * does not await the call.
   *
   * @param isOwn `true` if the error was created for this call, so that its stack may be changed.
   */
  fail<T>(call: OpenCall<T>, error: unknown, isOwn: boolean): void;
}

/** The key under which a scope of a node has its internals. */
export const INTERNALS: unique symbol = Symbol("internals");

/**
 * Returns the internals of a scope, and marks its events as those of devts. A scope that no node has made, as in a test,
 * gets inert internals.
 */
export function internalsOf(scope: object): ScopeInternals {
  return hasInternals(scope) ? scope[INTERNALS] : inertInternals();
}

/** Returns a function that gives all scopes of a node the same value. Its first call for a node creates that. */
export function perNode<T extends object, S extends object = object>(
  create: (scope: S) => T,
): (scope: S) => T {
  const all = new WeakMap<object, T>();
  return (scope) => {
    const { node } = internalsOf(scope);
    let value = all.get(node);
    if (!value) all.set(node, value = create(scope));
    return value;
  };
}

/** Reports that a callback of the application has failed. The log also has the application's stack. */
export function callbackFailed(
  scope: {
    fault(...args: [...Parameters<Scope["fault"]>, details?: string]): void;
  },
  what: string,
  error: unknown,
): void {
  scope.fault(
    error,
    `${what}: ${reasonOf(error)}`,
    `${what}: ${describeThrown(error)}`,
  );
}

/** Returns true if a node has made a scope. */
export function hasInternals(
  scope: object,
): scope is { readonly [INTERNALS]: ScopeInternals } {
  return INTERNALS in scope;
}

function inertInternals(): ScopeInternals {
  return {
    get node(): never {
      throw new TypeError("Cannot use this scope: no node has made it");
    },
    work: new BackgroundWork(),
    drainTimeout: 0,
    neverAwait: () => {},
    nodesWithout: () => new Set(),
    handles: () => false,
    isGuest: () => false,
    checkPause: () => {},
    reportFailure: () => {},
    callsOf: () => new CallSite(),
    beginCall: openCall,
    fail: (call, error) => call.reject(error),
  };
}
