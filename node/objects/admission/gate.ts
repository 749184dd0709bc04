/** Bounds the memory of the work that a node has accepted and not finished. All features of the node share it. */
import { internalsOf, perNode } from "../../behaviours/scope_internals.ts";
import { readHeap, readOldShares } from "../../common/heap.ts";

const MIB = 1_048_576;
/** Maximum number of items, and their maximum size in bytes, however large the heap is. */
const MAX_COUNT = 500_000;
const MAX_BYTES = 1_024 * MIB;
/** Memory of an item without its data, in bytes. */
const OVERHEAD = 700;
/** Share of the bounds that is left for work which need not wait, so that one stalled feature stops no other. */
const RESERVE = 0.125;
/** Share of the bytes from which the work takes a real part of the heap. */
const CROWDED = 0.125;
/** Number of items between two readings of the heap. */
const MANY = 256;
/** Share of the heap from which no more work waits. The memory that the application holds for each item is unknown. */
const TIGHT = 0.7;

/** Why an item does not fit. */
export const NO_MEMORY =
  "so many calls wait on this node that its heap has no room for more; await some first, or raise the limit of the heap";

/** The count and the size of the accepted work of a node. */
export class Gate {
  #count = 0;
  #bytes = 0;
  #untilReading = 0;
  #isTight = false;
  readonly #maxBytes: number;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Returns true if an item with data of some bytes fits. A single one always does. */
  hasRoom(bytes: number, mustWait: boolean): boolean {
    const isCrowded = this.#bytes > CROWDED * this.#maxBytes;
    if (mustWait && isCrowded && this.#readsTight()) return false;
    const share = mustWait ? 1 - RESERVE : 1;
    return this.#count === 0 ||
      this.#count < share * MAX_COUNT &&
        this.#bytes + bytes <= share * this.#maxBytes;
  }

  #readsTight(): boolean {
    if (--this.#untilReading > 0) return this.#isTight;
    this.#untilReading = MANY;
    return this.#isTight = readOldShares()[0] > TIGHT;
  }

  hold(bytes: number): void {
    this.#count++;
    this.#bytes += OVERHEAD + bytes;
  }

  free(bytes: number): void {
    this.#count--;
    this.#bytes -= OVERHEAD + bytes;
  }
}

function newGate(scope: object): Gate {
  const { limit } = readHeap(internalsOf(scope).node.heapReserve);
  return new Gate(Math.min(MAX_BYTES, limit / 3));
}

/** Returns the gate of the work that the application of a node starts. */
export const gateOf: (scope: object) => Gate = perNode(newGate);

/** Returns the gate of the calls of other nodes. If both shared one, two full nodes would wait for each other. */
export const ownerGateOf: (scope: object) => Gate = perNode(newGate);
