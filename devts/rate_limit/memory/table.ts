/** The counts in the memory of one server: those that it owns, backs up, or has held before. */
import type { Scope } from "@devts/node";
import { skippedTime } from "@devts/node/internal";
import type { Evictions, Operation, Taken } from "../counts.ts";
import { Tallies } from "../tallies.ts";
import { Tally, type Writer } from "../tally.ts";
import type { RateLimitRule } from "../types.ts";
import { type Entry, entryOf, slicesOf } from "./messages.ts";

/** The id of a slice is a sequence number times this, plus the random number of its writer. */
const WRITERS = 2 ** 24;
/** Number of slices after which the sequence repeats. */
const SEQUENCE = 2 ** 29;

function writerOf(number: number): Writer {
  let next = 0;
  return {
    newId: () => next++ % SEQUENCE * WRITERS + number,
    owns: (id) => id % WRITERS === number,
  };
}

/** A bounded table of counts. */
export class CountTable {
  readonly #scope: Pick<Scope, "clock">;
  readonly #rule: RateLimitRule;
  readonly #tallies: Tallies;
  readonly #writer: Writer;

  constructor(
    scope: Pick<Scope, "clock" | "random">,
    rule: RateLimitRule,
    evictions: Evictions,
  ) {
    this.#scope = scope;
    this.#rule = rule;
    this.#writer = writerOf(Math.floor(scope.random() * WRITERS));
    this.#tallies = new Tallies(rule, evictions);
  }

  /** Number of keys. */
  get size(): number {
    return this.#tallies.entries.size;
  }

  /** Returns all keys. */
  keys(): string[] {
    return [...this.#tallies.entries.keys()];
  }

  /** Runs an operation. Returns the result of `take`, and otherwise `null`. */
  apply(key: string, operation: Operation): Taken | null {
    const now = this.#now();
    const tally = this.#tallies.entries.get(key) ?? new Tally();
    tally.expire(now);
    let result: Taken | null = null;
    if (operation.kind === "reset") tally.reset();
    else if (operation.kind === "giveBack") tally.giveBack(operation.count);
    else {
      const { hit, count } = operation;
      if (count > 0 && !this.#tallies.makeRoom(key, now)) {
        return this.#tallies.refuse(hit);
      }
      result = hit
        ? tally.hit(hit, count, now, this.#writer)
        : tally.take(this.#rule, count, now, this.#writer);
    }
    if (tally.slices.length > 0) this.#tallies.set(key, tally);
    return result;
  }

  /** Returns the count of a key for another server, or `null` if there is none. */
  entry(key: string): Entry | null {
    const tally = this.#tallies.entries.get(key);
    return tally ? entryOf(key, tally.slices, this.#now()) : null;
  }

  /** Merges the count of another server. */
  merge(entry: Entry): void {
    const [key] = entry;
    if (!this.#tallies.makeRoom(key, this.#now())) return;
    const tally = this.#tallies.entries.get(key) ?? new Tally();
    tally.merge(slicesOf(entry, this.#now()));
    this.#tallies.set(key, tally);
  }

  /** Deletes the counts that have expired. */
  sweep(): void {
    const now = this.#now();
    for (const [key, tally] of this.#tallies.entries) {
      tally.expire(now);
      if (tally.slices.length === 0) this.#tallies.delete(key);
    }
  }

  #now(): number {
    return Math.floor(this.#scope.clock.now() + skippedTime());
  }
}
