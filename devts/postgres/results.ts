/** Checks what the database returns, and converts what it cannot hold. */

/** Returns a value of JSON with its type. Throws if it has another shape. */
export type Shape<T> = (value: unknown) => T;

function unexpected(): never {
  throw new SyntaxError("the answer to a statement has an unexpected form");
}

/** Returns the JSON in the only column of the first row. A driver may rename columns. */
export function resultOf([row]: readonly unknown[]): unknown {
  return JSON.parse(string(Object.values(record(row))[0]));
}

export const number: Shape<number> = (value) =>
  typeof value === "number" ? value : unexpected();
export const integer: Shape<number> = (value) =>
  Number.isSafeInteger(value) ? number(value) : unexpected();
export const boolean: Shape<boolean> = (value) =>
  typeof value === "boolean" ? value : unexpected();
export const string: Shape<string> = (value) =>
  typeof value === "string" ? value : unexpected();
export const anything: Shape<unknown> = (value) => value;
const record: Shape<Readonly<Record<string, unknown>>> = (value) =>
  typeof value === "object" && value !== null ? { ...value } : unexpected();

/** Reads a string that {@linkcode escape} has written. */
export const escaped: Shape<string> = (value) =>
  string(value).replaceAll("\x01\x02", "\0").replaceAll("\x01\x03", "\x01");

/** Reads base64. */
export const bytes: Shape<Uint8Array> = (value) =>
  Uint8Array.fromBase64(string(value));

export function nullable<T>(shape: Shape<T>): Shape<T | null> {
  return (value) => value === null ? null : shape(value);
}

export function oneOf<const T>(...values: readonly T[]): Shape<T> {
  return (value) => values.find((one) => one === value) ?? unexpected();
}

export function array<T>(item: Shape<T>): Shape<T[]> {
  return (value) =>
    Array.isArray(value) ? value.map((one) => item(one)) : unexpected();
}

export function tuple<T extends unknown[]>(
  ...shapes: { [K in keyof T]: Shape<T[K]> }
): Shape<T> {
  return (value) =>
    Array.isArray(value) && value.length === shapes.length
      ? shapes.map((shape, i) => shape(value[i])) as T
      : unexpected();
}

/** Returns a string without U+0000, which PostgreSQL cannot hold. The order of strings stays the same. */
export function escape(text: string): string {
  if (!/[^ -~]/.test(text)) return text;
  return text.toWellFormed().replaceAll("\x01", "\x01\x03").replaceAll(
    "\0",
    "\x01\x02",
  );
}

/** Returns bytes as base64. */
export function base64(bytes: Uint8Array): string {
  return bytes.toBase64();
}
