/** The rows of a key that its owner may keep out of memory, as a built-in class uses them. */
import type { ColdStore } from "./store.ts";
import { MovedError } from "../replication/quorum.ts";
import type { Version } from "../wire/object_versions.ts";
import type { Row, RowChanges } from "../wire/replica.ts";
import { RESERVED } from "../built_in/reserved_rows.ts";
import { MAX_SELECTED } from "../replica/selection.ts";
import {
  type ColdObject,
  type ColdPage,
  type ColdRange,
  CurrentRows,
} from "./current_rows.ts";
import { type ColdContext, PAGE_BYTES } from "./load.ts";
import { type Needs, PreparedCalls } from "./prepared_calls.ts";
import { RowCache } from "./row_cache.ts";
import { type ColdLayout, isCold, isDerived, MARKER } from "./rules.ts";

const NOTHING: readonly string[] = [];

/** An object whose key can be partly loaded. */
export interface ColdFollower {
  /**
   * Returns the cold rows that a call needs. It is asked until it names no unknown row, and must change nothing.
   * The method of an alarm is `onAlarm`. Nobody has checked the arguments.
   */
  needs(method: string, args: readonly unknown[]): Needs;
  /** Is called when a cold row comes into memory. */
  loaded(name: string, bytes: Uint8Array): void;
  /** Is called when the rows that calls have waited for may be evicted again. It must not throw. */
  released?(): void;
  /** Is called before changes get a version, also while the key is whole. It may add further ones, and must not throw. */
  beforeWrite?(): void;
}

/**
 * The cold rows of a key. Reads wait during an outage. Once the object has ended, they reject with a `MovedError`,
 * and do not call back.
 */
export class ColdRows {
  readonly rules: ColdLayout;
  readonly #object: ColdObject;
  readonly #context: ColdContext;
  readonly #store: ColdStore;
  readonly #rows: CurrentRows;
  readonly #cache: RowCache;
  readonly #calls: PreparedCalls;
  /** The rows that the constructor of the class needs, and that do not exist. */
  readonly #missing: string[] = [];
  readonly #watchers = new Set<(changes: RowChanges) => void>();
  #follower: ColdFollower | null = null;
  /** `ending`: all rows are being loaded, so none is evicted. */
  #state: "whole" | "partial" | "ending";
  /** `true` once the marker has the present epoch. */
  #isMarked = false;

