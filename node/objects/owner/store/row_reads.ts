/** Finds lost updates: a method reads a row, awaits, and sets the row after another call has changed it. */
import { RESERVED } from "../../built_in/reserved_rows.ts";

/** Maximum number of rows that are noted for a call. Further ones are not checked. */
const MAX_READS = 100;

/** The rows that one call of an asynchronous method has read, and has not changed since. `null` is a missing row. */
export class RowReads {
  #rows: Map<string, Uint8Array | null> | null = null;

  read(name: string, bytes: Uint8Array | null): void {
    const rows = this.#rows ??= new Map();
    if (rows.size < MAX_READS || rows.has(name)) rows.set(name, bytes);
  }

  changed(name: string): void {
    this.#rows?.delete(name);
  }

  /** Returns true if `value` would replace a change that the call has not read. `present` is the row now. */
  isOutdated(
    name: string,
    present: Uint8Array | null,
    value: unknown,
  ): boolean {
    const read = this.#rows?.get(name);
    if (read === undefined || read === present) return false;
    if (name.startsWith(RESERVED)) return false;
    // Two calls may both fill a cache. Sums and arrays, however, start from `?? 0` and `?? []`.
    if (read === null) return typeof value === "number" || Array.isArray(value);
    return read.length !== present?.length ||
      read.some((byte, at) => byte !== present[at]);
  }
}
