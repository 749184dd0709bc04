/** Freezes decoded values that several readers share. */

/** Hides the methods that change a `Map` or a `Set`, as `Object.freeze` does not stop them. */
const READ_ONLY: PropertyDescriptorMap = Object.fromEntries(
  ["set", "add", "delete", "clear", "getOrInsert", "getOrInsertComputed"].map((
    name,
  ) => [name, {
    value(): never {
      throw new TypeError(
        `Cannot call ${name}(): the object is not extensible`,
      );
    },
  }]),
);

/** Freezes a decoded value. Returns false if it has bytes or a `Date`, which cannot be frozen. */
export function freeze(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return true;
  const isBytes = ArrayBuffer.isView(value) || value instanceof ArrayBuffer;
  if (isBytes || value instanceof Date) return false;
  const isCollection = value instanceof Map || value instanceof Set;
  if (isCollection) Object.defineProperties(value, READ_ONLY);
  Object.freeze(value);
  let isFrozen = true;
  for (const part of isCollection ? value : Object.values(value)) {
    if (!freeze(part)) isFrozen = false;
  }
  return isFrozen;
}
