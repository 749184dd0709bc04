/**
 * The parts of Standard Schema (https://standardschema.dev) that contracts use. Zod,
 * Valibot, ArkType and others provide it under `~standard`. The types are declared here, so
 * no library is needed.
 */
import { isPromise } from "../common/callbacks.ts";
import { propertiesOf } from "../common/properties.ts";

/** A schema of any library that supports Standard Schema. */
export interface StandardSchema<Input = unknown, Output = Input> {
  /** The properties that Standard Schema defines. */
  readonly "~standard": {
    /** The version of Standard Schema. */
    readonly version: 1;
    /** The name of the library. */
    readonly vendor: string;
    /** Checks a value. Returns a promise if the schema is asynchronous. */
    readonly validate: (
      value: unknown,
    ) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    /** The types of the schema. Exist only at compile time. */
    readonly types?:
      | { readonly input: Input; readonly output: Output }
      | undefined;
    /** Describes the schema, as defined by Standard JSON Schema. */
    readonly jsonSchema?: {
      /** Describes the input of the schema. Throws if JSON Schema cannot express it. */
      readonly input: (
        options: {
          readonly target: "draft-2020-12";
          readonly libraryOptions?: Record<string, unknown> | undefined;
        },
      ) => Record<string, unknown>;
    };
  };
}

/** The result of checking a value: the transformed value, or the issues. */
export type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

/** A reason why a value is invalid. */
export interface SchemaIssue {
  /** A description for people. */
  readonly message: string;
  /** The path to the invalid part. It is missing or empty if the value as a whole is invalid. */
  readonly path?:
    | readonly (PropertyKey | { readonly key: PropertyKey })[]
    | undefined;
}

/** The input type of a schema. */
export type InputOf<S> = S extends {
  readonly "~standard": {
    readonly types?: { readonly input: infer Input } | undefined;
  };
} ? Input
  : unknown;

/** The output type of a schema, after defaults and transformations. */
export type OutputOf<S> = S extends {
  readonly "~standard": {
    readonly types?: { readonly output: infer Output } | undefined;
  };
} ? Output
  : unknown;

// Maximum number of issues in an error message, and its maximum length in characters.
const MAX_ISSUES = 3;
const MAX_TEXT = 400;

/** Returns true if a value has the `validate` function of Standard Schema. */
export function isSchema(value: unknown): value is StandardSchema {
  const { validate } = propertiesOf(propertiesOf(value)["~standard"]);
  return typeof validate === "function";
}

/**
 * Checks a value and returns the output of the schema.
 *
 * @throws {TypeError} If the value does not fit. The message names the path and the reason.
 */
export function parsed(schema: StandardSchema, value: unknown): unknown {
  const result = validate(schema, value);
  if (!result.issues) return result.value;
  // `Array.from`, because ArkType returns a subclass of `Array` whose `map` creates another
  // one.
  const texts = Array.from(result.issues).slice(0, MAX_ISSUES).map(textOfIssue);
  const more = result.issues.length - texts.length;
  if (more > 0) texts.push(`and ${more} more`);
  throw new TypeError(texts.join("; ").slice(0, MAX_TEXT) || "it does not fit");
}

/**
 * Checks a value synchronously.
 *
 * @throws {TypeError} If the schema is asynchronous.
 */
export function validate(
  schema: StandardSchema,
  value: unknown,
): SchemaResult<unknown> {
  const standard = schema["~standard"];
  const own = standard.vendor === "yup" && validateByYup(schema, value);
  const result = own || standard.validate(value);
  if (!isPromise(result)) return result;
  result.catch(() => {});
  throw thrownByZod(schema, value) ?? new TypeError(
    "its schema is asynchronous, but data is checked synchronously: move slow checks to the handler",
  );
}

/** The standard method of Yup always returns a promise, so this calls its own. */
function validateByYup(
  schema: StandardSchema,
  value: unknown,
): SchemaResult<unknown> | null {
  const { validateSync } = propertiesOf(schema);
  if (typeof validateSync !== "function") return null;
  try {
    return { value: validateSync.call(schema, value, { abortEarly: false }) };
  } catch (error) {
    const { name, inner } = propertiesOf(error);
    if (name !== "ValidationError" || !Array.isArray(inner)) {
      // As for Zod, the application's error stays out.
      throw new TypeError(
        "a test or a transform of its schema has thrown, or is asynchronous: call validateSync() of that schema to see the error",
      );
    }
    // Its messages name their paths.
    const issues = (inner.length > 0 ? inner : [error])
      .map((one) => ({ message: String(propertiesOf(one).message) }));
    return { issues };
  }
}

/** Zod also returns a promise if a refinement or a transform throws. Only its own method tells the two apart. */
function thrownByZod(schema: StandardSchema, value: unknown): TypeError | null {
  const { safeParse } = propertiesOf(schema);
  if (schema["~standard"].vendor !== "zod" || typeof safeParse !== "function") {
    return null;
  }
  try {
    safeParse.call(schema, value);
    return null;
  } catch (cause) {
    if (cause?.constructor?.name === "$ZodAsyncError") return null;
    // Clients and peers get the message and its causes, so the application's error stays out.
    return new TypeError(
      "a refinement or a transform of its schema has thrown: parse the data with that schema to see the error",
    );
  }
}

function textOfIssue({ path = [], message }: SchemaIssue): string {
  const where = Array.from(
    path,
    (part) => String(typeof part === "object" ? part.key : part),
  ).join(".");
  return where === "" ? message : `"${where}": ${message}`;
}

/** Returns a schema as JSON Schema; null if it cannot be fully described. */
export function describedBy(
  schema: StandardSchema,
): Record<string, unknown> | null {
  try {
    return schema["~standard"].jsonSchema?.input({
      target: "draft-2020-12",
      // Makes Zod describe types that JSON Schema lacks, such as `Date`, as any value.
      libraryOptions: { unrepresentable: "any" },
    }) ?? null;
  } catch {
    return null;
  }
}
