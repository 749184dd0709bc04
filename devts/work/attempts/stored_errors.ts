/** Errors as steps and jobs store them, and the copies that their callers get. */
import type { Logger } from "@devts/node";
import {
  errorFieldsOf,
  errorNameOf,
  propertiesOf,
  reasonOf,
  withClass,
  withFields,
} from "@devts/node/internal";
import { errorText, storable } from "./error_text.ts";

/** Maximum length of the name and of the code of an error, in characters. */
const MAX_NAME = 100;
/** Maximum number of causes that an error keeps. */
const MAX_CAUSES = 4;

/** An error as it is stored. */
export interface RunError {
  /** Its name, such as `TypeError`. If that is only `Error`, the name of its class. */
  readonly name: string;
  /** Its message, with those of its causes. A long one is shortened. */
  readonly message: string;
  /** Its message without those of its causes, if that differs. A workflow that catches the error sees this one. */
  readonly ownMessage?: string;
  /** Its property `code`, if that is a string or a number. */
  readonly code?: string | number;
  /** Its other strings, numbers and booleans, such as `status`: the shortest ones, up to 1,000 bytes. */
  readonly fields?: Readonly<Record<string, string | number | boolean>>;
  /** Its `cause`, without a stack. A chain keeps its first four. */
  readonly cause?: RunError;
  /** Its text with the lines of the application that threw it. */
  readonly stack?: string;
}

/** The errors that `errorOf` has made. A run that fails with one keeps the lines of the step that threw it. */
const sources = new WeakMap<object, RunError>();

/** Returns the stored form of a thrown value. */
export function storeError(thrown: unknown): RunError {
  const source = thrown instanceof Error ? sources.get(thrown) : undefined;
  const original = source?.ownMessage ?? source?.message;
  if (source && original === ownMessageOf(thrown)) return source;
  return {
    ...withCauses(thrown),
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
export function withCauses(thrown: unknown, causes = MAX_CAUSES): RunError {
  const message = messageOf(thrown);
  const ownMessage = ownMessageOf(thrown);
  try {
    const { name = "Error", code, cause = null } = propertiesOf(thrown);
    const fields = errorFieldsOf(thrown);
    const short = (text: string): string =>
      text.slice(0, MAX_NAME).toWellFormed();
    return {
      name: short(String(thrown instanceof Error ? errorNameOf(thrown) : name)),
      message,
      ...ownMessage !== message && { ownMessage },
      ...typeof code === "number" && { code },
      ...typeof code === "string" && { code: short(code) },
      ...fields && { fields },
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
    fields,
    ...code
  } = stored;
  const error = new Error(ownMessage, cause && { cause: errorOf(cause) });
  sources.set(error, stored);
  return withFields(Object.assign(error, { name, stack }, code), fields);
}

/** Returns a stored error as the application gets it. In a defined feature, it has its declared class. */
export function errorFor(
  feature: { readonly logger: Logger },
  stored: RunError,
): Error {
  return withClass(feature, errorOf(stored));
}
