/** The jobs of a queue in the order of their numbers, so that a page of them needs no sorting. */
import type { Entry } from "./entry.ts";

/** The entries in memory, in the order of their numbers. */
export class JobList {
  /** Number of jobs. */
  length = 0;
  /** Size of their rows, in bytes. */
  size = 0;
  #entries: Entry[] = [];
  /** All entries before this position are gone. */
  #head = 0;

  /** The job with the lowest number. */
  get first(): Entry | undefined {
    while (this.#entries[this.#head]?.status === "gone") this.#head++;
    return this.#entries[this.#head];
  }

  /** Adds an entry. It takes the position of one with its number that is gone. */
  add(entry: Entry): void {
    const isLast = entry.number > (this.#entries.at(-1)?.number ?? -1);
    const at = isLast ? this.#entries.length : this.#positionOf(entry.number);
    if (isLast || this.#entries[at]?.number === entry.number) {
      this.#entries[at] = entry;
    } else this.#entries.splice(at, 0, entry);
    this.#head = Math.min(this.#head, at);
    this.length++;
    this.size += entry.size;
  }

  /** Stops counting an entry that is gone. */
  remove(entry: Entry): void {
    this.length--;
    this.size -= entry.size;
  }

  /** Drops the entries that are gone, once they are the majority. */
  compact(): void {
    if (this.#entries.length <= 2 * this.length) return;
    this.#entries = this.#entries.filter(({ status }) => status !== "gone");
    this.#head = 0;
  }

  /** Iterates over the jobs that match and follow a number, or over all that match if it is `null`. */
  *from(
    after: number | null,
    isReversed: boolean,
    matches: (entry: Entry) => boolean,
  ): Generator<Entry> {
    const entries = this.#entries;
    let at = isReversed
      ? this.#positionOf(after ?? Infinity) - 1
      : Math.max(this.#head, this.#positionOf((after ?? -1) + 1));
    for (; at >= this.#head && at < entries.length; at += isReversed ? -1 : 1) {
      const entry = entries[at];
      if (entry && entry.status !== "gone" && matches(entry)) yield entry;
    }
  }

  /** Returns the position of the first entry whose number is not below the given one. */
  #positionOf(number: number): number {
    let low = 0;
    for (let high = this.#entries.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#entries[middle]?.number ?? 0) < number) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
