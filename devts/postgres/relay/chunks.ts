/** Bytes that have arrived in pieces, and wait for a reader. */
import { Fifo } from "@devts/node/internal";

/** A queue of bytes. */
export class Chunks {
  /** Number of bytes. */
  size = 0;
  readonly #queue = new Fifo<Uint8Array>();
  #first: Uint8Array | undefined;

  /** Adds bytes, which must not change afterwards. */
  push(bytes: Uint8Array): void {
    this.#queue.push(bytes);
    this.size += bytes.length;
  }

  /** Moves as many bytes as fit into a buffer, and returns their number. */
  moveTo(buffer: Uint8Array): number {
    let length = 0;
    while (length < buffer.length) {
      const chunk = this.#first ?? this.#queue.shift();
      if (chunk === undefined) break;
      const part = chunk.subarray(0, buffer.length - length);
      buffer.set(part, length);
      length += part.length;
      this.#first = part.length < chunk.length
        ? chunk.subarray(part.length)
        : undefined;
    }
    this.size -= length;
    return length;
  }
}
