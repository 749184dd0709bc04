/** Turns the body of a request into the value that was sent, also if a middleware has read it first. */
import { Buffer } from "node:buffer";
import { untagged } from "../client/values.ts";
import { Refusal } from "./errors.ts";

/** Maximum nesting of a body. */
const MAX_DEPTH = 32;
/** Matches each string and each number of JSON. */
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|[-\d][\d.eE+-]*/g;

/** A body as the web server has it. */
export type Body =
  | Uint8Array
  /** A middleware has decoded it, or also parsed it. `length` is that of the bytes, or `NaN`. */
  | {
    readonly text: string;
    readonly length: number;
    readonly isParsed: boolean;
  };

const decoder = new TextDecoder("utf-8", { fatal: true });

/** Parses a body. Returns `undefined` for an empty one. @throws {Refusal} If it is malformed, or would change. */
export function parseBody(body: Body): unknown {
  const text = textOf(body);
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    if (text.trim() === "") return undefined;
    throw new Refusal(400, "The body must be JSON");
  }
  if (checkValue(value, MAX_DEPTH)) {
    checkNumbers(text, !(body instanceof Uint8Array) && body.isParsed);
  }
  return value;
}

/** Returns the value in a parsed body of the typed client. */
export function typedValueOf(parsed: unknown): unknown {
  try {
    if (typeof parsed === "object" && parsed !== null && "value" in parsed) {
      return untagged(parsed.value, true);
    }
  } catch { /* It is refused below. */ }
  throw new Refusal(400, "The body must have a value with well-formed tags");
}

function textOf(body: Body): string {
  try {
    if (body instanceof Uint8Array) return decoder.decode(body);
    // A middleware replaces undecodable bytes with this character, which takes more of them. Only that growth proves
    // it, as the sender may have meant the character, and escapes and spaces make a parsed body shorter.
    const { text, length } = body;
    if (!(text.includes("\uFFFD") && Buffer.byteLength(text) > length)) {
      return text;
    }
  } catch { /* It is refused below. */ }
  throw new Refusal(400, "The body must be UTF-8");
}

/**
 * Refuses JSON that codecs cannot encode, or that would change a prototype if the application merged it. Returns
 * true if it has a number that is too large to be exact.
 */
function checkValue(value: unknown, levels: number): boolean {
  if (typeof value === "string" && !value.isWellFormed()) {
    throw new Refusal(400, "A string in the body has a lone surrogate");
  }
  if (typeof value === "number") {
    return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  }
  if (typeof value !== "object" || value === null) return false;
  if (levels === 0) {
    throw new Refusal(400, `The body must have at most ${MAX_DEPTH} levels`);
  }
  if (Object.hasOwn(value, "__proto__")) {
    throw new Refusal(400, 'The body must not have a field "__proto__"');
  }
  if (!Array.isArray(value)) checkValue(Object.keys(value).join(), 0);
  let hasLarge = false;
  for (const part of Array.isArray(value) ? value : Object.values(value)) {
    hasLarge = checkValue(part, levels - 1) || hasLarge;
  }
  return hasLarge;
}

/** Refuses integers that have lost digits. Once a middleware has parsed them, any large one may have. */
function checkNumbers(text: string, isParsed: boolean): void {
  for (const [token] of text.matchAll(TOKENS)) {
    const number = Number(token);
    if (!(Math.abs(number) > Number.MAX_SAFE_INTEGER)) continue;
    const isKept = Number.isFinite(number) &&
      (/[.e]/i.test(token)
        ? !isParsed || Number(number.toPrecision(15)) === number
        : !isParsed &&
          (`${number}` === token || BigInt(number) === BigInt(token)));
    if (!isKept) throw numberTooLarge();
  }
}

/** Returns the refusal of a number that JavaScript cannot hold. */
export function numberTooLarge(): Refusal {
  return new Refusal(
    400,
    "A number in the body is beyond 2^53 and would lose digits: send it as a string",
  );
}
