import { callbackFailed } from "../../behaviours/scope_internals.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { callBack, Callbacks } from "../../common/callbacks.ts";
import type { Changed, Entries } from "../store/entries.ts";
import { KeyMap } from "../store/key_map.ts";

/** The keys that a watcher is called for: one, or all with a prefix. */
export type WatchedKeys = { readonly key: string } | {
  readonly prefix: string;
};

/** Notifies all watchers of all changes in the same order, also if one of them writes. */
export class Watchers {
  readonly #scope: Pick<Scope, "clock" | "fault">;
  readonly #entries: Entries;
  readonly #callbacks = new Callbacks<Changed>();
  /** Called with the key of each change at once, while the others may have to wait. */
  #observe: ((key: string) => void) | null = null;
  /** The watchers of some keys, once there have been any. */
  #narrow: NarrowCallbacks<Changed> | null = null;
  /** Number of changes so far. */
  #made = 0;
  /** Number of changes of which the watchers know. */
  #reported = 0;
  #isNotifying = false;
  /** Changes that watchers made, and those after them. */
  #waiting: Parameters<Changed>[] = [];
  readonly #failed = (error: unknown): void =>
    callbackFailed(this.#scope, "a watcher failed", error);

  constructor(scope: Pick<Scope, "clock" | "fault">, entries: Entries) {
    this.#scope = scope;
    this.#entries = entries;
  }

  /** Calls back for each change, until disposed. */
  add(callback: Changed): Disposable {
    return this.#start(this.#callbacks.add(callback));
  }

  /** Calls back for each entry of some keys, and then for each change of them, until disposed. */
  addFor(
    keys: WatchedKeys,
    callback: Changed,
    entries: Iterable<Parameters<Changed>>,
  ): Disposable {
    const before = this.#made;
    this.#narrow ??= new NarrowCallbacks();
    const watcher = this.#start(this.#narrow.add(keys, (...change) => {
      // The entries include the changes that other watchers do not know yet.
      if (this.#reported > before) return callback(...change);
    }));
    const isFirst = !this.#isNotifying;
    this.#isNotifying = true;
    for (const entry of entries) this.#call(callback, entry);
    if (isFirst) this.#finish();
    return watcher;
  }

  /** Calls back with the key of each change during the merge, until disposed. */
  observe(callback: (key: string) => void): Disposable {
    this.#observe = callback;
    return this.#start({
      [Symbol.dispose]: () => {
        this.#observe = null;
      },
    });
  }

  #start(watcher: Disposable): Disposable {
    this.#entries.changed = (...change) => this.#changed(change);
    return {
      [Symbol.dispose]: (): void => {
        watcher[Symbol.dispose]();
        const isUnused = this.#callbacks.size === 0 && !this.#narrow?.size &&
          this.#observe === null;
        if (isUnused) this.#entries.changed = null;
      },
    };
  }

  #changed(change: Parameters<Changed>): void {
    this.#observe?.(change[0]);
    this.#made++;
    const mustWait = this.#isNotifying || this.#waiting.length > 0;
    if (mustWait) this.#waiting.push(change);
    else this.#notify([change]);
  }

  #notify(changes: readonly Parameters<Changed>[]): void {
    this.#isNotifying = true;
    for (const change of changes) {
      this.#reported++;
      this.#callbacks.each((callback) => this.#call(callback, change));
      this.#narrow?.each(
        change[0],
        (callback) => this.#call(callback, change),
      );
    }
    this.#finish();
  }

  #finish(): void {
    this.#isNotifying = false;
    if (this.#waiting.length === 0) return;
    // A watcher that always writes does not stop everything else.
    this.#scope.clock.soon(() => this.#notify(this.#waiting.splice(0)));
  }

  #call(callback: Changed, change: Parameters<Changed>): void {
    callBack(callback, change, this.#failed);
  }
}

/** Callbacks for some keys. A change costs time for those that match, not for all. */
export class NarrowCallbacks<F> {
  /** Number of callbacks. */
  size = 0;
  readonly #byKey = new KeyMap<Callbacks<F>>();
  readonly #byPrefix = new KeyMap<Callbacks<F>>();
  /** Number of different prefixes by their length. */
  readonly #lengths = new Map<number, number>();

  /** Adds a callback until disposed. */
  add(keys: WatchedKeys, callback: F): Disposable {
    const [name, byName] = "key" in keys
      ? [keys.key, this.#byKey]
      : [keys.prefix, this.#byPrefix];
    let callbacks = byName.get(name);
    if (!callbacks) {
      byName.set(name, callbacks = new Callbacks());
      if (byName === this.#byPrefix) this.#count(name.length, 1);
    }
    const { size } = callbacks;
    const added = callbacks.add(callback);
    this.size += callbacks.size - size;
    return {
      [Symbol.dispose]: (): void => {
        const { size } = callbacks;
        added[Symbol.dispose]();
        this.size += callbacks.size - size;
        if (callbacks.size > 0 || byName.get(name) !== callbacks) return;
        byName.delete(name);
        if (byName === this.#byPrefix) this.#count(name.length, -1);
      },
    };
  }

  /** Visits each callback for a key. */
  each(key: string, visit: (callback: F) => void): void {
    this.#byKey.get(key)?.each(visit);
    for (const length of this.#lengths.keys()) {
      if (length > key.length) continue;
      this.#byPrefix.get(key.slice(0, length))?.each(visit);
    }
  }

  #count(length: number, change: number): void {
    const count = (this.#lengths.get(length) ?? 0) + change;
    if (count > 0) this.#lengths.set(length, count);
    else this.#lengths.delete(length);
  }
}
