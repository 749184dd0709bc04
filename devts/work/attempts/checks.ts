/** Checks the arguments of jobs, topics and workflows. In each function, `what` starts the message of an error. */
import type { StandardSchema } from "@devts/node";
import {
  isSchema,
  propertiesOf,
  quoted,
  temporalClassOf,
} from "@devts/node/internal";
import { transactionOf } from "../../postgres/transactions.ts";

/** Maximum length of an id, a key or a name, in characters. */
const MAX_TEXT = 200;
/** Maximum delay, in ms: 100 years. */
export const MAX_DELAY = 36_525 * 86_400_000;

/**
 * Returns true if the options of a method have a transaction.
 *
 * @throws {TypeError} If they are `null`, or a transaction themselves.
 */
export function hasTransaction(what: string, options: unknown): boolean {
  if (options === null) {
    throw new TypeError(`${what}its options must be an object, not null`);
  }
  if (transactionOf(options) === null) {
    return "transaction" in propertiesOf(options);
  }
  throw new TypeError(`${what}pass the transaction as { transaction }`);
}

/** @throws {TypeError} If a value is none of the choices. */
export function checkChoice<T>(
  what: string,
  value: unknown,
  choices: readonly T[],
): asserts value is T {
  if (choices.some((choice) => choice === value)) return;
  throw new TypeError(
    `${what} is one of ${choices.join(", ")}, not ${shown(value)}`,
  );
}

/** @throws {TypeError} If a value is no string, or too long. */
export function checkText(
  what: string,
  text: unknown,
  min: number,
): asserts text is string {
  if (
    typeof text === "string" && text.length >= min && text.length <= MAX_TEXT
  ) {
    if (text.isWellFormed()) return;
    throw new TypeError(
      `${what} has a lone surrogate, such as half an emoji: call toWellFormed() on ${
        quoted(text)
      }`,
    );
  }
  throw new TypeError(
    `${what} must be a string of ${min} to ${MAX_TEXT} characters, not ${
      shown(text)
    }`,
  );
}

/** @throws {RangeError} If a value is no number in a range. */
export function checkNumber(
  what: string,
  value: unknown,
  min: number,
  max = Infinity,
  unit = "",
): void {
  if (typeof value === "number" && value >= min && value <= max) return;
  throw outOfRange(what, `a number${unit}`, value, min, max);
}

/** @throws {RangeError} If a value is no integer in a range. */
export function checkCount(
  what: string,
  value: number,
  min: number,
  max = Infinity,
): void {
  if (Number.isInteger(value) && value >= min && value <= max) return;
  throw outOfRange(what, "a whole number", value, min, max);
}

function outOfRange(
  what: string,
  kind: string,
  value: unknown,
  min: number,
  max: number,
): RangeError {
  const end = max === MAX_DELAY
    ? " to 100 years"
    : max < Infinity
    ? ` to ${max}`
    : "";
  return new RangeError(
    `${what} must be ${kind} from ${min}${end}, not ${shown(value)}`,
  );
}

/** Returns a wrong value for an error. Numbers from the environment are strings, which must show. */
export function shown(value: unknown): string {
  if (typeof value === "string") return `${quoted(value)}, which is a string`;
  if (value instanceof Date) {
    return Number.isNaN(value.getTime())
      ? "an invalid Date"
      : `the Date ${value.toISOString()}`;
  }
  const temporal = temporalClassOf(value);
  if (temporal) {
    const { months, years } = propertiesOf(value);
    const why = temporal === "Temporal.Duration" && (months || years);
    return `the ${temporal} ${value}${why ? ", whose length varies" : ""}`;
  }
  return typeof value === "object" && value !== null
    ? "an object"
    : String(value);
}

/** @throws {TypeError} If the option `schema` is set to something else than a Standard Schema. */
export function checkSchema(
  what: string,
  schema: unknown,
): asserts schema is StandardSchema | undefined {
  if (schema !== undefined && !isSchema(schema)) {
    throw new TypeError(
      `${what}schema must be a Standard Schema, as those of Zod, Valibot and ArkType are`,
    );
  }
}
