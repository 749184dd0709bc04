/**
 * A budget knows only the rows of objects, so their fields can fill the heap. But an eviction loses those fields, and
 * the memory may as well belong to the application. So this guard evicts only if the process is about to die: a full
 * garbage collection leaves the heap almost full. If that frees nothing, it waits until the heap has grown further.
 *
 * A small heap can fill between two collections. So while a crowded heap keeps growing, each load evicts two objects.
 *
 * V8's limit applies to its pages of 256 KiB, and values such as arrays of 96 KB leave a part of each page unusable.
 * But garbage also takes a healthy process to that limit. So pages count only while they outgrow the growing values.
 */
import { readHeap, readOldShares } from "../../../common/heap.ts";

/** Share of the heap from which loads evict while it grows. */
const CROWDED = 0.6;
/** Share of the heap from which V8 ends a process whose collections free little. */
const TIGHT = 0.8;
/** Share that the next collection must not find, if the heap keeps growing as it does. */
const FATAL = 0.9;
/** Share from which steady growth causes an eviction if an earlier one has helped. Waiting for `FATAL` each time is risky. */
const EARLY = 0.75;
/** Share of the pages from which few collections remain. */
const LAST_PAGES = 0.95;
/** Smallest share that can use up the pages: two values of just over a third of a page in each. */
const SPARSE = 2 / 3;
/** Largest share that is taken for garbage which a collection has missed. */
const PEAK = 0.1;
/** Smallest change of the share that counts. */
const STEP = 0.02;

export class HeapGuard {
  readonly #evict: () => boolean;
  readonly #collections = new FinalizationRegistry<null>(() => {
    this.#awaitCollection();
    this.collected(...readOldShares());
  });
  /** The share after the last collection, and by how much it had grown. */
  #share = 1;
  #growth = 0;
  /** The share of the pages after the last collection, and whether they had outgrown the values. */
  #pages = 1;
  #wasWasting = false;
  /** The share at which the pages last ran out. */
  #ceiling = Infinity;
  /** The share at the last eviction, until it falls below `goal`. */
  #eviction: { readonly at: number; readonly goal: number } | null = null;
  #hasJustEvicted = false;
  #hasHelped = false;
  /** The share at the last load, at the first one after a collection, and the highest one since that has changed. */
  #loaded = 0;
  #floor = 0;
  #highest = 0;

  /** `evict` evicts some objects, and returns false if none is idle. The guard ends when it is collected itself. */
  constructor(evict: () => boolean) {
    this.#evict = evict;
    this.#awaitCollection();
  }

  /** Returns true if the heap is crowded, and may be growing. `share` is that of the old generation, with its garbage. */
  isFilling(share: number = readCrowdedShare()): boolean {
    // Garbage has raised the highest share, so it counts only while collections keep leaving the same.
    const hasChanged = share < this.#loaded &&
      (share === 0 || Math.abs(share - this.#floor) > STEP);
    if (hasChanged) this.#highest = this.#floor = share;
    this.#loaded = share;
    if (share === 0 || share < this.#highest) return false;
    this.#highest = share;
    return true;
  }

  /** Notes the share of the heap that has survived a full collection, and that of its pages. */
  collected(share: number, pages: number): void {
    const [before, growth] = [this.#share, Math.max(0, share - this.#share)];
    // A single jump, as when the application loads a table, is no trend.
    const trend = Math.min(growth, this.#growth);
    [this.#share, this.#growth] = [share, growth];
    const isWasting = growth > STEP / 4 && pages - this.#pages > growth;
    const lacksPages = isWasting && this.#wasWasting && share >= SPARSE &&
      pages >= LAST_PAGES;
    [this.#pages, this.#wasWasting] = [pages, isWasting];
    if (share < (this.#eviction?.goal ?? 0)) {
      this.#eviction = null;
      this.#hasHelped = true;
    }
    if (lacksPages) this.#ceiling = share;
    const nearsCeiling = share > this.#ceiling - PEAK && pages >= FATAL &&
      growth > STEP;
    const isFatal = share >= TIGHT && share + trend >= FATAL;
    const isRecurring = this.#hasHelped &&
      (share >= EARLY && trend > STEP || nearsCeiling);
    const isDue = (isFatal || lacksPages || isRecurring) &&
      share > (this.#eviction?.at ?? 0) + STEP;
    // This collection may have begun before the last eviction.
    this.#hasJustEvicted = isDue && !this.#hasJustEvicted && this.#evict();
    if (this.#hasJustEvicted) {
      // A small peak would have ended anyway, so the share must fall below its start.
      const goal = Math.max(Math.min(before, share) - STEP, share - PEAK);
      this.#eviction = { at: share, goal };
    }
  }

  #awaitCollection(): void {
    // V8 finalizes only in full collections.
    this.#collections.register({}, null);
  }
}

/** Returns the share of the old generation, or 0 if the heap is not crowded. */
function readCrowdedShare(): number {
  const { used, limit } = readHeap();
  // The young generation counts, as a tenth of a small heap can leave it at once.
  return used > CROWDED * limit ? readOldShares()[0] : 0;
}
