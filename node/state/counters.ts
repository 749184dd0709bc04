/**
 * Counters by key. Each run of a node has an entry of its own for each counter that it has added
 * to, as in a single {@linkcode counter}. Together they are the value.
 *
 * With a `ttl`, a counter expires as a whole: a node that adds to it also lets the entries of the
 * others live longer. All live a little longer than the counter, so that none is missing before.
 */
import type { OptionNames } from "../behaviours/option_names.ts";
import type { Behaviour, Scope } from "../behaviours/scope.ts";
import { setBounded } from "../common/bounded.ts";
import { atCall } from "../errors.ts";
import { quoted } from "../common/options.ts";
import {
  CounterCompaction,
  type CounterRows,
  ownCount,
} from "./counter/counter_compaction.ts";
import {
  countedOn,
  CounterSum,
  CounterValue,
  entryOf,
  ZERO,
} from "./counter/counter_value.ts";
import { KeyMap, toMapKey } from "./store/key_map.ts";
import { KeyOrder } from "./store/key_order.ts";
import { checkWatcher, Replicated } from "./replicated.ts";
import { expiryOf, shown, STATE_OPTIONS, WRITE_OPTIONS } from "./validation.ts";
import type { ReplicatedState, StateOptions, WriteOptions } from "./types.ts";

/** Separates the key of a counter from the name of an entry, which never contains it. */
const SEPARATOR = "\n";
/** Share of the `ttl` by which entries live longer than their counter, so that few are renewed. */
const SURPLUS = 1 / 16;
/** Maximum number of counters that are checked for entries of ended runs at a time. */
const CHECKED_AT_ONCE = 4_096;
/** Number of runs up to which a value is computed for each read. */
const FEW_RUNS = 16;
/** Maximum number of values that are kept. The one that was computed first is dropped. */
const MAX_SUMS = 4_096;

/** Options of {@linkcode counters}. */
export interface CountersOptions extends StateOptions {
  /**
   * Time after its last change at which a counter expires, in ms. Use the same on all nodes.
   *
   * @default {never}
   */
  readonly ttl?: number;
}

/** A change of one of many counters. */
export interface CounterChange {
  /** The key of the counter. */
  readonly key: string;
  /** Its new value. */
  readonly value: number;
}

/**
 * Numbers by key that all nodes can add to. No addition is lost.
 *
 * @example
 * ```ts ignore
 * import { createNode } from "@devts/devts";
 * import { counters } from "@devts/devts/state";
 *
 * await using node = createNode({ cluster: "shop" });
 * const visits = node.use("visits", counters());
 * ```
 */
export interface ReplicatedCounters extends ReplicatedState {
  /**
   * Returns the sum of all additions to a counter that this node knows; 0 without any.
   *
   * @example
   * ```ts ignore
   * console.log(visits.get("/tea")); // prints 0
   * ```
   */
  get(key: string): number;
  /**
   * Adds `by`, or 1, which may be negative. To delete a counter, subtract its value.
   *
   * @example
   * ```ts ignore
   * console.log(await visits.add("/tea", 2)); // prints 2
   * ```
   *
   * @returns Resolves to the new value on this node once the write is durable. Another node may
   * get the same value at the same time. Rejects with a {@linkcode WriteError}.
   * @throws {RangeError} If `by` is no safe integer.
   */
  add(key: string, by?: number, options?: WriteOptions): Promise<number>;
  /**
   * Iterates over the counters that are not 0 whose keys begin with a `prefix`, in the order of
   * their keys.
   *
   * @example
   * ```ts ignore
   * await visits.add("/shop/tea");
   * console.log(...visits.entries({ prefix: "/shop/" })); // prints [ '/shop/tea', 1 ]
   * ```
   */
  entries(options?: {
    readonly prefix?: string;
  }): IterableIterator<[string, number]>;
  /**
   * Calls back for each counter that is there, and then for each change on any node, until
   * disposed. It may report a value again.
   *
   * @example
   * ```ts ignore
   * visits.watch(({ key, value }) => console.log(key, value)); // prints /tea 1
   * await visits.add("/tea");
   * ```
   */
  watch(
    callback: (change: CounterChange) => void,
    options?: { readonly prefix?: string },
  ): Disposable;
}

