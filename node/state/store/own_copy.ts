/** Thrown inside `copyOf` where a value is not what every codec carries unchanged. */
const notPlain = new Error("It is not plain data");

/**
 * Copies a value that a codec has encoded, so that the program may change its own one.
 * Copying plain data costs less than decoding it.
 *
 * @param decode Decodes the value; called where a copy would differ from what other nodes
 * read, as with half of a surrogate pair, which becomes U+FFFD on its way.
 */
export function ownCopy(value: unknown, decode: () => unknown): unknown {
  try {
    return copyOf(value);
  } catch (error) {
    if (error === notPlain) return decode();
    throw error;
  }
}

function copyOf(value: unknown): unknown {
  switch (typeof value) {
    case "string":
      if (value.isWellFormed()) return value;
      throw notPlain;
    case "number":
      return value + 0; // -0 arrives as 0
    case "boolean":
    case "bigint":
      return value;
    case "object":
      return value === null ? null : copyOfObject(value);
    default:
      throw notPlain;
  }
}

function copyOfObject(value: object): unknown {
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Array.prototype && Array.isArray(value)) {
    return value.map(copyOf);
  }
  if (prototype === Uint8Array.prototype && value instanceof Uint8Array) {
    return value.slice();
  }
  if (prototype !== Object.prototype) throw notPlain;
  const copy: Record<string, unknown> = { ...value };
  for (const key in copy) {
    if (!key.isWellFormed()) throw notPlain;
    copy[key] = copyOf(copy[key]);
  }
  return copy;
}
