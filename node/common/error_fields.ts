/** Copies the name and the fields of an error, so that a `catch` can treat the copy like the original. */
import { hasBrand, withBrand } from "./brand.ts";
import { propertiesOf } from "./properties.ts";

/** The strings, numbers and booleans among the fields of an error. */
export type ErrorFields = Readonly<Record<string, string | number | boolean>>;

/** Maximum size of the fields of an error as JSON, in bytes. */
const MAX_FIELDS = 1_000;
/** Fields that are kept in another way. */
const OTHERS = ["name", "message", "stack", "cause", "code"];
/** Libraries such as `http-errors` put these on the prototype. */
const INHERITED = ["status", "statusCode"];
/** devts acts on errors with these names, so a class of the application does not pass for one by chance. */
const RESERVED_NAMES = ["GatewayError", "InterruptedError"];
/** The errors of the runtime and of devts that may reach the caller of a method, a job or a step. */
const KNOWN_NAMES =
  /^(?:|Aggregate|Eval|Range|Reference|Suppressed|Syntax|Type|URI|Abort|Timeout|Gateway|Interrupted|Job|Log|Object|Permanent|RunConflict|Topic|Workflow)Error$|^RetryLater$/;
/** The field that names the declared class of an error, if its own name would mislead. It is empty for "none". */
const CLASS = "~class";

/** The names that `define.errors` has given to classes, by their prototypes, and all of those names. */
const declared = new WeakMap<object, string>();
const declaredNames = new Set<string>();

const encoder = new TextEncoder();
/** The names of the fields that {@linkcode withFields} has set. */
const restored = new WeakMap<object, readonly string[]>();

/** Returns the name of an error. Many libraries leave it at "Error", and only name the class. */
export function errorNameOf(error: Error): string {
  const { name, constructor } = error;
  if (name !== "Error" || Object.hasOwn(error, "name")) return name;
  const own = constructor?.name;
  return own && !RESERVED_NAMES.includes(own) ? own : name;
}

/**
 * Returns the plain fields of a thrown value: the shortest ones, as many as fit. Nested objects are left out, as
 * those of HTTP clients hold requests with their credentials.
 */
export function errorFieldsOf(thrown: unknown): ErrorFields | undefined {
  if (typeof thrown !== "object" || thrown === null) return undefined;
  // The items of an array or of bytes are no fields.
  if (Array.isArray(thrown) || ArrayBuffer.isView(thrown)) return undefined;
  try {
    const own = [...Object.keys(thrown), ...restored.get(thrown) ?? []];
    return plainFields([
      ...readFields(thrown, [...own, ...INHERITED]),
      ...classFieldsOf(thrown),
    ]);
  } catch {
    // A proxy trap or the getter `name` has thrown.
    return undefined;
  }
}

/**
 * Sets the plain ones of some fields on the copy of an error. They are not enumerable, so that an application which
 * sends an error as JSON does not disclose them.
 */
export function withFields<E extends Error>(error: E, fields: unknown): E {
  const plain = plainFields(Object.entries(propertiesOf(fields))) ?? {};
  for (const [name, value] of Object.entries(plain)) {
    const descriptor = { value, writable: true, configurable: true };
    Object.defineProperty(error, name, descriptor);
  }
  restored.set(error, Object.keys(plain));
  return error;
}

/** Lets the copies of the errors of a class name it, also after a minifier, and if the errors have another `name`. */
export function declareErrorClass(name: string, prototype: Error): void {
  declared.set(prototype, name);
  declaredNames.add(name);
}

/**
 * Gives the copy of an error a declared class. It marks the error with those names of that class and its declared base
 * classes that `matchesByKey` accepts.
 */
export function restoreClass(
  error: Error,
  prototype: object,
  matchesByKey: (name: string) => boolean,
): void {
  Object.setPrototypeOf(error, prototype);
  for (const one of prototypesOf(error)) {
    const name = declared.get(one);
    if (name && matchesByKey(name)) withBrand(error, `declared ${name}`);
  }
}

/** Returns true if {@linkcode restoreClass} has marked a value with the name under which a class is declared. */
export function isRestoredAs(value: unknown, prototype: object): boolean {
  return value instanceof Error && declared.has(prototype) &&
    hasBrand(value, `declared ${declared.get(prototype)}`);
}

/** Returns true if the runtime or devts has errors with this name. */
export function isKnownName(name: string): boolean {
  return KNOWN_NAMES.test(name);
}

/** Returns the name of the class that a copy stands for; `undefined` if the error is no copy. */
export function classNameOf(error: Error): string | undefined {
  if (restored.has(error)) {
    return String(propertiesOf(error)[CLASS] ?? error.name);
  }
}

/**
 * Returns the further fields that a copy needs to become an instance of a declared class. As a rule, the name of an error
 * stands for its class, so the errors of servers that know no declarations get their classes too.
 */
function classFieldsOf(thrown: object): (readonly [string, unknown])[] {
  if (!(thrown instanceof Error) || restored.has(thrown)) return [];
  const own = errorNameOf(thrown);
  const prototypes = prototypesOf(thrown);
  const name = prototypes.map((one) => declared.get(one)).find(Boolean);
  // A library may have a class of the same name.
  if (!name) return declaredNames.has(own) ? [[CLASS, ""]] : [];
  // A getter may read a private field, which the copy lacks.
  const getters = readFields(
    thrown,
    prototypes.flatMap(Object.getOwnPropertyNames),
  );
  return name === own ? getters : [...getters, [CLASS, name]];
}

/** Reads fields by their names, and leaves out those whose getters throw. */
function readFields(
  thrown: object,
  names: readonly string[],
): (readonly [string, unknown])[] {
  return names.flatMap((name) => {
    try {
      return [[name, propertiesOf(thrown)[name]] as const];
    } catch {
      // The other fields are still worth keeping.
      return [];
    }
  });
}

function prototypesOf(error: object): object[] {
  const next = Reflect.getPrototypeOf(error);
  return next && next !== Error.prototype ? [next, ...prototypesOf(next)] : [];
}

function plainFields(
  all: readonly (readonly [string, unknown])[],
): ErrorFields | undefined {
  const sized = [...new Map(all)].flatMap(([name, value]) => {
    const isPlain = typeof value === "boolean" ||
      typeof value === "number" && Number.isFinite(value) ||
      typeof value === "string" && value.length < MAX_FIELDS;
    if (!isPlain || OTHERS.includes(name) || name in Object.prototype) {
      return [];
    }
    const { length } = encoder.encode(JSON.stringify({ [name]: value }));
    // The class is kept however many fields there are.
    return [{ name, value, length: name === CLASS ? 0 : length }];
  });
  let room = MAX_FIELDS;
  const kept = sized.sort((a, b) => a.length - b.length)
    .filter(({ length }) => (room -= length) >= 0);
  if (kept.length === 0) return undefined;
  return Object.fromEntries(kept.map(({ name, value }) => [name, value]));
}
