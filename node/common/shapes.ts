/**
 * Checks the data of other nodes and of files. Describe a message with {@linkcode shape}, and refuse what does not fit.
 * For data that is only shown, the functions that end in `In` replace what does not fit.
 */

/** Returns true if a value is well-formed. */
export type Check = (value: unknown) => boolean;
/** A check that also narrows the type. */
export type Guard<T> = (value: unknown) => value is T;

/** Returns a check of an object. The compiler demands a check for each field. Further fields pass, as later releases add some. */
export function shape<T>(checks: Record<keyof T, Check>): Guard<T> {
  const all = Object.entries<Check>(checks);
  return (value): value is T =>
    typeof value === "object" && value !== null &&
    all.every(([name, check]) => check(Reflect.get(value, name)));
}

/** Returns a check of each item of an array. */
export function arrayOf(check: Check, maxLength = Infinity): Check {
  return (value) =>
    Array.isArray(value) && value.length <= maxLength &&
    value.every((item) => check(item));
}

/** Returns a check of an array that has one item for each check. */
export function tupleOf<T extends readonly unknown[]>(
  ...checks: readonly Check[]
): Guard<T> {
  return (value): value is T =>
    Array.isArray(value) && value.length === checks.length &&
    checks.every((check, at) => check(value[at]));
}

/** Returns a check that accepts only some values. */
export function oneOf(...values: readonly unknown[]): Check {
  return (value) => values.includes(value);
}

/** Returns a check that also accepts `null`. */
export function orNull(check: Check): Check {
  return (value) => value === null || check(value);
}

/** Returns a check of an optional field. */
export function orMissing(check: Check): Check {
  return (value) => value === undefined || check(value);
}

/** Returns a check of a string with a maximum number of characters. */
export function stringUpTo(maxLength: number): Guard<string> {
  return (value): value is string =>
    isString(value) && value.length <= maxLength;
}

/** Returns true for a string. */
export function isString(value: unknown): value is string {
  return typeof value === "string";
}

/** Returns true for an array of strings. */
export function isStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.every(isString);
}

/** Returns true for a boolean. */
export function isBoolean(value: unknown): value is boolean {
  return typeof value === "boolean";
}

/** Returns true for a safe integer that is not negative. */
export function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}

/** Returns the start of a string, and "" for any other value. */
export function textIn(value: unknown, maxLength = 500): string {
  return isString(value) ? value.slice(0, maxLength) : "";
}

/** Returns a finite number as it is, and 0 for any other value. */
export function numberIn(value: unknown): number {
  return typeof value === "number" && Number.isFinite(value) ? value : 0;
}

/** Default of the maximum number of items for {@linkcode listIn}. */
export const MAX_LISTED = 100;

/** Returns the first items of an array, and none for any other value. */
export function listIn(
  value: unknown,
  maxLength = MAX_LISTED,
): readonly unknown[] {
  return Array.isArray(value) ? value.slice(0, maxLength) : [];
}
