import type { Behaviour, Scope } from "../behaviours/scope.ts";
import { atCall } from "../errors.ts";
import { CounterCompaction, ownCount } from "./counter/counter_compaction.ts";
import { checkWatcher, Replicated } from "./replicated.ts";
import {
  countedOn,
  CounterSum,
  CounterValue,
  entryOf,
} from "./counter/counter_value.ts";
import { WRITE_OPTIONS } from "./validation.ts";
import type { ReplicatedState, StateOptions, WriteOptions } from "./types.ts";
import { quoted } from "../common/options.ts";

/**
 * A number that all nodes can add to. No addition is lost.
 *
 * @example
 * ```ts ignore
 * import { createNode } from "@devts/devts";
 * import { counter } from "@devts/devts/state";
 *
 * await using node = createNode({ cluster: "shop" });
 * const visits = node.use("visits", counter());
 * ```
 */
export interface ReplicatedCounter extends ReplicatedState {
  /** The sum of all additions that this node knows. */
  readonly value: number;
  /**
   * Adds `by`, or 1. Its promise is that of `ReplicatedMap.set`.
   *
   * @example
   * ```ts ignore
   * await visits.add(2);
   * console.log(visits.value); // prints 2
   * ```
   *
   * @throws {RangeError} If `by` is no safe integer, or is negative and the counter only grows.
   * Also if this node would have added or subtracted more than 2^53 − 1 in total.
   */
  add(by?: number, options?: WriteOptions): Promise<void>;
  /**
   * Calls back for each change on any node, until disposed.
   *
   * @example
   * ```ts ignore
   * visits.watch((value) => console.log(value)); // prints 1
   * await visits.add();
   * ```
   */
  watch(callback: (value: number) => void): Disposable;
}

/**
 * Returns a behaviour that is a replicated counter which only grows: a G-counter (Shapiro and
 * others, "A comprehensive study of Convergent and Commutative Replicated Data Types", 2011).
 * Each run of a node has a count of its own, and the value is their sum.
 *
 * @example Count visits
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { counter } from "@devts/devts/state";
 * import { assertEquals } from "@std/assert";
 *
 * await using node = createNode({ cluster: "demo" });
 * const visits = node.use("visits", counter());
 * await visits.add();
 * await visits.add(2);
 * assertEquals(visits.value, 3);
 * ```
 */
export function counter(
  options: StateOptions = {},
): Behaviour<ReplicatedCounter> {
  return (scope) => new GrowingCounter(scope, options);
}

/**
 * Returns a behaviour that is a replicated counter which grows and shrinks: a PN-counter.
 *
 * @example Count the free places
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { upDownCounter } from "@devts/devts/state";
 * import { assertEquals } from "@std/assert";
 *
 * await using node = createNode({ cluster: "demo" });
 * const free = node.use("free", upDownCounter());
 * await free.add(10);
 * await free.add(-1);
 * assertEquals(free.value, 9);
 * ```
 */
export function upDownCounter(
  options: StateOptions = {},
): Behaviour<ReplicatedCounter> {
  return (scope) => new UpDownCounter(scope, options);
}

/** Each run of a node writes one entry: its own count. */
class GrowingCounter extends Replicated implements ReplicatedCounter {
  /** `null`: it has to be computed again. */
  #sum: CounterSum | null = null;

  constructor(scope: Scope, options: StateOptions) {
    super(scope, options, "counter", () => "add to the count");
    const { replication } = this;
    const compaction = new CounterCompaction(replication);
    replication.tidy = () => compaction.run();
    const { entries } = replication.store;
    entries.indexed = (key) => {
      if (!this.#sum?.update(key, entries.live.get(key))) this.#sum = null;
    };
  }

  get value(): number {
    this.replication.beforeRead();
    this.#sum ??= new CounterSum(this.replication.store.entries.live);
    return this.#sum.total;
  }

  add(by = 1, options?: WriteOptions): Promise<void> {
    try {
      this.checkNames(options, WRITE_OPTIONS);
      this.check(by);
      return this.replication.onceReady(() => this.#add(by, options));
    } catch (error) {
      throw atCall(error, GrowingCounter.prototype.add);
    }
  }

  #add(by: number, options: WriteOptions | undefined): Promise<void> {
    const { entries: { live }, self: { id } } = this.replication.store;
    const count = ownCount(this.replication, id, () => new CounterValue(live));
    const next = countedOn(count, by);
    return this.replication.write(id, entryOf(next), false, options);
  }

  watch(callback: (value: number) => void): Disposable {
    checkWatcher(callback, GrowingCounter.prototype.watch);
    let reported = this.value;
    return this.replication.watch(() => {
      const { value } = this;
      // Compaction changes entries, but not their sum.
      if (value === reported) return;
      reported = value;
      return callback(value);
    });
  }

  /** @throws {RangeError} If the counter does not support the number. */
  protected check(by: number): void {
    if (Number.isSafeInteger(by) && by >= 0) return;
    throw new RangeError(
      `Cannot add ${quoted(by)}: it must be an integer of 0 or more`,
    );
  }
}

class UpDownCounter extends GrowingCounter {
  protected override check(by: number): void {
    if (Number.isSafeInteger(by)) return;
    throw new RangeError(`Cannot add ${quoted(by)}: it must be a safe integer`);
  }
}
