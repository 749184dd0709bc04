/** The results of methods as their callers get them. */
import type { Codec } from "@devts/protocol";
import { hasBrand, withBrand } from "../../common/brand.ts";
import {
  errorFieldsOf,
  errorNameOf,
  withFields,
} from "../../common/error_fields.ts";
import type { Thrown } from "../../common/tracer.ts";
import { reasonOf, whyNotReturned } from "../../errors.ts";
import {
  decodeMethodError,
  encodeMethodError,
  type ErrorDetails,
  NOTHING,
  type Reply,
  VALUE,
} from "../wire/call_messages.ts";
import {
  type Encoded,
  encodedIn,
  Encoder,
  lengthOf,
} from "../wire/encoded_values.ts";
import { InterruptedError } from "../api/errors.ts";

const NO_RESULT = encodedIn(Uint8Array.of(NOTHING));
/** The classes by which a method controls the retries of the job or the step that has called it. */
const BRANDS = ["PermanentError", "RetryLater"];
/** Maximum length of the name of a class, in characters. */
const MAX_CLASS = 100;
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

/** Encodes the name, the message, the code and the plain fields of an error. */
export function encodeError(error: unknown): Encoded {
  const name = error instanceof Error ? error.name : "Error";
  const code = error instanceof Error && "code" in error ? error.code : "";
  const hasCode = typeof code === "number" || typeof code === "string";
  const encoded = encodeMethodError({
    name,
    message: reasonOf(error),
    code: hasCode ? code : undefined,
    ...error instanceof Error && detailsOf(error),
  });
  originals.set(encoded, { error });
  return encoded;
}

/** Callers retry by these names, so a class of the application must not lend them to its errors by chance. */
const CALL_FAILURES = ["TimeoutError", "ObjectError"];

function detailsOf(error: Error): { details?: ErrorDetails } {
  const name = errorNameOf(error);
  const details = {
    name: name === error.name || CALL_FAILURES.includes(name)
      ? undefined
      : name.slice(0, MAX_CLASS),
    fields: errorFieldsOf(error),
    brand: BRANDS.find((brand) => hasBrand(error, brand)),
  };
  return Object.values(details).some(Boolean) ? { details } : {};
}

/** Returns true if a result is an error. */
export function isError({ bytes, start }: Encoded): boolean {
  return bytes[start] !== VALUE && bytes[start] !== NOTHING;
}

/** Returns what a method has thrown, if it has just replied with an error. */
export function thrownIn(reply: Reply): Thrown | undefined {
  return typeof reply === "string" ? undefined : originals.get(reply);
}

/** Does the same as {@linkcode decodeResult} for the answer to a durable call. */
export function decodeReply(
  { codec }: { readonly codec: Codec },
  bytes: Uint8Array,
): unknown {
  return decodeResult(new Encoder(codec), encodedIn(bytes));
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
  const { name, message, code, details = {} } = decodeMethodError(result);
  const error = name === InterruptedError.name
    ? new InterruptedError(message)
    : new Error(message);
  error.name = typeof details.name === "string" ? details.name : name;
  withFields(error, details.fields);
  const brand = BRANDS.find((brand) => brand === details.brand);
  if (brand) withBrand(error, brand);
  throw code === undefined ? error : Object.assign(error, { code });
}
