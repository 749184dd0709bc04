/** Applies a schema to stored values, which may be frozen, and have lost their `undefined` properties. */
import type { StandardSchema } from "@devts/node";
import {
  isRecord,
  mapParts,
  parsed,
  propertiesOf,
  validate,
} from "@devts/node/internal";

/** Returns the output of a schema, or throws why a value does not fit. */
export function parseStored(
  schema: StandardSchema,
  value: unknown,
  isStored = false,
): unknown {
  try {
    return parsed(schema, value);
  } catch (error) {
    if (typeof value !== "object") throw error;
    // ArkType cannot transform a frozen value.
    const copy = copyOf(value, new Map());
    if (isStored) restoreUndefined(schema, copy);
    return parsed(schema, copy);
  }
}

/** Returns a value with the fields of another one that it lacks, at any depth. */
export function withMissing(value: unknown, other: unknown): unknown {
  const isPair = Array.isArray(value)
    ? Array.isArray(other) && other.length === value.length
    : isRecord(value) && isRecord(other);
  if (!isPair) return value;
  const fields = propertiesOf(other);
  const own = mapParts(value, (part, key) => withMissing(part, fields[key]));
  if (!isRecord(own)) return own;
  const missing = Object.entries(fields)
    .filter(([name]) => !Object.hasOwn(own, name));
  return { ...own, ...Object.fromEntries(missing) };
}

function copyOf(value: unknown, copies: Map<unknown, unknown>): unknown {
  if (typeof value !== "object") return value;
  if (!copies.has(value)) {
    // A cycle stays one, and the codec explains it.
    copies.set(value, value);
    copies.set(value, mapParts(value, (part) => copyOf(part, copies)));
  }
  return copies.get(value);
}

/** Adds the properties that a schema misses. It may require a property and still allow `undefined` there. */
function restoreUndefined(schema: StandardSchema, value: unknown): void {
  for (const { path = [] } of validate(schema, value).issues ?? []) {
    let part = value;
    for (const step of path) {
      const name = String(typeof step === "object" ? step?.key : step);
      if (isRecord(part) && !(name in part)) part[name] = undefined;
      const all = propertiesOf(part);
      part = Object.hasOwn(all, name) ? all[name] : undefined;
    }
  }
}
