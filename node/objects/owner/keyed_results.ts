/**
 * The results of calls with an idempotency key. Any node may repeat such a call, so no caller can confirm
 * its result, which expires instead. Its row is that of any other result, so that owners of earlier versions
 * preserve it: the key takes the place of the caller, and the time of day that of the number.
 */

/** First character of the caller of such a call. Other callers are numbers in base 36. */
export const KEYED = "=";
/** Time for which a result is kept, and the same while the table is full, in ms. */
export const KEEP = 600_000;
const MIN_KEEP = 60_000;
/** Maximum number of results of an object, and their length in bytes. */
const MAX_RESULTS = 100_000;
const MAX_BYTES = 32 * 2 ** 20;
/** Shortest interval between two searches for old results, in ms. */
const SWEEP = 1_000;

/** Returns true if a caller stands for an idempotency key. */
export function isKeyed(caller: string): boolean {
  return caller[0] === KEYED;
}

/** A stored result. */
export interface StoredResult {
  /** Position of its row among those of all results. */
  readonly position: number;
  readonly row: Uint8Array;
  /** Start of the result in the row. There is none if the call still runs. */
  readonly start: number;
}

interface KeyedResult extends StoredResult {
  /** Time of the call on the clock of this node, in ms. */
  readonly at: number;
}

/** The results of an object's calls with an idempotency key. */
export class KeyedResults {
  /** Time from which all have expired, in ms. */
  neededUntil = -Infinity;
  /** The oldest first, if `#isSorted`. */
  #results = new Map<string, KeyedResult>();
  #isSorted = true;
  #bytes = 0;
  #sweptAt = -Infinity;
  readonly #deleteRow: (position: number) => void;

  constructor(deleteRow: (position: number) => void) {
    this.#deleteRow = deleteRow;
  }

  get #isFull(): boolean {
    return this.#results.size >= MAX_RESULTS || this.#bytes >= MAX_BYTES;
  }

  get(caller: string): StoredResult | undefined {
    return this.#results.get(caller);
  }

  set(
    caller: string,
    { position, row, start }: StoredResult,
    at: number,
  ): void {
    const before = this.#results.get(caller);
    this.#results.delete(caller);
    this.#results.set(caller, { position, row, start, at });
    this.#bytes += row.length - (before?.row.length ?? 0);
    if (at + KEEP < this.neededUntil) this.#isSorted = false;
    else this.neededUntil = at + KEEP;
  }

  /** Deletes old results. Returns false if there is no room for another one. */
  expire(now: number): boolean {
    if (now - this.#sweptAt < SWEEP) return !this.#isFull;
    this.#sweptAt = now;
    if (!this.#isSorted) {
      const all = [...this.#results].sort(([, a], [, b]) => a.at - b.at);
      this.#results = new Map(all);
      this.#isSorted = true;
    }
    const limit = now - (this.#isFull ? MIN_KEEP : KEEP);
    for (const [caller, { position, row, at }] of this.#results) {
      if (at > limit) break;
      this.#results.delete(caller);
      this.#bytes -= row.length;
      this.#deleteRow(position);
    }
    return !this.#isFull;
  }
}
