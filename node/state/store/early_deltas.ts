import type { Span } from "../wire/state_messages.ts";
import type { Replica } from "./replicas.ts";

/** Maximum number of deltas that wait for each replica. */
const MAX_DELTAS = 256;
/** Maximum size of all deltas that wait, in bytes. */
const MAX_BYTES = 4_194_304;

/** A delta that arrived before an older one. */
export interface EarlyDelta {
  /** Its writes come after this sequence number. */
  readonly from: number;
  /** Sequence number of its last write. */
  readonly to: number;
  readonly bytes: Uint8Array;
  /** Time by which this node was ahead of the sender when the delta arrived, in ms. */
  readonly ahead: number;
}

/** Deltas that wait for older ones of the same replica. */
export class EarlyDeltas {
  readonly #waiting = new Map<Replica, EarlyDelta[]>();
  #bytes = 0;

  /** Keeps a copy of a delta. Returns false if there is no room. */
  add(
    replica: Replica,
    { from, to }: Span,
    bytes: Uint8Array,
    ahead: number,
  ): boolean {
    const waiting = this.#waiting.get(replica) ?? [];
    const isFull = waiting.length >= MAX_DELTAS ||
      this.#bytes + bytes.length > MAX_BYTES;
    if (isFull) return false;
    waiting.push({ from, to, bytes: bytes.slice(), ahead });
    waiting.sort((a, b) => a.from - b.from);
    this.#bytes += bytes.length;
    this.#waiting.set(replica, waiting);
    return true;
  }

  /** Removes and returns the next delta that no longer has to wait, if there is one. */
  take(replica: Replica): EarlyDelta | null {
    const waiting = this.#waiting.get(replica);
    const first = waiting?.[0];
    if (!first || first.from > replica.contiguousSeq) return null;
    waiting.shift();
    if (waiting.length === 0) this.#waiting.delete(replica);
    this.#bytes -= first.bytes.length;
    return first;
  }
}
