/**
 * Explains options that a function does not have. The compiler finds them, but programs in JavaScript
 * misspell them, too.
 */
import { atCall, reasonOf } from "../errors.ts";
import { isMisspelling } from "../interest/misspelling.ts";
import { CallSite, see } from "../common/call_sites.ts";
import { quoted } from "../common/options.ts";
import { propertiesOf } from "../common/properties.ts";
import type { WarningLog } from "../common/warnings.ts";

/** The names of all options of a function. Those of the type are complete. */
export type OptionNames<T> = Readonly<Record<keyof T, unknown>>;

/**
 * Returns the error about wrong options, for `throw`. Its stack begins at the line of the program that
 * passes them, and its message ends with the names that the function does not have.
 *
 * @param method The running function that has got the options.
 */
export function optionsError<T>(
  error: unknown,
  method: (...args: never[]) => unknown,
  options: unknown,
  names: OptionNames<T>,
): unknown {
  if (typeof options !== "object" || options === null) {
    const wrong = new TypeError(
      `Cannot use ${quoted(options)} as the options: pass an object with ${
        Object.keys(names).join(", ")
      }`,
    );
    return atCall(wrong, method);
  }
  const advice = Object.keys(options).filter((name) => !(name in names))
    .map((name) => adviceOn(name, options, names))
    .filter(({ isMisspelled }) => isMisspelled || isLiteral(options))
    .map(({ text }) => text);
  if (advice.length > 0 && error instanceof Error) {
    error.message = [reasonOf(error), ...advice].join("; ");
  }
  return atCall(error, method);
}

/** @throws {TypeError} If an option does not exist. `what` starts the message. */
export function checkOptionNames(
  what: string,
  options: unknown,
  names: Readonly<Record<string, unknown>>,
): void {
  if (options === undefined) return;
  if (typeof options !== "object" || options === null) {
    throw optionsError(null, checkOptionNames, options, names);
  }
  for (const name in options) {
    if (Object.hasOwn(names, name)) continue;
    const { text, isMisspelled } = adviceOn(name, options, names);
    if (isMisspelled || isLiteral(options)) {
      throw new TypeError(`${what}: ${text}`);
    }
  }
}

/** @throws {TypeError} If a call of a feature has an option that does not exist. */
export function refuseUnknown(
  options: unknown,
  names: Readonly<Record<string, unknown>>,
): void {
  try {
    checkOptionNames("Cannot use these options", options ?? undefined, names);
  } catch (error) {
    // The stack begins deep inside the feature.
    throw new TypeError(reasonOf(error) + see(new CallSite().line()));
  }
}

/**
 * Does the same for the options of a feature. One inside another feature may get the options of that
 * one, too.
 */
export function checkFeatureOptions(
  { name }: { readonly name: string },
  options: object,
  names: Readonly<Record<string, unknown>>,
): void {
  if (!name.includes("/")) refuseUnknown(options, names);
}

/** Names that each node or behaviour has already reported, by the options of the function. */
const reported = new WeakMap<object, WeakMap<WarningLog, Set<string>>>();
/** Maximum number of names that are reported for a function. */
const MAX_REPORTED = 100;

/**
 * Logs a warning, with the line of the program that calls devts now, for each option that has no effect.
 * It logs a name once: the program may make the call in a loop.
 */
export function warnOfUnknown(
  logger: WarningLog,
  options: unknown,
  names: Readonly<Record<string, unknown>>,
): void {
  if (options === undefined || options === null) return;
  if (typeof options !== "object") {
    if (!isFirst(logger, names, typeof options)) return;
    const all = Object.keys(names).join(", ");
    const text = typeof options === "function"
      ? "a callback has no effect: use the result of the call"
      : `${quoted(options)} has no effect: pass an object with ${all}`;
    return warnWithLine(logger, text);
  }
  for (const name in options) {
    if (names[name] !== undefined || !isFirst(logger, names, name)) continue;
    const { text, isMisspelled } = adviceOn(name, options, names);
    if (isMisspelled || isLiteral(options)) warnWithLine(logger, text);
  }
}

/**
 * Refuses an unknown option that resembles a real one, as a misspelt `secret` would leave a node open. Logs a warning
 * for any other: an option that has no meaning must not stop a server or its jobs.
 *
 * @param what Starts the message of the error.
 * @throws {TypeError} If an option resembles one that is not given, or the options are a string.
 */
export function refuseMisspelled(
  what: string,
  logger: WarningLog,
  options: unknown,
  names: Readonly<Record<string, unknown>>,
): void {
  if (typeof options === "string") {
    throw optionsError(null, refuseMisspelled, options, names);
  }
  const given = propertiesOf(options);
  for (const name in given) {
    if (Object.hasOwn(names, name)) continue;
    const { text, isMisspelled } = adviceOn(name, given, names);
    if (isMisspelled) throw new TypeError(`${what}: ${text}`);
  }
  warnOfUnknown(logger, options, names);
}

/** Returns true if something was not reported before. */
function isFirst(
  logger: WarningLog,
  names: Readonly<Record<string, unknown>>,
  what: string,
): boolean {
  let byLogger = reported.get(names);
  if (!byLogger) reported.set(names, byLogger = new WeakMap());
  let known = byLogger.get(logger);
  if (!known) byLogger.set(logger, known = new Set());
  if (known.has(what) || known.size >= MAX_REPORTED) return false;
  known.add(what);
  return true;
}

/** Returns false for objects of a class, which may have fields for other purposes. */
function isLiteral(options: object): boolean {
  return Object.getPrototypeOf(options) === Object.prototype;
}

function adviceOn(
  name: string,
  options: object,
  names: Readonly<Record<string, unknown>>,
): { readonly text: string; readonly isMisspelled: boolean } {
  const known = Object.keys(names);
  const given = propertiesOf(options);
  const free = known.filter((option) => given[option] === undefined);
  const shorter = free.filter((option) => isLonger(name, option));
  // A name that begins with two options, such as `keep` and `keepFailed`, may mean neither.
  const meant = free.find((option) => isMisspelled(name, option)) ??
    (shorter.length === 1 ? shorter[0] : undefined);
  const advice = meant ? `: write \`${meant}\`` : `, only ${known.join(", ")}`;
  return {
    text: `there is no option \`${name}\`${advice}`,
    isMisspelled: meant !== undefined || shorter.length > 0,
  };
}

/** Returns true for names such as `clustr` or `Cluster`. */
function isMisspelled(name: string, option: string): boolean {
  const [typed, meant] = [name.toLowerCase(), option.toLowerCase()];
  return typed === meant || isMisspelling(typed, meant);
}

/** Returns true for names such as `windowMs`. */
function isLonger(name: string, option: string): boolean {
  return option.length > 3 && name.startsWith(option);
}

/** Logs a warning with the line of the program that calls devts now. */
export function warnWithLine(logger: WarningLog, text: string): void {
  logger.warn(text + see(new CallSite().line()));
}
