/** Applies a schema to the values of a store, which are frozen, and have lost their `undefined` properties. */
import type { StandardSchema } from "@devts/node";
import {
  isPromise,
  isRecord,
  mapParts,
  parsed,
  propertiesOf,
} from "@devts/node/internal";

/** Returns the output of a schema, or throws why a value does not fit. */
export function parseRow(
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
  const result = schema["~standard"].validate(value);
  if (isPromise(result)) return void result.catch(() => {});
  for (const { path = [] } of result.issues ?? []) {
    let part = value;
    for (const step of path) {
      const name = String(typeof step === "object" ? step?.key : step);
      if (isRecord(part) && !(name in part)) part[name] = undefined;
      const all = propertiesOf(part);
      part = Object.hasOwn(all, name) ? all[name] : undefined;
    }
  }
}
