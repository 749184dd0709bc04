/** Reads the data of other nodes: cuts strings and arrays, and replaces values of the wrong type. */

/** Maximum number of entries of an array, unless the caller names another. */
export const MAX_LISTED = 100;
const MAX_TEXT = 500;

/** The fields of an object, unchecked. */
export type Fields = { readonly [name: string]: unknown };

export function fieldsOf(value: unknown): Fields {
  return typeof value === "object" && value !== null ? { ...value } : {};
}

export function textIn(value: unknown, max = MAX_TEXT): string {
  return typeof value === "string" ? value.slice(0, max) : "";
}

export function numberIn(value: unknown): number {
  return typeof value === "number" && Number.isFinite(value) ? value : 0;
}

export function listIn(value: unknown, max = MAX_LISTED): readonly unknown[] {
  return Array.isArray(value) ? value.slice(0, max) : [];
}
