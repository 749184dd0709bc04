import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { LiveValues } from "./live_values.ts";
import { SlotTable } from "./slot_table.ts";

/** Calls the same methods of live values and of a `Map`. */
class Pair {
  readonly expected = new Map<string, number>();
  readonly values: LiveValues;
  readonly #table = new SlotTable(0.5);
  readonly #keys: (string | undefined)[] = [];
  readonly #free: number[] = [];
  readonly #iterators: [Iterator<unknown>, Iterator<unknown>][] = [];

  constructor(maxFew: number) {
    this.values = new LiveValues(this.#table, this.#keys, maxFew);
  }

  set(key: string, value: number): void {
    const hash = this.#table.hash(key);
    let slot = this.#table.find(hash, key, this.#keys);
    if (slot < 0) {
      slot = this.#free.pop() ?? this.#keys.length;
      this.#keys[slot] = key;
      this.#table.add(hash, slot);
    }
    this.values.set(key, slot, value);
    this.expected.set(key, value);
    assertEquals(this.values.at(slot), value);
  }

  /** Deletes a key. Its slot remains, as that of a tombstone does, or is free. */
  delete(key: string, isFree: boolean): void {
    const hash = this.#table.hash(key);
    const slot = this.#table.find(hash, key, this.#keys);
    if (slot < 0) return;
    this.values.delete(key, slot);
    this.expected.delete(key);
    if (!isFree) return;
    this.#table.remove(hash, slot);
    this.#keys[slot] = undefined;
    this.#free.push(slot);
  }

  iterate(): void {
    const { values, expected } = this;
    this.#iterators.push([values.entries(), expected.entries()]);
  }

  /** Moves all iterators by some entries. */
  next(count: number): void {
    for (const [actual, expected] of this.#iterators) {
      for (let i = 0; i < count; i++) {
        assertEquals(actual.next(), expected.next());
      }
    }
  }
}

testSeeds(
  "LiveValues has the entries and the order of a Map, also while iterations run",
  1,
  async (seed) => {
    const key = fc.integer({ min: 0, max: 60 }).map(String);
    const step = fc.oneof(
      { weight: 8, arbitrary: fc.tuple(fc.constant("set"), key, fc.nat(9)) },
      { weight: 4, arbitrary: fc.tuple(fc.constant("delete"), key, fc.nat(1)) },
      {
        weight: 1,
        arbitrary: fc.tuple(fc.constant("iterate"), key, fc.nat(1)),
      },
      { weight: 3, arbitrary: fc.tuple(fc.constant("next"), key, fc.nat(9)) },
    );
    await fc.assert(
      fc.property(
        fc.array(step, { maxLength: 200, size: "max" }),
        fc.integer({ min: 0, max: 40 }),
        (steps, maxFew) => {
          const pair = new Pair(maxFew);
          for (const [call, key, number] of steps) {
            if (call === "set") pair.set(key, number);
            else if (call === "delete") pair.delete(key, number > 0);
            else if (call === "iterate") pair.iterate();
            else pair.next(number);
            assertEquals(pair.values.size, pair.expected.size);
            assertEquals(pair.values.get(key), pair.expected.get(key));
            assertEquals(pair.values.has(key), pair.expected.has(key));
          }
          pair.next(100);
          assertEquals([...pair.values.keys()], [...pair.expected.keys()]);
          assertEquals([...pair.values.values()], [...pair.expected.values()]);
        },
      ),
      { seed, numRuns: 50 },
    );
  },
);