/**
 * Returns a behaviour with a counter for each key, such as the number of each article in a cart,
 * or of the visits of a page.
 *
 * @example Count the articles in a cart
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { counters } from "@devts/devts/state";
 * import { assertEquals } from "@std/assert";
 *
 * await using node = createNode({ cluster: "demo" });
 * const carts = node.use("carts", counters({ ttl: 86_400_000 }));
 * await carts.add("ann/apples", 3);
 * await carts.add("ann/pears");
 * assertEquals(await carts.add("ann/apples", -1), 2);
 * assertEquals([...carts.entries({ prefix: "ann/" })], [
 *   ["ann/apples", 2],
 *   ["ann/pears", 1],
 * ]);
 * ```
 *
 * @throws {RangeError} If the `ttl` is out of range.
 */
export function counters(
  options: CountersOptions = {},
): Behaviour<ReplicatedCounters> {
  const { ttl } = options;
  if (ttl !== undefined) expiryOf({ ttl }, 1, 0);
  return (scope) => new KeyedCounters(scope, options);
}

const OPTIONS: OptionNames<CountersOptions> = { ...STATE_OPTIONS, ttl: true };

class KeyedCounters extends Replicated implements ReplicatedCounters {
  readonly #ttl: number | undefined;
  /** The entries of each counter, by their names. */
  readonly #rows = new KeyMap<Map<string, unknown>>();
  /** The values of counters with many runs, by `toMapKey` of their key. */
  readonly #sums = new Map<string, CounterSum>();
  /** The sorted keys, once a range has been read. */
  #order: KeyOrder | null = null;
  /** The counters that are to be checked next for entries of ended runs. */
  #unchecked: Iterator<string, undefined> = [].values();

