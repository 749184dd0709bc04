import type { Head } from "../wire/state_messages.ts";
import type { Entries } from "./entries.ts";
import { KnownWrites } from "./known_writes.ts";

/**
 * The entries that this node wrote long before it streams all entries of another one. That node may have
 * received and deleted them, and collected their tombstones. Then the stream just lacks their keys.
 */
export class OldWrites {
  /** The keys that the stream has not had so far. */
  readonly unseen: Set<string> = new Set();
  readonly #entries: Entries;

  constructor(entries: Entries, timeOfDay: number) {
    this.#entries = entries;
    const { self, self: { log } } = entries.replicas;
    // The other half is for the difference of the clocks.
    const limit = timeOfDay - entries.tombstoneAge / 2;
    for (let i = log.after(0); i < log.length; i++) {
      const slot = log.slot(i);
      if (!entries.isLast(self, log.number(i), slot)) continue;
      if (entries.timeAt(slot) < limit) {
        this.unseen.add(entries.keyAt(slot) ?? "");
      }
    }
  }

  /** After the whole stream: drops the unseen entries whose writes the sender knew at its first page. Returns their number. */
  dropDeleted(first: Head): number {
    const entries = this.#entries;
    const known = KnownWrites.of(first);
    let dropped = 0;
    for (const key of this.unseen) {
      if (entries.dropDeleted(entries.find(key), known)) dropped++;
    }
    return dropped;
  }
}
