/**
 * The order in which versions up to 0.2 fetch all entries: by the hashes of their keys, which are the
 * same on all nodes. Later ones ask for a stream.
 */
import { BUCKETS } from "../wire/comparison_messages.ts";
import type { Cursor, Scan } from "../wire/scan_messages.ts";
import type { Entries } from "./entries.ts";
import { bucketOf } from "./merkle.ts";
import type { Replica } from "./replicas.ts";

/** A snapshot of the slots by Merkle bucket. A bucket is sorted when it is read. */
export class KeyIndex {
  /** Contiguous sequence number of each replica at the time of the snapshot. */
  readonly seqs: ReadonlyMap<Replica, number>;
  readonly #entries: Entries;
  /** Index of the first slot of each bucket. */
  readonly #starts = new Uint32Array(BUCKETS + 1);
  readonly #slots: Uint32Array;

  constructor(entries: Entries) {
    this.#entries = entries;
    this.seqs = new Map(
      Array.from(entries.replicas, (one) => [one, one.contiguousSeq]),
    );
    const starts = this.#starts;
    const { slots } = entries;
    for (let slot = 0; slot < slots; slot++) {
      const next = bucketOf(entries.hashAt(slot)) + 1;
      starts[next] = (starts[next] ?? 0) + 1;
    }
    for (let bucket = 1; bucket <= BUCKETS; bucket++) {
      starts[bucket] = (starts[bucket] ?? 0) + (starts[bucket - 1] ?? 0);
    }
    this.#slots = new Uint32Array(slots);
    const places = starts.slice();
    for (let slot = 0; slot < slots; slot++) {
      const bucket = bucketOf(entries.hashAt(slot));
      const place = places[bucket] ?? 0;
      places[bucket] = place + 1;
      this.#slots[place] = slot;
    }
  }

  /** Iterates over the slots of a scan that still have their keys, in order. */
  *slotsOf({ from, to }: Scan): Generator<number, undefined> {
    const entries = this.#entries;
    const last = bucketOf(to - 1);
    for (let bucket = bucketOf(from.hash); bucket <= last; bucket++) {
      const start = this.#starts[bucket] ?? 0;
      const end = this.#starts[bucket + 1] ?? 0;
      if (start === end) continue;
      for (const slot of this.#sorted(bucket, start, end)) {
        const hash = entries.hashAt(slot);
        if (hash >= to) return;
        if (isAfter(hash, entries.keyAt(slot) ?? "", from)) yield slot;
      }
    }
  }

  #sorted(bucket: number, start: number, end: number): Uint32Array {
    const entries = this.#entries;
    const keyOf = (slot: number): string => entries.keyAt(slot) ?? "";
    return this.#slots.subarray(start, end)
      // A slot may have another key by now.
      .filter((slot) =>
        entries.keyAt(slot) !== undefined &&
        bucketOf(entries.hashAt(slot)) === bucket
      )
      .sort((a, b) =>
        entries.hashAt(a) - entries.hashAt(b) || (keyOf(a) < keyOf(b) ? -1 : 1)
      );
  }
}

function isAfter(hash: number, key: string, cursor: Cursor): boolean {
  if (hash !== cursor.hash) return hash > cursor.hash;
  return cursor.after === null || key > cursor.after;
}
