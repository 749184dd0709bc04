/**
 * Keeps one object from filling the heap. No eviction would help, as each call loads all its rows, and so would crash
 * each server in turn. So its growth is refused early, and the load of one that a larger heap has let grow.
 */
import { OutageError } from "./quorum.ts";
import { readHeap } from "../../common/heap.ts";

const MIB = 1_048_576;
/** Memory of a row without its value while it is loaded, in bytes. */
const ROW = 512;
/** Memory that fits into any heap, in bytes. */
const SMALL = 8 * MIB;
/** Shares of the heap up to which an object may grow, and up to which it is loaded. */
const GROWTH = 0.5;
const LOAD = 0.8;

/** The limit of the heap, in bytes. It never changes. */
let limit: number | undefined;

function exceeds(memory: number, share: number): boolean {
  return memory > SMALL && memory > share * (limit ??= readHeap().limit);
}

function describeHeap(): string {
  return `this server's heap of ${Math.round((limit ?? 0) / MIB)} MiB`;
}

/** Says why an object may not grow to a length in bytes and a number of rows; `null` if it may. */
export function whyNoGrowth(length: number, rows: number): string | null {
  // Values are held both encoded and decoded.
  return exceeds(ROW * rows + 2 * length, GROWTH)
    ? `its ${rows} rows would take half of ${describeHeap()}; delete rows, divide the data among several keys, or raise the limit of the heap`
    : null;
}

/** Ends a load. To all but the callers of its key, it is an outage of that key. */
export class TooLargeError extends OutageError {
  override message =
    `its rows do not fit into ${describeHeap()}. Restart the servers with a larger one (--max-old-space-size), and delete rows or divide them among several keys`;
}

/**
 * Checks the number of rows that a load has read so far. Their values are outside the heap until they are used.
 *
 * @throws {TooLargeError}
 */
export function checkLoad(rows: number): void {
  if (exceeds(ROW * rows, LOAD)) throw new TooLargeError();
}
