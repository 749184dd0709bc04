/** Carries bytes with any codec: as they are, or as base64. */
import type { Codec } from "@devts/protocol";

/** Bytes, or base64 if the codec of the node carries no bytes. */
export type Wire = Uint8Array | string;

/** Returns true if a codec carries bytes. */
export function carriesBytes(codec: Codec): boolean {
  try {
    return codec.decode(codec.encode(new Uint8Array(1))) instanceof Uint8Array;
  } catch {
    return false;
  }
}

/** Packs bytes for the codec of a node. `unpack` reads both forms. */
export class Packer {
  readonly #carriesBytes: boolean;

  constructor(codec: Codec) {
    this.#carriesBytes = carriesBytes(codec);
  }

  /** Returns bytes as they are, or as base64. */
  pack(bytes: Uint8Array): Wire {
    return this.#carriesBytes ? bytes : toBase64(bytes);
  }

  /** Returns how many bytes fit in this many bytes of a message. */
  capacityOf(size: number): number {
    // Base64 takes four bytes for three.
    return this.#carriesBytes ? size : Math.floor(size * 3 / 4);
  }
}

/** Encodes bytes for a codec that carries only text. */
export function toBase64(bytes: Uint8Array): string {
  let text = "";
  for (let i = 0; i < bytes.length; i += 8_192) {
    text += String.fromCharCode(...bytes.subarray(i, i + 8_192));
  }
  return btoa(text);
}

/** @throws {SyntaxError} If the data is neither bytes nor base64. */
export function unpack(data: unknown): Uint8Array {
  if (data instanceof Uint8Array) return data;
  if (typeof data === "string") return fromBase64(data);
  throw new SyntaxError("Cannot read replicated state: it is not bytes");
}

function fromBase64(text: string): Uint8Array {
  try {
    return Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
  } catch {
    throw new SyntaxError("Cannot read replicated state: it is not base64");
  }
}
