/**
 * Checks the arguments of calls that act on many items. A call that ignored a filter would change too much.
 *
 * Programs also pass these methods as callbacks, which get an index, an event or the name of a signal. So only a clear
 * filter is refused, and a doubtful argument causes a warning.
 */
import type { Scope } from "@devts/node";
import { isRecord, warnOnce } from "@devts/node/internal";
import { shown } from "./attempts/checks.ts";

/** Matches the names of options that select items. */
const FILTER =
  /^(?:(?:id|jobId|key|group|tenant|position|label)s?|olderThan|newerThan|before|after|since|limit|where|filter)$/;
/** Maximum age of the `Date` that a scheduler passes to its callback, in ms. */
const MAX_TICK_AGE = 60_000;

/** A method that acts on many items. */
export interface BulkCall {
  /** A read and a reversible change refuse nothing. A deletion also refuses a bare number, duration, function or past `Date`. */
  readonly effect: "read" | "reversible" | "change" | "delete";
  /** If `true`, a change refuses nothing. A deletion then accepts a bare number, such as the result of an earlier call. */
  readonly allowIgnoredFilters?: boolean;
  /** The options that it applies. */
  readonly options?: Readonly<Record<string, unknown>>;
  /** Numbers below this one may be the index of its required argument. */
  readonly indexes?: number;
}

/** @throws {TypeError} If one of the options that a call does not apply is a filter. `what` starts the message. */
export function refuseFilters(what: string, names: readonly string[]): void {
  const filter = names.find((name) => FILTER.test(name));
  if (filter) throw refusal(what, `\`${filter}\``);
}

/**
 * Checks the arguments after the required ones. `what` starts the message.
 *
 * @throws {TypeError} If one would narrow the call, which cannot apply it.
 */
export function checkBulk(
  scope: Pick<Scope, "logger" | "wallClock">,
  what: string,
  args: readonly unknown[],
  { effect, allowIgnoredFilters, options = {}, indexes = 0 }: BulkCall,
): void {
  // `map` and `forEach` end their arguments with an index and the array.
  if (Array.isArray(args.at(-1)) && typeof args.at(-2) === "number") return;
  // Node.js passes the name and the number of a signal.
  const isSignal = args.some((arg) =>
    typeof arg === "string" && arg.startsWith("SIG")
  );
  const known = Object.keys(options).join(", ");
  const advice = known && `; it takes only { ${known} }`;
  let doubtful = "";
  const isFinal = effect === "delete";
  const refuses = isFinal || effect === "change" && !allowIgnoredFilters;
  const report = (given: string, isClear: boolean): void => {
    if (isClear && refuses) throw refusal(what, given + advice);
    doubtful ||= given;
  };
  for (const [at, arg] of args.entries()) {
    if (Array.isArray(arg) || arg instanceof Set) {
      report("a list", args.length === 1);
    } else if (arg instanceof Date) {
      const age = scope.wallClock() - arg.getTime();
      if (Math.abs(age) > MAX_TICK_AGE) report(shown(arg), isFinal && age > 0);
    } else if (typeof arg === "function") {
      report("a function", isFinal);
    } else if (typeof arg === "number" || typeof arg === "bigint") {
      report(
        shown(arg),
        isFinal && !allowIgnoredFilters && !isSignal && arg >= indexes,
      );
    } else if (isDuration(arg)) {
      report("a duration", isFinal);
    } else if (typeof arg === "string") {
      report(shown(arg), isFinal && /^\d+$/.test(arg));
    } else if (typeof arg === "object" && arg !== null) {
      const names = Object.entries(arg).filter(([name, value]) =>
        value !== undefined && !(at === 0 && Object.hasOwn(options, name))
      ).map(([name]) => name);
      const filters = names.filter((name) => FILTER.test(name));
      // An event has other fields beside its `id`, and a handler gets a context after its data.
      const isClear = filters.length === names.length && at === args.length - 1;
      // A method with options reports the other names itself.
      const [name] = known && at === 0 ? filters : [...filters, ...names];
      if (name) report(`\`${name}\``, isClear);
      else if (isOpaque(arg, options)) report(shown(arg), false);
    }
  }
  if (!doubtful) return;
  warnOnce(
    scope,
    what,
    `${what.slice(0, -2)} by ${doubtful}, so the call applies to all${advice}`,
  );
}

/** Also recognizes the durations of a polyfill. */
function isDuration(arg: unknown): boolean {
  return Object.prototype.toString.call(arg) === "[object Temporal.Duration]";
}

/** Returns true for a value such as a pattern or an iterator, which has no fields that show its purpose. */
function isOpaque(arg: object, options: object): boolean {
  return !isRecord(arg) && !(arg instanceof Event) &&
    !Object.keys(options).some((name) => name in arg);
}

function refusal(what: string, given: string): TypeError {
  return new TypeError(
    `${what}nothing was changed, as the call cannot select by ${given}`,
  );
}