  constructor(
    object: ColdObject,
    context: ColdContext,
    rules: ColdLayout,
    { isPartial, rows }: {
      readonly isPartial: boolean;
      readonly rows: readonly Row[];
    },
  ) {
    this.rules = rules;
    this.#object = object;
    this.#context = context;
    this.#store = object.store;
    this.#rows = new CurrentRows(object, context);
    this.#cache = new RowCache(
      object.store,
      this.#rows,
      (name, bytes) => this.#follower?.loaded(name, bytes),
    );
    this.#calls = new PreparedCalls(
      this.#cache,
      object.signal,
      () => this.#follower?.released?.(),
    );
    this.#state = isPartial ? "partial" : "whole";
    for (const [name, value] of isPartial ? rows : []) {
      if (!value) this.#missing.push(name.slice(1));
    }
    this.#cache.pin(this.#missing);
    for (const name of this.#missing) this.#cache.add([name, null]);
    // Another owner may have changed the rows from which they were derived.
    if (!isPartial) this.#deleteDerived();
  }

  /** `true` if the store may lack cold rows. */
  get isPartial(): boolean {
    return this.#state !== "whole";
  }

  /** Why the key must be whole in memory, as a clause that names the way out; `null` if it need not. */
  get whyNotLong(): string | null {
    if (this.isPartial) return null;
    const { quorum, limits } = this.#context;
    return limits.whyNotPartial() ??
      (quorum.canSelect
        ? null
        : "its replicas are being moved; try again later");
  }

  /** `true` while a backup follows the changes of the rows. */
  get isWatched(): boolean {
    return this.#watchers.size > 0;
  }

  /** Sets the object that says which rows its calls need. */
  follow(follower: ColdFollower): void {
    this.#follower = follower;
  }

  /**
   * Lets the key be partly loaded from now on. Its derived rows must be complete.
   *
   * @throws {Error} If there is a {@linkcode whyNotLong}.
   */
  begin(): void {
    if (this.isPartial) return;
    const why = this.whyNotLong;
    if (why !== null) {
      throw new Error(`Cannot evict rows of ${this.#object.title}: ${why}`);
    }
    this.#state = "partial";
    this.#mark();
    for (const name of this.#derivedInMemory()) this.evict(name);
  }

  /** Loads all rows. Then it calls `done` and deletes the derived ones, in one step. */
  async end(done: () => void): Promise<void> {
    if (this.#state !== "partial") return;
    this.#state = "ending";
    try {
      for (const prefix of this.rules.prefixes) await this.#loadAll(prefix);
    } catch (error) {
      this.#state = "partial";
      throw error;
    }
    this.#state = "whole";
    try {
      done();
    } finally {
      this.becomeWhole();
    }
  }

  /** Makes the key whole, as no cold row is missing in memory, and deletes its derived rows. */
  becomeWhole(): void {
    this.#state = "whole";
    this.#isMarked = false;
    this.#store.measure();
    this.#deleteDerived();
  }

  /** Returns true if a row is in memory, or is known to be missing. The store refuses to read any other. */
  isKnown(name: string): boolean {
    return !this.isPartial || !isCold(this.rules, name) ||
      this.#cache.isKnown(name);
  }

  /** Drops a cold row from memory, also one that is not committed. Returns false if it is needed there. */
  evict(name: string): boolean {
    const mayLeave = this.#state === "partial" && isCold(this.rules, name) &&
      !this.#cache.isPinned(name);
    if (mayLeave) this.#store.cache(name, null);
    return mayLeave;
  }

  /** Adds a row that does not exist, and keeps it out of memory if it can. */
  put(name: string, bytes: Uint8Array): void {
    this.#store.setBytes(name, bytes);
    this.evict(name);
  }

  /** Deletes a row that exists, without reading it. `length` is that of its value, in bytes. */
  remove(name: string, length: number): void {
    if (this.isKnown(name)) this.#store.delete(name);
    else this.#store.deleteUnread(name, length);
  }

  /** Brings rows into memory, and calls `use` with the number of the first ones that are known: all, up to `maxBytes`. */
  async load<T>(
    names: readonly string[],
    use: (count: number) => T,
    maxBytes = Infinity,
  ): Promise<T> {
    this.#cache.pin(names);
    try {
      const count = await this.#cache.fetchUpTo(names, maxBytes);
      if (this.#object.signal.aborted) throw new MovedError();
      return use(count);
    } finally {
      this.#cache.unpin(names);
    }
  }

  /** Calls `use` with the first rows of a range, as they are at that moment. They do not stay in memory. */
  select<T>(range: ColdRange, use: (page: ColdPage) => T): Promise<T> {
    return this.#rows.byRange(range, use);
  }

  /** Does the same for each page of a range, and yields the results. A page is read only when it is asked for. */
  async *pages<T>(
    range: ColdRange,
    use: (page: ColdPage) => T,
  ): AsyncGenerator<T, void> {
    let { after = null } = range;
    do {
      yield await this.select({ ...range, after }, (page) => {
        after = page.next;
        return use(page);
      });
    } while (after !== null);
  }

  // For the owner

  /** Resolves to those of some rows that exist, each as of a moment during the call. They do not stay in memory. */
  async read(names: readonly string[]): Promise<Map<string, Uint8Array>> {
    const found = new Map<string, Uint8Array>();
    for (let at = 0; at < names.length;) {
      const some = names.slice(at, at + MAX_SELECTED);
      for (
        const [name, value] of await this.#rows.byNames(
          some,
          PAGE_BYTES,
          (rows) => rows,
        )
      ) {
        if (value) found.set(name, value);
        at++;
      }
    }
    return found;
  }

  /** Calls back with all changes as they get a version. Returns a function that ends this. */
  watch(watcher: (changes: RowChanges) => void): () => void {
    this.#watchers.add(watcher);
    return () => void this.#watchers.delete(watcher);
  }

  /** Number of calls that wait for rows. */
  get waitingCalls(): number {
    return this.#calls.length;
  }

  /** Returns true if a call can run at once: none waits, and its rows are known. */
  isReady(method: string, args: readonly unknown[]): boolean {
    if (this.#calls.length > 0) return false;
    const needs = this.#needsOf(method, args);
    return typeof needs !== "function" &&
      needs.every((name) => this.isKnown(name));
  }

  /** Runs a call after all that wait, with its rows in memory. */
  prepare<T>(
    method: string,
    args: readonly unknown[],
    run: () => T | Promise<T>,
  ): Promise<T> {
    return this.#calls.add(() => this.#needsOf(method, args), run);
  }

  /** Is called once the object of the class is created. */
  created(): void {
    this.#cache.unpin(this.#missing.splice(0));
  }

  /** Is called before the changes of the store get a version. */
  beforeWrite(version: Version): void {
    this.#follower?.beforeWrite?.();
    if (this.isPartial && !this.#isMarked) this.#mark();
    const { changes } = this.#store;
    this.#rows.written(version, changes);
    for (const watcher of this.#watchers) watcher(changes);
  }

  /** Returns all changes that may not be committed. Their rows may have left the store. */
  uncommitted(): RowChanges {
    return this.#rows.uncommitted();
  }

  /** @throws {TypeError} If the store does not know whether it has a row. */
  checkKnown(name: string): void {
    if (this.isKnown(name)) return;
    throw new TypeError(
      `Cannot use the row "${name}" of ${this.#object.title}: it was not loaded`,
    );
  }

  /** @throws {TypeError} If the store may lack rows with a prefix. */
  checkWhole(prefix: string): void {
    // Lists of the application omit reserved rows.
    const isAffected = this.isPartial &&
      this.rules.prefixes.some((cold) =>
        cold.startsWith(RESERVED) === prefix.startsWith(RESERVED) &&
        (cold.startsWith(prefix) || prefix.startsWith(cold))
      );
    if (!isAffected) return;
    throw new TypeError(
      `Cannot list the rows of ${this.#object.title}: not all are in memory`,
    );
  }

  #needsOf(method: string, args: readonly unknown[]): Needs {
    return this.isPartial && this.#follower?.needs(method, args) || NOTHING;
  }

  #mark(): void {
    this.#isMarked = true;
    if (this.rules.partialFrom !== undefined) return;
    this.#store.set(MARKER, this.#context.quorum.epoch);
  }

  async #loadAll(prefix: string): Promise<void> {
    await Array.fromAsync(
      this.pages({ prefix, limit: MAX_SELECTED }, ({ rows }) => {
        for (const [name, bytes] of rows) {
          if (isDerived(this.rules, name)) this.#store.cache(name, bytes);
          else this.#cache.add([name, bytes]);
        }
      }),
    );
  }

  #deleteDerived(): void {
    if (this.rules.partialFrom !== undefined) return;
    for (const name of this.#derivedInMemory()) this.#store.delete(name);
  }

  #derivedInMemory(): string[] {
    return this.#store.inMemory().filter((name) => isDerived(this.rules, name))
      .toArray();
  }
}
