/** The class `Buffer`, without an import that browsers lack. */
import { propertiesOf } from "./properties.ts";

/** The results of {@linkcode asBuffer}. */
const restored = new WeakSet<object>();

/** Returns true for a `Buffer`. */
export function isBuffer(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array && value.constructor.name === "Buffer";
}

/** Returns a `Buffer` on the same memory, or the bytes themselves if the runtime has no such class. */
export function asBuffer(bytes: Uint8Array): Uint8Array {
  const { Buffer } = propertiesOf(globalThis);
  const { from } = propertiesOf(Buffer);
  const buffer: unknown = typeof from === "function" &&
    from.call(Buffer, bytes.buffer, bytes.byteOffset, bytes.length);
  if (!(buffer instanceof Uint8Array)) return bytes;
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
