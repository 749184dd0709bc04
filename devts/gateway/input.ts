/** Reads what a client has sent, and refuses it with the cause if it is malformed. */
import type { StandardSchema } from "@devts/node";
import { Refusal } from "./errors.ts";

/** Maximum nesting of a body. */
const MAX_DEPTH = 32;
/** Maximum length of the key of an object, and of an idempotency key, in characters. */
const MAX_KEY = 1_024;
const MAX_IDEMPOTENCY_KEY = 255;
/** Maximum length of a refusal by a schema, in characters. */
const MAX_ISSUES = 400;

/** The first segment of a route. */
const ROUTE =
  /\/(?:objects|jobs|events|watch|openapi\.json|client\.js)(?:\/|$)/;

/** The target of a request. */
export interface Target {
  /** The path in front of the route. */
  readonly prefix: string;
  /** The decoded segments of the route. */
  readonly segments: readonly string[];
  readonly query: string;
}

/** Splits a path with a query. `prefix` is `undefined` if any is allowed. */
export function targetOf(target: string, prefix: string | undefined): Target {
  const end = target.indexOf("?");
  const path = end < 0 ? target : target.slice(0, end);
  const query = end < 0 ? "" : target.slice(end + 1);
  const start = prefix === undefined
    ? path.search(ROUTE)
    : path.startsWith(`${prefix}/`)
    ? prefix.length
    : -1;
  if (start < 0 || path[0] !== "/") return { prefix: "", segments: [], query };
  const raw = path.slice(start + 1).split("/");
  try {
    const segments = path.includes("%") ? raw.map(decodeURIComponent) : raw;
    return { prefix: path.slice(0, start), segments, query };
  } catch {
    throw new Refusal(400, "The path must be percent-encoded UTF-8");
  }
}

/** Parses a body. Returns `undefined` for an empty one. */
export function parseBody(text: string): unknown {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    if (text.trim() === "") return undefined;
    throw new Refusal(400, "The body must be JSON");
  }
  checkValue(value, MAX_DEPTH);
  return value;
}

/** Refuses JSON that codecs cannot encode, or that would change a prototype if the application merged it. */
function checkValue(value: unknown, levels: number): void {
  if (typeof value === "string" && !value.isWellFormed()) {
    throw new Refusal(400, "A string in the body has a lone surrogate");
  }
  if (typeof value !== "object" || value === null) return;
  if (levels === 0) {
    throw new Refusal(400, `The body must have at most ${MAX_DEPTH} levels`);
  }
  if (Object.hasOwn(value, "__proto__")) {
    throw new Refusal(400, 'The body must not have a field "__proto__"');
  }
  for (const part of Array.isArray(value) ? value : Object.values(value)) {
    checkValue(part, levels - 1);
  }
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

/** Returns the output of a schema. `what` names the value in the refusal. */
export async function validated(
  schema: StandardSchema | undefined,
  value: unknown,
  what: string,
): Promise<unknown> {
  if (schema === undefined) return value;
  const result = await schema["~standard"].validate(value);
  if (!result.issues) return result.value;
  const [{ path = [], message } = { message: "" }] = result.issues;
  const where = Array.from(
    path,
    (part) => `.${String(typeof part === "object" ? part.key : part)}`,
  ).join("");
  const why = `${what}${where} is invalid: ${message}`;
  throw new Refusal(400, why.slice(0, MAX_ISSUES));
}
