/** The results of methods as their callers get them. */
import type { Thrown } from "../../common/tracer.ts";
import { reasonOf, whyNotReturned } from "../../errors.ts";
import {
  decodeMethodError,
  encodeMethodError,
  NOTHING,
  type Reply,
  VALUE,
} from "../wire/call_messages.ts";
import {
  type Encoded,
  encodedIn,
  type Encoder,
  lengthOf,
} from "../wire/encoded_values.ts";
import { InterruptedError } from "../errors.ts";

const NO_RESULT = encodedIn(Uint8Array.of(NOTHING));
/** The errors that this process has encoded, for spans. A reply has no stack. */
const originals = new WeakMap<Encoded, Thrown>();

/** Encodes a result. If that is not possible, returns the error for the caller. */
export function encodeResult(
  encoder: Encoder,
  value: unknown,
  maxLength: number,
  method: string,
  Class: { readonly name: string },
): Encoded {
  if (value === undefined) return NO_RESULT;
  try {
    const result = encoder.encode(value, VALUE);
    const length = lengthOf(result) - 1;
    if (length <= maxLength) return result;
    const why =
      `it takes ${length} bytes, and the limit is ${maxLength}; return less, or raise limits.maxMessage of all nodes`;
    return encodeError(new RangeError(noResult(method, Class, why)));
  } catch (error) {
    const why = whyNotReturned("it", value, error);
    return encodeError(new TypeError(noResult(method, Class, why)));
  }
}

function noResult(
  method: string,
  { name }: { readonly name: string },
  why: string,
): string {
  return `Cannot return the result of ${method}() of ${name}: ${why}`;
}

/** Encodes the name, the message and the code of an error. */
export function encodeError(error: unknown): Encoded {
  const name = error instanceof Error ? error.name : "Error";
  const code = error instanceof Error && "code" in error ? error.code : "";
  const hasCode = typeof code === "number" || typeof code === "string";
  const encoded = encodeMethodError({
    name,
    message: reasonOf(error),
    code: hasCode ? code : undefined,
  });
  originals.set(encoded, { error });
  return encoded;
}

/** Returns what a method has thrown, if it has just replied with an error. */
export function thrownIn(reply: Reply): Thrown | undefined {
  return typeof reply === "string" ? undefined : originals.get(reply);
}

/**
 * Decodes a result. It shares no memory with the bytes.
 *
 * @throws {Error} The error of the method.
 */
export function decodeResult(encoder: Encoder, result: Encoded): unknown {
  const first = result.bytes[result.start];
  if (first === VALUE) return encoder.decode(result, 1);
  if (first === NOTHING) return undefined;
  const { name, message, code } = decodeMethodError(result);
  const error = name === InterruptedError.name
    ? new InterruptedError(message)
    : new Error(message);
  error.name = name;
  throw code === undefined ? error : Object.assign(error, { code });
}
