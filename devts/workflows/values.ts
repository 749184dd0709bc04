/**
 * Results and errors as a run stores them. `Promise.all` of steps without results gives an array of `undefined`, and
 * `Promise.allSettled` has errors in its result. The codec refuses both, so marks stand for them.
 */
import { propertiesOf, reasonOf } from "@devts/node/internal";
import { errorText, storable } from "../work/attempts/error_text.ts";
import type { Payloads } from "../work/attempts/payloads.ts";
import type { StepRow, StoredValue } from "./rows.ts";
import type { RunError } from "./types.ts";

/** The only property of a mark. Its value is a {@linkcode RunError}, or `null` for `undefined`. */
const MARK = "devts:mark";
/** Depth up to which values get marks. */
const MAX_DEPTH = 32;
/** Maximum length of the name and of the code of an error, in characters. */
const MAX_NAME = 100;
/** Maximum number of causes that an error keeps. */
const MAX_CAUSES = 4;

/**
 * Encodes a result. `what` names it for an error.
 *
 * @throws {TypeError | RangeError} If it is no data, or too long.
 */
export function storeValue(
  payloads: Payloads,
  value: unknown,
  what: string,
): StoredValue {
  try {
    return { bytes: payloads.encode(value, what) };
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    return { bytes: payloads.encode(marked(value), what), hasMarks: true };
  }
}

/** Returns a new copy of a result. */
export function readValue(payloads: Payloads, stored: StoredValue): unknown {
  // Decoded bytes are views, which the application could change.
  const value = payloads.decode(stored.bytes.slice());
  return stored.hasMarks ? unmarked(value) : value;
}

/** Returns the value to which a step has resolved. */
export function resultOf(
  payloads: Payloads,
  { kind, value }: StepRow,
): unknown {
  const data = value && readValue(payloads, value);
  if (kind !== "waitFor") return data;
  return value ? { data } : null;
}

/** Visits each object once, as the paths through objects that refer to each other are countless. */
function marked(
  value: unknown,
  depth = 0,
  seen = new Map<object, unknown>(),
): unknown {
  if (value instanceof Error) return { [MARK]: storeError(value) };
  if (typeof value !== "object" || !value || depth > MAX_DEPTH) return value;
  if (seen.has(value)) return seen.get(value);
  // A cycle stays one, and the codec explains it.
  seen.set(value, value);
  const mark = (item: unknown): unknown => marked(item, depth + 1, seen);
  const copy = Array.isArray(value)
    ? Array.from(
      value,
      (item) => item === undefined ? { [MARK]: null } : mark(item),
    )
    : mapPlain(queryResultOf(value) ?? intervalOf(value) ?? value, mark);
  seen.set(value, copy);
  return copy;
}

/**
 * Returns all that the type `QueryResult` of `pg` declares, or `null` for another value. That type is data, so the
 * compiler accepts it, but the driver returns an instance that also holds its parsers.
 */
function queryResultOf(value: object): object | null {
  const { command, rowCount, oid, rows, fields, parseRow } = propertiesOf(
    value,
  );
  const isResult = typeof parseRow === "function" && Array.isArray(rows) &&
    Array.isArray(fields);
  if (!isResult) return null;
  const columns = fields.map((field: unknown) => ({ ...propertiesOf(field) }));
  return { command, rowCount, oid, rows, fields: columns };
}

/** Returns the fields of an `interval` of `pg`, the only column type that it returns as a class of its own, or `null`. */
function intervalOf(value: object): object | null {
  const { toPostgres, toISOString } = propertiesOf(value);
  const isInterval = typeof toPostgres === "function" &&
    typeof toISOString === "function";
  return isInterval ? { ...value } : null;
}

function unmarked(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(unmarked);
  const mark = propertiesOf(value)[MARK];
  if (mark === undefined) return mapPlain(value, unmarked);
  // `marked` has written it.
  return mark === null ? undefined : errorOf(mark as RunError);
}

/** Maps the properties of a plain object, and returns any other value as it is. */
function mapPlain(value: unknown, map: (item: unknown) => unknown): unknown {
  const isPlain = typeof value === "object" && value !== null &&
    [Object.prototype, null].includes(Object.getPrototypeOf(value));
  if (!isPlain) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, item]) => [name, map(item)]),
  );
}

/** The errors that `errorOf` has made. A run that fails with one keeps the lines of the step that threw it. */
const sources = new WeakMap<object, RunError>();

/** Returns what is stored of a thrown value. */
export function storeError(thrown: unknown): RunError {
  const source = thrown instanceof Error ? sources.get(thrown) : undefined;
  const original = source?.ownMessage ?? source?.message;
  if (source && original === ownMessageOf(thrown)) return source;
  return {
    ...withCauses(thrown, MAX_CAUSES),
    ...thrown instanceof Error &&
      { stack: storable(errorText(thrown)) },
  };
}

function messageOf(thrown: unknown): string {
  return storable(errorText(thrown, reasonOf(thrown)));
}

function ownMessageOf(thrown: unknown): string {
  return messageOf(thrown instanceof Error ? reasonOf(thrown, 0) : thrown);
}

/** Returns a thrown value without its stack, with up to `causes` of the chain of its causes. */
function withCauses(thrown: unknown, causes: number): RunError {
  const message = messageOf(thrown);
  const ownMessage = ownMessageOf(thrown);
  try {
    const { name = "Error", code, cause = null } = propertiesOf(thrown);
    const short = (text: string): string =>
      text.slice(0, MAX_NAME).toWellFormed();
    return {
      name: short(String(name)),
      message,
      ...ownMessage !== message && { ownMessage },
      ...typeof code === "number" && { code },
      ...typeof code === "string" && { code: short(code) },
      ...cause !== null && causes > 0 &&
        { cause: withCauses(cause, causes - 1) },
    };
  } catch {
    // A getter of the application has thrown.
    return { name: "Error", message };
  }
}

/** Returns an error with the stored properties. It has no class of its own, also in the first execution. */
export function errorOf(stored: RunError): Error {
  const {
    name,
    message,
    ownMessage = message,
    stack = `${name}: ${message}`,
    cause,
    ...code
  } = stored;
  const error = new Error(ownMessage, cause && { cause: errorOf(cause) });
  sources.set(error, stored);
  return Object.assign(error, { name, stack }, code);
}
