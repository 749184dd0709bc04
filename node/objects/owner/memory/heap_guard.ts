/**
 * A budget knows only the rows of objects, so their fields can fill the heap. But an eviction loses those fields, and
 * the memory may as well belong to the application. So this guard evicts only if the process is about to die: a full
 * garbage collection leaves the heap almost full. If that frees nothing, it waits until the heap has grown further.
 */
import { readOldShare } from "./heap.ts";

/** Share of the heap from which V8 ends a process whose collections free little. */
const TIGHT = 0.8;
/** Share that the next collection must not find, if the heap keeps growing as it does. */
const FATAL = 0.9;
/** Share from which steady growth causes an eviction if an earlier one has helped. Waiting for `FATAL` each time is risky. */
const EARLY = 0.75;
/** Largest share that is taken for garbage which a collection has missed. */
const PEAK = 0.1;
/** Smallest change of the share that counts. */
const STEP = 0.02;

export class HeapGuard {
  readonly #evict: () => boolean;
  readonly #collections = new FinalizationRegistry<null>(() => {
    this.#awaitCollection();
    this.collected(readOldShare());
  });
  /** The share after the last collection, and by how much it had grown. */
  #share = 1;
  #growth = 0;
  /** The share at the last eviction, until it falls below `goal`. */
  #eviction: { readonly at: number; readonly goal: number } | null = null;
  #hasJustEvicted = false;
  #hasHelped = false;

  /** `evict` evicts some objects, and returns false if none is idle. The guard ends when it is collected itself. */
  constructor(evict: () => boolean) {
    this.#evict = evict;
    this.#awaitCollection();
  }

  /** Notes the share of the heap that has survived a full collection. */
  collected(share: number): void {
    const [before, growth] = [this.#share, Math.max(0, share - this.#share)];
    // A single jump, as when the application loads a table, is no trend.
    const trend = Math.min(growth, this.#growth);
    [this.#share, this.#growth] = [share, growth];
    if (share < (this.#eviction?.goal ?? 0)) {
      this.#eviction = null;
      this.#hasHelped = true;
    }
    const isFatal = share >= TIGHT && share + trend >= FATAL;
    const isRecurring = this.#hasHelped && share >= EARLY && trend > STEP;
    const isDue = (isFatal || isRecurring) &&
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
