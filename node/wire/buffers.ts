/** Compares bytes, and converts them to and from `Buffer` without an import that browsers lack. */

/** The globals of a runtime. */
interface Runtime {
  readonly Uint8Array: unknown;
  readonly Buffer?: {
    from(memory: ArrayBufferLike, offset: number, length: number): Uint8Array;
  };
}

/** The results of {@linkcode asBuffer}. */
const restored = new WeakSet<object>();

/** Returns true for a `Buffer`. */
export function isBuffer(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array && value.constructor.name === "Buffer";
}

/** Returns a `Buffer` on the same memory, or the bytes themselves if the runtime has no such class. */
export function asBuffer(bytes: Uint8Array): Uint8Array {
  const runtime: Runtime = globalThis;
  const { buffer: memory, byteOffset, length } = bytes;
  const buffer = runtime.Buffer?.from(memory, byteOffset, length);
  if (!buffer) return bytes;
  restored.add(buffer);
  return buffer;
}

/** Returns true for a `Buffer` that devts has decoded. */
export function isRestoredBuffer(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array && restored.has(value);
}

/** Returns a plain `Uint8Array` on the same memory. */
export function asBytes(
  { buffer, byteOffset, length }: Uint8Array,
): Uint8Array {
  return new Uint8Array(buffer, byteOffset, length);
}

/** Returns true if two arrays hold the same bytes. It stops at the first difference, so it does not suit secrets. */
export function isSameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, at) => byte === b[at]);
}
