/** Brings cold rows into memory, and keeps them there while a call needs them. */
import type { ColdStore } from "./store.ts";
import type { Row } from "../wire/replica.ts";
import type { CurrentRows } from "./current_rows.ts";
import { PAGE_BYTES } from "./load.ts";

/** A row that must not be evicted. */
interface Pin {
  count: number;
  /** `true` once the store has the row, or it is known to be missing. */
  isKnown: boolean;
}

/** Is told that a row has come into memory. */
export type LoadHandler = (name: string, bytes: Uint8Array) => void;

/** The cold rows in the memory of an owner. */
export class RowCache {
  readonly #store: ColdStore;
  readonly #rows: CurrentRows;
  readonly #onLoad: LoadHandler;
  readonly #pins = new Map<string, Pin>();
  /** The names that share the next read, which follows the running one. */
  #next: { readonly names: Set<string>; readonly done: Promise<void> } | null =
    null;
  #running: Promise<unknown> = Promise.resolve();

  constructor(store: ColdStore, rows: CurrentRows, onLoad: LoadHandler) {
    this.#store = store;
    this.#rows = rows;
    this.#onLoad = onLoad;
  }

  /** Returns true if a row is in memory, or is known to be missing. */
  isKnown(name: string): boolean {
    return this.#store.has(name) || this.#pins.get(name)?.isKnown === true ||
      this.#store.changes.get(name) === null;
  }

  isPinned(name: string): boolean {
    return this.#pins.has(name);
  }

  /** Keeps rows known, once they are, until `unpin`. */
  pin(names: readonly string[]): void {
    for (const name of names) {
      const pin = this.#pins.get(name);
      if (pin) pin.count++;
      else this.#pins.set(name, { count: 1, isKnown: this.isKnown(name) });
    }
  }

  unpin(names: readonly string[]): void {
    for (const name of names) {
      const pin = this.#pins.get(name);
      if (pin && --pin.count === 0) this.#pins.delete(name);
    }
  }

  /** Resolves once pinned rows are known; `null` if they are. Concurrent calls share a read. */
  fetch(names: readonly string[]): Promise<void> | null {
    const unknown = this.#unknown(names);
    if (unknown.length === 0) return null;
    if (!this.#next) {
      const all = new Set<string>();
      const done = this.#running.then(async () => {
        this.#next = null;
        await this.fetchUpTo([...all], Infinity);
      });
      this.#running = done.catch(() => {});
      this.#next = { names: all, done };
    }
    for (const name of unknown) this.#next.names.add(name);
    return this.#next.done;
  }

  /** Reads pinned rows in their order, until their values reach a length. Resolves to how many are known. */
  async fetchUpTo(names: readonly string[], maxBytes: number): Promise<number> {
    let left = maxBytes;
    let unknown = this.#unknown(names);
    for (; unknown.length > 0 && left > 0; unknown = this.#unknown(unknown)) {
      await this.#rows.byNames(unknown, Math.min(left, PAGE_BYTES), (rows) => {
        for (const row of rows) {
          left -= row[1]?.length ?? 0;
          if (this.#pins.has(row[0])) this.add(row);
        }
      });
    }
    return unknown[0] === undefined ? names.length : names.indexOf(unknown[0]);
  }

  /** Adds a row that is current. */
  add([name, bytes]: Row): void {
    if (bytes && !this.#store.has(name)) {
      this.#store.cache(name, bytes);
      try {
        this.#onLoad(name, bytes);
      } catch (error) {
        // The class does not know of the row, so no call may take it for loaded.
        this.#store.cache(name, null);
        throw error;
      }
    }
    const pin = this.#pins.get(name);
    if (pin) pin.isKnown = true;
  }

  #unknown(names: readonly string[]): string[] {
    return names.filter((name) => this.#pins.get(name)?.isKnown === false);
  }
}
