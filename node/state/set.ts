import type { Behaviour, Scope } from "../behaviours/scope.ts";
import { atCall } from "../errors.ts";
import { shown, WRITE_OPTIONS } from "./validation.ts";
import { Dots, elementOf } from "./dots.ts";
import { Replicated } from "./replicated.ts";
import type { ReplicatedState, StateOptions, WriteOptions } from "./types.ts";

const ADDED = true;

/** A change of a replicated set. */
export interface SetChange {
  /** The added or removed element. */
  readonly element: string;
  /** `true` if it was added, `false` if it was removed. */
  readonly isIn: boolean;
}

/**
 * A set of strings that all nodes can change. **An addition wins over a concurrent removal.**
 * Elements are strings of at most 900 bytes.
 *
 * @example
 * ```ts ignore
 * import { createNode } from "@devts/devts";
 * import { set } from "@devts/devts/state";
 *
 * await using node = createNode({ cluster: "shop" });
 * const tags = node.use("tags", set());
 * ```
 */
export interface ReplicatedSet extends ReplicatedState {
  /** Number of elements. */
  readonly size: number;
  /**
   * Returns true if an element is in the set on this node.
   *
   * @example
   * ```ts ignore
   * console.log(tags.has("red")); // prints false
   * ```
   */
  has(element: string): boolean;
  /**
   * Adds an element. Its promise and errors are those of `ReplicatedMap.set`.
   *
   * @example
   * ```ts ignore
   * await tags.add("red");
   * ```
   */
  add(element: string, options?: WriteOptions): Promise<void>;
  /**
   * Removes an element. Additions that this node has not received yet stay.
   *
   * @example
   * ```ts ignore
   * await tags.delete("red");
   * ```
   */
  delete(element: string, options?: WriteOptions): Promise<void>;
  /**
   * Iterates over the elements, in no particular order.
   *
   * @example
   * ```ts ignore
   * await tags.add("red");
   * console.log([...tags.values()]); // prints [ 'red' ]
   * ```
   */
  values(): IterableIterator<string>;
  /**
   * Calls back when any node adds or removes an element, until disposed.
   *
   * @example
   * ```ts ignore
   * tags.watch(({ element, isIn }) => console.log(element, isIn)); // prints red true
   * await tags.add("red");
   * ```
   */
  watch(callback: (change: SetChange) => void): Disposable;
}

/**
 * Returns a behaviour that is a replicated set. An addition wins over a concurrent removal.
 *
 * @example Share tags
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { set } from "@devts/devts/state";
 * import { assertEquals } from "@std/assert";
 *
 * await using node = createNode({ cluster: "demo" });
 * const tags = node.use("tags", set());
 * await tags.add("new");
 * await tags.add("red");
 * await tags.delete("new");
 * assertEquals([...tags.values()], ["red"]);
 * ```
 */
export function set(options: StateOptions = {}): Behaviour<ReplicatedSet> {
  return (scope) => new ObservedRemoveSet(scope, options);
}

class ObservedRemoveSet extends Replicated implements ReplicatedSet {
  readonly #dots: Dots;

  constructor(scope: Scope, options: StateOptions) {
    super(
      scope,
      options,
      "set",
      (dot, isDelete) =>
        `${isDelete ? "delete" : "add"} "${shown(elementOf(dot))}"`,
    );
    this.#dots = new Dots(this.replication);
  }

  get size(): number {
    this.replication.beforeRead();
    return this.#dots.elements.size;
  }

  has(element: string): boolean {
    this.replication.beforeRead();
    return this.#dots.elements.has(element);
  }

  add(element: string, options?: WriteOptions): Promise<void> {
    try {
      this.checkNames(options, WRITE_OPTIONS);
      checkElement(element, "add");
      return this.#dots.replace(element, ADDED, options);
    } catch (error) {
      throw atCall(error, ObservedRemoveSet.prototype.add);
    }
  }

  delete(element: string, options?: WriteOptions): Promise<void> {
    try {
      this.checkNames(options, WRITE_OPTIONS);
      checkElement(element, "delete");
      return this.#dots.remove(element, options);
    } catch (error) {
      throw atCall(error, ObservedRemoveSet.prototype.delete);
    }
  }

  values(): IterableIterator<string> {
    this.replication.beforeRead();
    return this.#dots.elements.keys();
  }

  watch(callback: (change: SetChange) => void): Disposable {
    const reported = new Set(this.values());
    return this.replication.watch((key) => {
      const element = elementOf(key);
      const isIn = this.has(element);
      if (reported.has(element) === isIn) return;
      if (isIn) reported.add(element);
      else reported.delete(element);
      return callback({ element, isIn });
    });
  }
}

/** @throws {TypeError} If an element is no string. It would otherwise be converted to one. */
function checkElement(element: unknown, call: string): void {
  if (typeof element === "string") return;
  throw new TypeError(
    `Cannot ${call} "${
      shown(element)
    }": an element must be a string, not ${typeof element}`,
  );
}
