/**
 * The readers of a topic that have seen all of its tail. Most messages are for few of them, and the others sleep on:
 * a reader with keys costs nothing, and any other one call of its rule.
 */
import type { ReadMessage } from "../../topics/types.ts";
import type { Texts } from "./texts.ts";
import { pause } from "./time_slice.ts";

/** Number of rules that run between two looks at the clock, which costs more than a simple rule. */
const STRIDE = 32;

/** A reader that waits for the next message. */
export interface IdleReader {
  /** The keys of the messages that it may see; `null` if only its rule knows. */
  readonly keys: ReadonlySet<string> | null;
  /** Without keys: runs the rule for a message, which follows the cursor `after`. */
  offer(after: string, message: ReadMessage<unknown>, texts: Texts): void;
  /** Lets it continue at a cursor, up to which no message was for it. */
  wake(cursor: string): void;
}

/** Finds the readers of a message. A reader deletes itself when it continues. */
export class IdleReaders {
  readonly #withRules = new Set<IdleReader>();
  readonly #withKeys = new Set<IdleReader>();
  readonly #byKey = new Map<string, Set<IdleReader>>();

  add(reader: IdleReader): void {
    (reader.keys ? this.#withKeys : this.#withRules).add(reader);
    for (const key of reader.keys ?? []) {
      this.#byKey.getOrInsertComputed(key, () => new Set()).add(reader);
    }
  }

  delete(reader: IdleReader): void {
    (reader.keys ? this.#withKeys : this.#withRules).delete(reader);
    for (const key of reader.keys ?? []) {
      const readers = this.#byKey.get(key);
      readers?.delete(reader);
      if (readers?.size === 0) this.#byKey.delete(key);
    }
  }

  /** Passes on the message after a cursor. Readers with its key wake before this returns. The next one must wait. */
  async offer(
    after: string,
    message: ReadMessage<unknown>,
    texts: Texts,
  ): Promise<void> {
    for (const reader of this.#byKey.get(message.key) ?? []) reader.wake(after);
    const readers = this.#withRules.values();
    while (this.#withRules.size > 0) {
      const busy = pause();
      if (busy) await busy;
      for (let count = 0; count < STRIDE; count++) {
        const { value: reader } = readers.next();
        if (!reader) return;
        reader.offer(after, message, texts);
      }
    }
  }

  /** Wakes all readers at the last cursor of the tail. */
  wakeAll(cursor: string): void {
    for (const reader of [...this.#withRules, ...this.#withKeys]) {
      reader.wake(cursor);
    }
  }
}
