/** Minimum number of remembered ids. The maximum is twice this number. */
const KEPT = 4_096;

/**
 * The ids of late entries: those that became visible after entries with higher ids. Readers that
 * have passed these ids in the log find them here, in the order in which they became visible.
 */
export class LateIds {
  /** Number of ids that were ever added. */
  count = 0;
  #ids: string[] = [];

  add(id: string): void {
    this.count++;
    this.#ids.push(id);
    if (this.#ids.length > 2 * KEPT) this.#ids = this.#ids.slice(-KEPT);
  }

  /** Returns the id that was added as the nth, from 0 on; `undefined` if it is forgotten. */
  at(number: number): string | undefined {
    return this.#ids[number - this.count + this.#ids.length];
  }
}
