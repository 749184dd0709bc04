/** The warnings about objects that only their owner can give. This file decides nothing. */
import { CallSite, see, thrownAt } from "../../common/call_sites.ts";
import { quoted } from "../../common/options.ts";
import type { Thrown } from "../../common/tracer.ts";
import { warnOnce } from "../../common/warnings.ts";
import type { Logger } from "../../types.ts";
import type { IncomingCall } from "./calls/incoming_call.ts";

/** What the warnings need from the node of the objects. */
export interface WarningContext {
  readonly scope: { readonly logger: Logger };
  readonly Class: { readonly name: string };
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
      `a handler changes an object with a plain call of ${method}() of ${Class.name}, so a retry or a crash runs that method again; unless it is idempotent, use the \`publish\` that the handler gets, or step.call()${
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
      `${method}() of ${Class.name} threw after a change, and that change stays; check first, or put the change and the throw into this.store.transaction(). To keep a change on purpose, make it in a transaction that ends before the throw${
        see(error instanceof Error ? thrownAt(error) : null)
      }`,
  );
}

/** Warns of a method that overwrites a change that it has not read. */
export function warnOfLostUpdate(
  { scope }: WarningContext,
  title: string,
  row: string,
): void {
  warnOnce(
    scope,
    "lost update",
    () =>
      `a method of ${title} overwrites the row ${
        quoted(row)
      }, which another call has changed since the method read it; read the row after the last \`await\`, or use this.exclusive() in each method that changes it${
        see(new CallSite().line())
      }`,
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

/** Warns of two different calls with one idempotency key. */
export function warnOfReusedKey(
  { misused }: WarningContext,
  title: string,
  method: string,
  key: string,
): void {
  misused(
    `a call of ${method}() of ${title} has the idempotencyKey ${
      quoted(key)
    } of an earlier call, but other arguments. It gets the earlier result, and does not run; give each call a key of its own`,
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

/** Warns of a class that sets alarms, but has no handler. */
export function warnOfMissingOnAlarm(
  { scope, Class }: WarningContext,
  title: string,
): void {
  warnOnce(
    scope,
    "no onAlarm",
    `the alarm of ${title} does nothing: ${Class.name} has no method onAlarm(); add one`,
  );
}
