import { read } from "./decode.ts";
import { msgpackr } from "./msgpackr.ts";
import { scan } from "./scan.ts";
import { ProtocolError } from "./types.ts";

const { encode } = msgpackr();

/** Encodes the fields of a message. */
export function encodeFields(
  fields: Readonly<Record<string, unknown>>,
): Uint8Array {
  const bytes = encode(fields);
  // The codec writes the number of fields in three bytes, but one is enough for up to 15. Proofs
  // have only this encoding.
  const count = (bytes[1] ?? 0) << 8 | (bytes[2] ?? 0);
  if (count > 15) return bytes;
  bytes[2] = 0x80 | count;
  return bytes.subarray(2);
}

/**
 * The fields of a handshake message: a MessagePack map from outside. Each getter checks
 * the type; the caller checks the range. Unknown keys are ignored, so that later versions
 * can add some.
 */
export class Fields {
  readonly #message: string;
  readonly #values: ReadonlyMap<string, unknown>;

  /**
   * Decodes the fields. `bytes` must contain only the map; `message` is its name in
   * errors.
   */
  constructor(message: string, bytes: Uint8Array) {
    this.#message = message;
    this.#values = this.#read(bytes);
  }

  /** Returns true if the key exists. */
  has(key: string): boolean {
    return this.#values.has(key);
  }

  /** Returns a text. */
  text(key: string): string {
    const value = this.#values.get(key);
    if (typeof value !== "string") throw this.#mustBe(key, "a text");
    return value;
  }

  /** Returns a list of texts. */
  texts(key: string): string[] {
    return this.list(key).map((value) => {
      if (typeof value === "string") return value;
      throw this.#mustBe(key, "a list of texts");
    });
  }

  /** Returns a list of any values. */
  list(key: string): readonly unknown[] {
    const value = this.#values.get(key);
    if (!Array.isArray(value)) throw this.#mustBe(key, "a list");
    return value;
  }

  /** Returns a copy of bytes, which does not keep the whole message in memory. */
  bytes(key: string): Uint8Array {
    const value = this.#values.get(key);
    if (!(value instanceof Uint8Array)) throw this.#mustBe(key, "bytes");
    return value.slice();
  }

  /** Returns bytes, or an empty array if the key is missing. */
  bytesIfAny(key: string): Uint8Array {
    return this.has(key) ? this.bytes(key) : new Uint8Array(0);
  }

  /** Returns a safe integer of any encoded width. */
  integer(key: string): number {
    const value = this.#values.get(key);
    // The decoder returns a bigint for each integer of 64 bits.
    const number = typeof value === "bigint" ? Number(value) : value;
    if (typeof number === "number" && Number.isSafeInteger(number)) {
      return number;
    }
    throw this.#mustBe(key, "a safe integer");
  }

  /** Returns the error for a malformed message; `fault` has the form "its … must be …". */
  error(fault: string, options?: ErrorOptions): ProtocolError {
    return new ProtocolError(
      `Cannot read the ${this.#message}: ${fault}`,
      options,
    );
  }

  #read(bytes: Uint8Array): ReadonlyMap<string, unknown> {
    const value = this.#decode(bytes);
    if (
      typeof value !== "object" || value === null || Array.isArray(value) ||
      value instanceof Uint8Array
    ) {
      throw this.error("its body is not a map");
    }
    return new Map<string, unknown>(Object.entries(value));
  }

  #decode(bytes: Uint8Array): unknown {
    try {
      scan(bytes, 0, bytes.length);
      return read(bytes, 0);
    } catch (cause) {
      throw this.error("its body is not MessagePack", { cause });
    }
  }

  #mustBe(key: string, kind: string): ProtocolError {
    return this.error(`its "${key}" must be ${kind}`);
  }
}
