/** Reports what only the owner of an object can see to the log, the counters and the error tracker. It decides nothing. */
import type { Clock } from "@devts/routing";
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { see, thrownAt } from "../../common/call_sites.ts";
import { quoted } from "../../common/options.ts";
import type { Thrown } from "../../common/tracer.ts";
import { warnEvery, warnOnce } from "../../common/warnings.ts";
import type { Logger, WorkFailure } from "../../types.ts";
import type { NameOf, ObjectCounts } from "../api/counters.ts";
import type { RowFormats } from "../built_in/defined_rules.ts";
import { RESERVED } from "../built_in/reserved_rows.ts";
import { traitsOf } from "../built_in/traits.ts";
import type { IncomingCall } from "./calls/incoming_call.ts";
import type { KeyStore } from "./store/key_store.ts";

/** Shortest time between two warnings of slow work in a class, in ms. */
const INTERVAL = 60_000;

/** The dependencies of the warnings. */
export interface WarningContext {
  readonly scope: { readonly logger: Logger };
  readonly Class: { readonly name: string };
  readonly clock: Clock;
  readonly counters: ObjectCounts;
  readonly nameOf: NameOf;
  /** The time limit of calls, in ms. */
  readonly timeout: number;
  readonly wallClock: () => number;
  warn(message: string): void;
  /** Logs a likely mistake of the application, at a limited rate. */
  misused(message: string): void;
}

/** Warns if the changes of a call are a likely mistake: the retry of a handler repeats them, or the method has thrown. */
export function warnOfChanges(
  { scope, Class }: WarningContext,
  { id: { handlerLine }, method, changes }: IncomingCall,
  thrown?: Thrown,
): void {
  if (handlerLine !== undefined) {
    warnOnce(
      scope,
      `handler ${method}`,
      `a handler or a method changes an object with a plain call of ${method}() of ${Class.name}, so a retry or a crash runs that method again; unless it is idempotent, use publish(), step.call() or an idempotencyKey${
        see(handlerLine || null)
      }`,
    );
  }
  if (changes !== "bare" || !thrown) return;
  const { error } = thrown;
  warnOnce(
    scope,
    `throw ${method}`,
    () =>
      `${method}() of ${Class.name} threw after a change and an \`await\`, and that change stays; check first, or put the change and the throw into this.store.transaction(). To keep a change on purpose, make it in a transaction that ends before the throw${
        see(error instanceof Error ? thrownAt(error) : null)
      }`,
  );
}

/** Warns of a loaded row that the class does not declare, as after a rename. */
export function warnOfUndeclaredRows(
  scope: Pick<Scope, "logger" | "members" | "incarnation">,
  object: { readonly title: string; readonly store: KeyStore },
  rows: RowFormats,
): void {
  const row = object.store.inMemory().find((name) =>
    !name.startsWith(RESERVED) && !rows.of(name)
  );
  if (row === undefined) return;
  // In a rolling deploy, a server that has started later may declare it.
  if (
    scope.members.values().some((one) => one.incarnation > scope.incarnation)
  ) return;
  warnOnce(
    scope,
    "undeclared row",
    `${object.title} has the stored row ${
      quoted(row)
    }, which its class does not declare, so no method can read it; keep the name in withRows() until such rows are moved or deleted`,
  );
}

/** Warns of a change by an object that has left this server. */
export function warnOfLostChange(
  { warn }: WarningContext,
  title: string,
): void {
  warn(
    `${title} has changed its data after it was evicted: nothing was stored; stop such work when \`signal\` aborts`,
  );
}

/** Warns of a change by an instance that was replaced. */
export function warnOfReplacedInstance(
  { misused }: WarningContext,
  title: string,
): void {
  misused(
    `an old instance of ${title} has tried a change after its method had returned: nothing was stored. A throw replaces the instance, and so does each call under testClock(); await such work in an async method, or use an alarm`,
  );
}