  constructor(scope: Scope, options: CountersOptions) {
    super(
      scope,
      options,
      "counters",
      (name) => `count "${shown(keyOf(name))}"`,
      true,
      OPTIONS,
    );
    this.#ttl = options.ttl;
    const { replication } = this;
    const { entries } = replication.store;
    entries.indexed = (name) => this.#index(name, entries.live.get(name));
    const compaction = new CounterCompaction(replication);
    replication.tidy = () => compaction.runAll(this.#ended());
  }

  get(key: string): number {
    this.replication.beforeRead();
    const rows = this.#rows.get(key);
    if (!rows || this.#isOver(key)) return 0;
    const known = this.#sums.get(toMapKey(key));
    if (known) return known.total;
    const value = new CounterValue(rows);
    if (value.size <= FEW_RUNS) return value.total;
    const sum = new CounterSum(rows, value);
    setBounded(this.#sums, toMapKey(key), sum, MAX_SUMS);
    return sum.total;
  }

  add(key: string, by = 1, options?: WriteOptions): Promise<number> {
    try {
      this.checkNames(options, WRITE_OPTIONS);
      if (!Number.isSafeInteger(by)) {
        throw new RangeError(
          `Cannot add ${quoted(by)}: it must be a safe integer`,
        );
      }
      const { replication } = this;
      const added = replication.onceReady(() => this.#add(key, by, options));
      return replication.resultOf(added, () => this.get(key));
    } catch (error) {
      throw atCall(error, KeyedCounters.prototype.add);
    }
  }

  #add(
    key: string,
    by: number,
    options: WriteOptions | undefined,
  ): Promise<void> {
    const { replication } = this;
    const { id } = replication.store.self;
    const rows = this.#rowsOf(key);
    // A write that waits for the storage has begun a new count.
    const isOver = this.#isOver(key) &&
      !replication.store.log.staged.get(nameOf(key, id));
    const count = isOver
      ? ZERO
      : ownCount(rows, id, () => new CounterValue(rows.live));
    const next = countedOn(count, by, ` to "${shown(key)}"`);
    const others = [...rows.live.keys()].filter((name) => name !== id)
      .map((name) => nameOf(key, name));
    if (isOver) replication.expire(others);
    const ttl = this.#ttl ?? 0;
    const until = ttl === 0 ? 0 : replication.time + ttl;
    const end = Math.ceil(until + ttl * SURPLUS);
    const name = nameOf(key, id);
    const written = replication.writeNow(
      name,
      entryOf(next),
      false,
      options,
      end,
    );
    const due = others.filter((one) => replication.expiryOf(one) < until);
    if (!isOver) replication.extend(due, end);
    return written;
  }

  *entries(
    { prefix = "" }: { readonly prefix?: string } = {},
  ): Generator<[string, number], undefined> {
    this.#order ??= new KeyOrder(this.#rows.keys());
    for (const key of this.#order.withPrefix(prefix)) {
      const value = this.get(key);
      if (value !== 0) yield [key, value];
    }
  }

  watch(
    callback: (change: CounterChange) => void,
    { prefix = "" }: { readonly prefix?: string } = {},
  ): Disposable {
    checkWatcher(callback, KeyedCounters.prototype.watch);
    const report = (name: string): void => {
      const key = keyOf(name);
      return callback({ key, value: this.get(key) });
    };
    return this.replication.watchKeys(
      { prefix },
      report,
      () =>
        [...this.entries({ prefix })].map(([key]) =>
          [nameOf(key, ""), undefined, false, false] as const
        ),
    );
  }

  /** Returns true if a counter has expired. Its entries are still there for a while. */
  #isOver(key: string): boolean {
    const expires = this.#expiryOf(key);
    return expires > 0 &&
      this.replication.hasExpired(expires - (this.#ttl ?? 0) * SURPLUS);
  }

  /** Returns the time at which the last entry of a counter expires, or 0. */
  #expiryOf(key: string): number {
    let last = 0;
    if (this.#ttl === undefined) return last;
    for (const name of this.#rows.get(key)?.keys() ?? []) {
      last = Math.max(last, this.replication.expiryOf(nameOf(key, name)));
    }
    return last;
  }

  /** Returns the entries of a counter for {@linkcode CounterCompaction}. */
  #rowsOf(key: string): CounterRows {
    const { replication } = this;
    const live = this.#rows.get(key) ?? new Map<string, unknown>();
    return {
      live,
      latest: (name) => replication.latest(nameOf(key, name)),
      change: (name, value, isDelete) => {
        const expires = isDelete ? 0 : this.#expiryOf(key);
        replication.change(nameOf(key, name), value, isDelete, expires);
      },
    };
  }

  /** Iterates over some of the counters that have entries of ended runs. */
  *#ended(): Generator<CounterRows, undefined> {
    const { replicas } = this.replication.store;
    for (let checked = 0; checked < CHECKED_AT_ONCE; checked++) {
      const { done, value: key } = this.#unchecked.next();
      if (done) {
        this.#unchecked = this.#rows.keys();
        return;
      }
      const names = [...this.#rows.get(key)?.keys() ?? []];
      const hasEnded = names.length > 1 &&
        names.some((name) => replicas.isRetiredId(name.replace(/#\d+$/, "")));
      if (hasEnded && !this.#isOver(key)) yield this.#rowsOf(key);
    }
  }

  #index(name: string, value: unknown): void {
    const key = keyOf(name);
    const row = name.slice(key.length + SEPARATOR.length);
    const rows = this.#rows.get(key) ?? new Map<string, unknown>();
    if (value === undefined) rows.delete(row);
    else rows.set(row, value);
    const sum = this.#sums.get(toMapKey(key));
    if (sum && !sum.update(row, value)) this.#sums.delete(toMapKey(key));
    if (rows.size === 0) {
      this.#rows.delete(key);
      this.#order?.delete(key);
    } else if (!this.#rows.has(key)) {
      this.#rows.set(key, rows);
      this.#order?.add(key);
    }
  }
}

/** Returns the name of an entry of a counter. */
function nameOf(key: string, row: string): string {
  return key + SEPARATOR + row;
}

function keyOf(name: string): string {
  return name.slice(0, Math.max(0, name.lastIndexOf(SEPARATOR)));
}
