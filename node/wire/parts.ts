/** Walks the containers that every codec encodes: arrays, plain objects, maps and sets. */

/** Maximum nesting of data. The codecs refuse more. */
export const MAX_DEPTH = 32;

/** Returns true for an object without a class, also of another realm. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  if (typeof value !== "object" || value === null) return false;
  const prototype: object | null = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null ||
    Object.getPrototypeOf(prototype) === null &&
      Object.hasOwn(prototype, "isPrototypeOf");
}

/**
 * Returns a copy of a container with other parts, and any other value as it is. The key of a part in a map or a set
 * is its position, where a key and its value take two.
 */
export function mapParts(
  value: unknown,
  map: (part: unknown, key: string | number) => unknown,
): unknown {
  if (Array.isArray(value)) return Array.from(value, map);
  if (isRecord(value)) {
    return Object.fromEntries(
      Object.entries(value).map(([name, part]) => [name, map(part, name)]),
    );
  }
  // A subclass would silently become its base class.
  if (value instanceof Set && value.constructor === Set) {
    return new Set(Array.from(value, map));
  }
  if (value instanceof Map && value.constructor === Map) {
    return new Map(
      Array.from(
        value,
        ([key, part], i) => [map(key, 2 * i), map(part, 2 * i + 1)],
      ),
    );
  }
  return value;
}
