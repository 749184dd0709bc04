/**
 * Sorts entries by their timestamps. Sorting a million at once would block the event loop for 0.2 s,
 * so longer lists are sorted in pieces, between which the caller can pause.
 */
import type { Entries } from "./entries.ts";
import { SeqIndex } from "./seq_index.ts";

/** Minimum length of a piece. */
const MIN_PIECE = 16_384;
/** Maximum number of pieces. If it is reached, the pieces become longer. */
const MAX_PIECES = 64;
/** Number of timestamps within a millisecond. */
const COUNTERS = 65_536;

/**
 * Iterates over slots in the order of the timestamps of their entries. `null` is no slot: it allows
 * the caller to pause.
 */
export function byTime(
  slots: readonly number[],
  entries: Entries,
): Iterator<number | null> {
  const start = entries.timeAt(slots[0] ?? 0);
  const stampOf = (slot: number): number =>
    (entries.timeAt(slot) - start) * COUNTERS + entries.counterAt(slot);
  if (slots.length > MIN_PIECE) return merged(slots, stampOf);
  const isSorted = slots.every((slot, i) =>
    i === 0 || stampOf(slots[i - 1] ?? 0) <= stampOf(slot)
  );
  return isSorted ? slots.values() : merged(slots, stampOf);
}

/** Sorts pieces, and then merges them. */
function* merged(
  slots: readonly number[],
  stampOf: (slot: number) => number,
): Generator<number | null, undefined> {
  const size = Math.max(MIN_PIECE, Math.ceil(slots.length / MAX_PIECES));
  const pieces: SeqIndex[] = [];
  for (let from = 0; from < slots.length; from += size) {
    const piece = new SeqIndex();
    for (const slot of slots.slice(from, from + size)) {
      piece.add(stampOf(slot), slot);
    }
    piece.after(0); // sorts it
    pieces.push(piece);
    if (size < slots.length) yield null;
  }
  /** The index of the next slot of each piece, and its timestamp. */
  const nexts = pieces.map(() => 0);
  const stamps = Float64Array.from(pieces, (piece) => piece.number(0));
  for (let left = slots.length; left > 0; left--) {
    let first = 0;
    for (let i = 1; i < stamps.length; i++) {
      if ((stamps[i] ?? 0) < (stamps[first] ?? 0)) first = i;
    }
    const piece = pieces[first];
    const next = nexts[first] ?? 0;
    if (!piece) return;
    nexts[first] = next + 1;
    stamps[first] = next + 1 < piece.length ? piece.number(next + 1) : Infinity;
    yield piece.slot(next);
  }
}
