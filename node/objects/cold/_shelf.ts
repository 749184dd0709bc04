/** A small class whose keys can be partly loaded. Contains no tests. */
import { assert } from "@std/assert";
import type { KeyedObject, ObjectClass } from "../api/keyed_object.ts";
import type { KeyStore } from "../owner/store/key_store.ts";
import type { Cluster } from "../tests/_cluster.ts";
import type { builtIn } from "../built_in/traits.ts";
import type { ColdRows } from "./cold_rows.ts";

const EMPTY = new Uint8Array(0);

/** Keeps each item in a cold row `item/NAME`, with an index row `x/NAME`. It evicts them as soon as it may. */
export interface Shelf extends KeyedObject {
  /** Builds the index, and evicts all items. */
  grow(): void;
  shrink(): Promise<void>;
  /** Sets an item, or deletes it with `null`. */
  set(name: string, value: string | null): void;
  /** Adds an item without reading anything. */
  add(name: string, value: string): void;
  get(name: string): string | null;
  /** Returns the item that another one names. */
  follow(name: string): string | null;
  /** Reads an item that it has not asked for. */
  peek(name: string): string | null;
  /** Returns the names in the index, which it reads two at a time. */
  names(isReversed?: boolean): string[];
  /** Lets the alarm copy the item `from` to the item `to`. */
  wake(at: number): void;
  state(): ShelfState;
}

/** What the owner has of a shelf. */
export interface ShelfState {
  readonly isPartial: boolean;
  readonly inMemory: string[];
  readonly whyNotLong: string | null;
  readonly size: number;
  /** Number of items that a restore has indexed. */
  readonly derived: number;
}

/** Resolves to the state of the shelf of a cluster. */
export function stateOf(cluster: Cluster): Promise<ShelfState> {
  return cluster.call("state") as Promise<ShelfState>;
}

/** The code under test. */
export interface ShelfParts {
  readonly KeyedObject: typeof KeyedObject;
  readonly builtIn: typeof builtIn;
}

/** Returns the class of shelves. `maxWhole` is in bytes. */
export function shelfOf(
  parts: ShelfParts,
  maxWhole = 10_000,
): ObjectClass<Shelf> {
  class Shelf extends parts.KeyedObject {
    // A planted fault has a class `KeyStore` of its own.
    readonly #store = this.store as KeyStore;
    readonly #cold: ColdRows;
    #names: string[] = [];

    constructor() {
      super();
      assert(this.#store.cold);
      this.#cold = this.#store.cold;
      this.#cold.follow({
        loaded: () => {},
        needs: (method, [first]) => {
          if (method === "onAlarm") return ["item/from", "item/to"];
          if (method === "names") return () => this.#readNames(first === true);
          if (method === "follow") {
            const name = `item/${first}`;
            return this.#cold.isKnown(name)
              ? [name, `item/${this.store.get(name)}`]
              : [name];
          }
          return method === "set" || method === "get" ? [`item/${first}`] : [];
        },
      });
    }

    grow(): void {
      for (const [name] of this.store.entries("item/")) {
        this.#cold.put(name.replace("item/", "x/"), EMPTY);
      }
      this.#cold.begin();
      this.#evict();
    }

    shrink(): Promise<void> {
      return this.#cold.end(() => {});
    }

    set(name: string, value: string | null): void {
      if (this.store.delete(`item/${name}`) && this.#cold.isPartial) {
        this.#cold.remove(`x/${name}`, 0);
      }
      if (value !== null) this.add(name, value);
    }

    add(name: string, value: string): void {
      this.store.set(`item/${name}`, value);
      if (this.#cold.isPartial) this.#cold.put(`x/${name}`, EMPTY);
      this.#evict();
    }

    get(name: string): string | null {
      const value = this.peek(name);
      this.#evict();
      return value;
    }

    follow(name: string): string | null {
      return this.get(this.peek(name) ?? "");
    }

    peek(name: string): string | null {
      return this.store.get(`item/${name}`) ?? null;
    }

    names(): string[] {
      return this.#names;
    }

    wake(at: number): void {
      this.setAlarm(at);
    }

    override onAlarm(): void {
      this.set("to", this.peek("from"));
    }

    state(): ShelfState {
      this.#evict();
      const { isPartial, whyNotLong } = this.#cold;
      const inMemory = [...this.#store.inMemory()].sort();
      return {
        isPartial,
        inMemory,
        whyNotLong,
        size: this.#store.size,
        derived: this.store.get("count") ?? 0,
      };
    }

    #evict(): void {
      for (const name of [...this.#store.inMemory()]) this.#cold.evict(name);
    }

    async #readNames(isReversed: boolean): Promise<string[]> {
      this.#names = [];
      const range = { prefix: "x/", limit: 2, isReversed };
      for await (const rows of this.#cold.pages(range, ({ rows }) => rows)) {
        this.#names.push(...rows.map(([name]) => name.slice(2)));
      }
      return [];
    }
  }
  return parts.builtIn(Shelf, {
    cold: {
      prefixes: ["item/", "x/"],
      derived: ["x/", "count"],
      maxWhole,
      needs: () => ["item/first"],
      derive(store, rows) {
        const { cold } = store;
        store.set("count", (store.get<number>("count") ?? 0) + rows.size);
        for (const name of rows.keys()) {
          cold?.put(name.replace("item/", "x/"), EMPTY);
        }
      },
    },
  });
}