/** Warns of a call on an instance that could not be replaced after an undo. */
export function warnOfStaleFields(
  { scope }: WarningContext,
  title: string,
): void {
  warnOnce(
    scope,
    "stale fields",
    `${title} keeps its fields after an undo, as one of its methods still awaits; if a field caches a row, it may now be wrong: throw before the first change, or read the row from this.store`,
  );
}

/** Warns that an undo discards the fields that `onIdle` would have stored. */
export function warnOfLostFields(
  { scope }: WarningContext,
  title: string,
): void {
  warnOnce(
    scope,
    "lost fields",
    `${title} loses its fields without onIdle, as a change was undone; throw before the first change`,
  );
}

/** Warns that a result which a step holds is deleted for lack of room. */
export function warnOfCrowdedResults(
  { misused }: WarningContext,
  title: string,
): void {
  misused(
    `${title} has too many results of calls with an idempotencyKey, and deletes those of steps that may still run again; call it with step.call(), or with the publish of the step`,
  );
}

/** Passes a failure that no caller sees to the error tracker. */
export function reportFailure(
  { Class, nameOf, scope }: WarningContext,
  key: string,
  failure: Pick<WorkFailure, "error" | "method" | "attempt" | "isLast">,
): void {
  // Built-in classes report the failures of the application themselves.
  if (traitsOf(Class)) return;
  internalsOf(scope).reportFailure({
    ...failure,
    kind: "alarm",
    id: nameOf(key),
  });
}

/** Warns that work begins for a caller that has given up. After a burst, later calls time out behind such work. */
export function warnOfLateWork(
  { scope, Class }: WarningContext,
  { method }: IncomingCall,
  hasBegun: boolean,
): void {
  const advice = hasBegun
    ? "dropIfAbandoned applies only if the method does nothing else, so move its awaits and changes into the work"
    : "pass { work, dropIfAbandoned: true } to skip such work, or false to keep it without this warning";
  warnOnce(
    scope,
    `late ${method}`,
    `exclusive() in ${method}() of ${Class.name} runs although its caller has given up, and later calls wait behind it; ${advice}`,
  );
}

/** Counts and logs a call that does not begin. It is no failure for the error tracker, as its caller has got one. */
export function reportExpiredCall(
  { Class, clock, counters, nameOf, scope: { logger } }: WarningContext,
  key: string,
  waitedFor: string,
): void {
  counters.expiredCalls++;
  // Built-in features retry their calls, and report outages themselves.
  if (traitsOf(Class)) return;
  warnEvery(
    { clock, logger },
    INTERVAL,
    `expired ${waitedFor}`,
    `a call of ${Class.name} ${
      quoted(nameOf(key))
    } is dropped, as its caller gave up while it waited for ${waitedFor}; expiredCalls counts such calls`,
  );
}

/**
 * Reports a hook that outlasts the time limit of calls. It may be long on purpose, so it is a failure only once it has
 * kept the next alarm waiting for that long, too. Returns a function that ends this.
 */
export function watchHook(
  context: WarningContext,
  object: {
    readonly key: string;
    readonly title: string;
    readonly alarm: number | null;
  },
  hook: "onAlarm" | "onIdle",
): () => void {
  const { clock, counters, scope: { logger }, timeout, wallClock } = context;
  const describe = (): string =>
    `${hook} of ${object.title} has run for over ${
      timeout / 1_000
    } s, and its ${
      hook === "onAlarm" ? "next alarm" : "eviction"
    } waits until it returns; if it hangs, give what it awaits a time limit`;
  const checkNextAlarm = (): void => {
    if (wallClock() - (object.alarm ?? Infinity) < timeout) {
      cancel = clock.after(timeout, checkNextAlarm);
      return;
    }
    const error = new Error(describe());
    reportFailure(context, object.key, { error, attempt: 1, isLast: false });
  };
  let cancel = clock.after(timeout, () => {
    counters.slowHooks++;
    warnEvery({ clock, logger }, INTERVAL, `slow ${hook}`, describe());
    if (hook === "onAlarm") checkNextAlarm();
  });
  return () => cancel();
}
