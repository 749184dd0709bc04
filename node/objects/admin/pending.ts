/**
 * Items that are committed for a feature, and still wait in the outbox of its database.
 *
 * Without a snapshot of the storage, a backup reads them page by page before it copies their key, and saves them as rows of that. The
 * owner notes which ones the key takes meanwhile, and the last pieces delete those. A restore withholds these rows,
 * and lets the class add the remaining items after all keys.
 *
 * ```text
 * name   PENDING · the number of the item in the outbox, in decimal
 * value  the key that it waits for · the item, encoded by the codec
 * ```
 */
import type { Codec } from "@devts/protocol";
import type { OutboxReader } from "../../database/outbox.ts";
import { maxUtf8Length, Writer } from "../../wire/bytes.ts";
import type { KeyStore } from "../owner/store/key_store.ts";
import { MovedError } from "../replication/quorum.ts";
import { RESERVED } from "../built_in/reserved_rows.ts";
import type { PendingData } from "../built_in/traits.ts";
import { readerOf, readKey, type Rows } from "./entries.ts";

/** Begins the names of the items. It is also the key under which a class with many keys saves them. */
export const PENDING: string = `${RESERVED}pending/`;

/** Maximum number of items that a key may take during its backup. Above it, the key is read again. */
const MAX_TAKEN = 1_000_000;

/** Returns true if a row of a piece is an item. */
export function isItem(name: string): boolean {
  return name.startsWith(PENDING);
}

/** Returns the number of the item in a row. */
export function numberOfItem(name: string): number {
  return Number(name.slice(PENDING.length));
}

/** @throws {SyntaxError} If the value of a row is no item. */
export function readItem(
  value: Uint8Array,
): { readonly key: string; readonly bytes: Uint8Array } {
  const reader = readerOf(value, "an item of the outbox");
  return { key: readKey(reader), bytes: value.subarray(reader.at) };
}

/** One reading of an outbox, which must be consistent with a later snapshot of its key. */
export class PendingCut implements Disposable {
  readonly #pending: PendingData;
  readonly #codec: Codec;
  readonly #taken: number[] = [];
  readonly #unwatch: () => void;
  /** Number of the last item that was read. */
  #last = 0;

  /** `store` is that of the key that takes all items, if there is one. */
  constructor(pending: PendingData, codec: Codec, store: KeyStore | null) {
    this.#pending = pending;
    this.#codec = codec;
    const note = (numbers: readonly number[]): void => {
      if (this.#taken.length <= MAX_TAKEN) this.#taken.push(...numbers);
    };
    this.#unwatch = store && pending.watch?.(store, note) || (() => {});
  }

  /** Yields the waiting items as rows: those in a snapshot of the outbox, or those that it has by now. */
  async *pages(snapshot?: OutboxReader): AsyncGenerator<Rows> {
    for await (const page of this.#pending.read(snapshot)) {
      const rows = new Map<string, Uint8Array>();
      for (const [n, key, item] of page) {
        const bytes = this.#codec.encode(item);
        const writer = new Writer(2 + maxUtf8Length(key) + bytes.length);
        writer.text(key);
        writer.append(bytes);
        rows.set(PENDING + (this.#last = n), writer.view());
      }
      yield rows;
    }
  }

  /**
   * Must be called at the moment of the snapshot. Adds what a restore needs to its rows in memory, and returns the
   * deletions of the items that it has.
   *
   * @throws {MovedError} If it has taken too many.
   */
  end(rows: Map<string, Uint8Array>): Iterable<readonly [string, null]> {
    this.#unwatch();
    if (this.#taken.length > MAX_TAKEN) throw new MovedError();
    if (this.#last > 0) this.#pending.prepare?.(rows);
    return this.#taken.values().filter((n) => n <= this.#last)
      .map((n) => [PENDING + n, null] as const);
  }

  [Symbol.dispose](): void {
    this.#unwatch();
  }
}
