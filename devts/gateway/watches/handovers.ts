/**
 * Lets a reader without cursors, as with `POST /watch` over plain HTTP, miss no event between two requests. Its answer ends
 * at a state, with which its next one begins, followed by the events since.
 *
 * Such a reader has no id either, so another one of the same user may take its place. That is harmless: any state
 * and all events after it are a correct watch.
 */
import type { Cursor } from "./cursors.ts";
import type { Texts } from "./texts.ts";

/** Maximum length of all handovers, in characters. Beyond it, the oldest ones are dropped. */
const MAX_LENGTH = 2 ** 24;
/** Estimated size of a handover without its state, in characters. */
const OVERHEAD = 512;
/** Longest time for which a handover is kept, in ms. */
const MAX_AGE = 3_000;

/** A state, and its position. */
export interface Handover {
  readonly state: Texts;
  readonly cursor: Cursor;
}

interface Entry extends Handover {
  readonly id: string;
  readonly until: number;
  readonly length: number;
}

/** The handovers of a gateway. */
export class Handovers {
  readonly #maxAge: number;
  /** In both, the oldest is first. */
  readonly #all = new Set<Entry>();
  readonly #byId = new Map<string, Set<Entry>>();
  #length = 0;

  constructor(lease: number) {
    // A reader that returns after a lease on another server must not get its events again.
    this.#maxAge = Math.min(MAX_AGE, lease / 2);
  }

  /** Keeps a handover for the next request. `id` must differ from user to user. */
  keep(id: string, handover: Handover, now: number): void {
    const { typed, plain } = handover.state;
    const length = OVERHEAD + typed.length + (plain?.length ?? 0);
    const entry: Entry = { ...handover, id, until: now + this.#maxAge, length };
    this.#all.add(entry);
    this.#byId.getOrInsertComputed(id, () => new Set()).add(entry);
    this.#length += length;
    this.#expire(now);
  }

  /** Removes the oldest handover with an id, and returns it. */
  take(id: string, now: number): Handover | null {
    this.#expire(now);
    const [entry] = this.#byId.get(id) ?? [];
    if (entry) this.#drop(entry);
    return entry ?? null;
  }

  #expire(now: number): void {
    for (const entry of this.#all) {
      if (entry.until > now && this.#length <= MAX_LENGTH) return;
      this.#drop(entry);
    }
  }

  #drop(entry: Entry): void {
    const same = this.#byId.get(entry.id);
    same?.delete(entry);
    if (same?.size === 0) this.#byId.delete(entry.id);
    this.#all.delete(entry);
    this.#length -= entry.length;
  }
}
