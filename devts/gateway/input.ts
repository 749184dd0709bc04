/** Reads what a client has sent, and refuses it with the cause if it is malformed. */
import type { StandardSchema } from "@devts/node";
import { EXACT_KEY } from "../client/names.ts";
import { isSameData } from "../work/same_data.ts";
import { Refusal } from "./errors.ts";

/** Maximum length of the key of an object, and of an idempotency key, in characters. */
export const MAX_KEY = 1_024;
const MAX_IDEMPOTENCY_KEY = 255;
/** Maximum number of arguments of a call. */
export const MAX_ARGUMENTS = 64;
/** Longest wait for a job, in seconds. Proxies commonly give up after 60. */
export const MAX_JOB_WAIT = 30;
/** Maximum length of the part of a job's id that a client chooses, in characters. */
export const MAX_OWN_ID = 128;
/** Maximum length of a refusal by a schema, in characters. */
const MAX_ISSUES = 400;

/** The target of a request. */
export interface Target {
  /** The path in front of the route. */
  readonly prefix: string;
  /** The decoded segments of the route. */
  readonly segments: readonly string[];
  readonly query: string;
}

/** Splits a path with a query. `prefix` is the path in front of the routes, or matches their first segment. */
export function targetOf(target: string, prefix: string | RegExp): Target {
  const end = target.indexOf("?");
  const path = end < 0 ? target : target.slice(0, end);
  const query = end < 0 ? "" : target.slice(end + 1);
  const start = typeof prefix !== "string"
    ? path.search(prefix)
    : path.startsWith(`${prefix}/`)
    ? prefix.length
    : -1;
  if (start < 0 || path[0] !== "/") return { prefix: "", segments: [], query };
  const raw = path.slice(start + 1).split("/");
  let segments: string[];
  try {
    segments = path.includes("%") ? raw.map(decodeURIComponent) : raw;
  } catch {
    throw new Refusal(400, "The path must be percent-encoded UTF-8");
  }
  const key = query === "" ? null : new URLSearchParams(query).get(EXACT_KEY);
  if (key !== null) restoreKey(segments, key);
  return { prefix: path.slice(0, start), segments, query };
}

/** Puts a key in place of the segments that a proxy has made of it. It must not name another key than they do. */
function restoreKey(segments: string[], key: string): void {
  const merged = (text: string): string =>
    text.split("/").filter(Boolean).join("/");
  // The name of a method follows the key of an object, and that of a message may follow the id of a run.
  const hasLast = segments[0] === "objects" ||
    segments[0] === "workflows" &&
      merged(segments.slice(2).join("/")) !== merged(key);
  const count = segments.length - (hasLast ? 3 : 2);
  if (
    count >= 0 &&
    merged(segments.splice(2, count, key).join("/")) === merged(key)
  ) return;
  throw new Refusal(
    400,
    `The key in the path differs from ${EXACT_KEY}: a proxy may have resolved "." or ".." in it`,
  );
}

/** Refuses what cannot be the key of an object. */
export function checkKey(key: string): void {
  if (key.length >= 1 && key.length <= MAX_KEY) return;
  throw new Refusal(400, `The key must have 1 to ${MAX_KEY} characters`);
}

/** Returns the value of the header `Idempotency-Key`, which may be in quotes. */
export function idempotencyKeyOf(header: string | null): string | null {
  if (header === null) return null;
  const key = header.replace(/^"(.*)"$/, "$1");
  if (key.length >= 1 && key.length <= MAX_IDEMPOTENCY_KEY) return key;
  throw new Refusal(
    400,
    `The Idempotency-Key must have 1 to ${MAX_IDEMPOTENCY_KEY} characters`,
  );
}

/**
 * Returns the output of a schema. `what` names the value in the refusal.
 *
 * @param isTyped `true` if the value may have parts that JSON lacks. The schema may describe its JSON instead.
 */
export async function validated(
  schema: StandardSchema | undefined,
  value: unknown,
  what: string,
  isTyped: boolean,
): Promise<unknown> {
  if (schema === undefined) return value;
  const result = await schema["~standard"].validate(value);
  if (!result.issues) return result.value;
  if (isTyped && hasJsonForm(value)) {
    const second = await schema["~standard"].validate(asJson(value));
    if (!second.issues) return second.value;
  }
  const [{ path = [], message } = { message: "" }] = result.issues;
  const where = Array.from(
    path,
    (part) => `.${String(typeof part === "object" ? part.key : part)}`,
  ).join("");
  const why = `${what}${where} is invalid: ${message}`;
  throw new Refusal(400, why.slice(0, MAX_ISSUES));
}

/**
 * Returns a value from which a schema makes the `output` that {@linkcode validated} has returned for `given`. If
 * possible, that is the output itself, which lacks the fields that the schema strips.
 */
export async function inputFor(
  schema: StandardSchema,
  given: unknown,
  output: unknown,
): Promise<unknown> {
  const standard = schema["~standard"];
  try {
    const again = await standard.validate(output);
    if (!again.issues && isSameData(again.value, output)) return output;
  } catch {
    // Its code expects an input, and got an output.
  }
  return (await standard.validate(given)).issues ? asJson(given) : given;
}

/** Returns the JSON form of a value, in which a bigint is a string. */
export function asJson(value: unknown): unknown {
  const text = JSON.stringify(
    value ?? null,
    (name, part: unknown) =>
      typeof part === "bigint" ? `${part}` : withContent(name, part),
  );
  return JSON.parse(text);
}

/** Returns the JSON of a value for clients without tags. Sets and buffers are arrays, and maps are arrays of pairs. */
export function plainText(value: unknown): string {
  const text = JSON.stringify(value) ?? "null";
  // A replacer is slow, and without one each of these is written as an empty object.
  return text.includes("{}") ? JSON.stringify(value, withContent) : text;
}

function withContent(_name: string, value: unknown): unknown {
  if (value instanceof ArrayBuffer) return [...new Uint8Array(value)];
  return value instanceof Set || value instanceof Map ? [...value] : value;
}

/** Returns true if JSON loses no more of a value than the types of its dates, and `undefined`. */
function hasJsonForm(value: unknown): boolean {
  if (typeof value === "number") return Number.isFinite(value);
  if (typeof value !== "object" || value === null) {
    return typeof value !== "bigint";
  }
  if (value instanceof Date) return value.toJSON() !== null;
  const isPlain = Array.isArray(value) ||
    Object.getPrototypeOf(value) === Object.prototype;
  return isPlain && Object.values(value).every(hasJsonForm);
}
