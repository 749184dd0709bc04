import { grown } from "../wire/columns.ts";

/** The sizes of the values of a log by slot, and their sum, in bytes. */
export class LogSize {
  /** Limit of `total`, which the log enforces. */
  readonly max: number;
  /** Sum of all sizes. */
  total = 0;
  #sizes: Uint32Array = new Uint32Array(16);

  constructor(max: number) {
    this.max = max;
  }

  /** Returns the size of the value at a slot. */
  at(slot: number): number {
    return this.#sizes[slot] ?? 0;
  }

  /** Sets the size of the value at a slot; 0 if it was removed. */
  set(slot: number, size: number): void {
    if (slot >= this.#sizes.length) {
      const length = Math.ceil(slot * 3 / 2);
      this.#sizes = grown(this.#sizes, new Uint32Array(length));
    }
    this.total += size - this.at(slot);
    this.#sizes[slot] = size;
  }
}
