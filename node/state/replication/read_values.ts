/** Protects the values that the application reads. No other node would get a change in place. */
import type { Codec } from "@devts/protocol";
import { freeze } from "../../common/freeze.ts";

/** Freezes each value at its first read. */
export class ReadValues {
  readonly #codec: Codec;
  /** `false` for a value with parts that cannot be frozen. */
  readonly #isFrozen = new WeakMap<object, boolean>();

  constructor(codec: Codec) {
    this.#codec = codec;
  }

  /** Returns the frozen value, or a copy of one that has bytes or a `Date`. */
  read<V>(value: V): V {
    if (typeof value !== "object" || value === null) return value;
    let isFrozen = this.#isFrozen.get(value);
    if (isFrozen === undefined) {
      this.#isFrozen.set(value, isFrozen = freeze(value));
    }
    if (isFrozen) return value;
    // A codec may reuse its buffer, and decode bytes as a view of it.
    const copy = this.#codec.decode(new Uint8Array(this.#codec.encode(value)));
    freeze(copy);
    return copy as V;
  }
}
