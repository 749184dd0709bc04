/**
 * The attempts whose jobs were cancelled or removed. Their handlers take time to stop, so they keep their slots and
 * keys until their workers report that. A failover restarts their timers.
 */
import type { KeyStore } from "@devts/node/objects/internal";
import type { Held } from "../messages.ts";
import { ABORTED, type AbortedRow } from "../rows.ts";
import type { GroupLimits } from "./group_limits.ts";
import type { Keys } from "./keys.ts";
import type { Assignment } from "./worker_table.ts";

/** Longest time for which an attempt keeps its slot, in ms. To cancel a job is also the way out if it hangs. */
const GRACE = 5_000;

interface Aborted extends Pick<Assignment, "worker" | "key" | "group"> {
  readonly id: string;
  /** Distinguishes its job from a later one with the same id. */
  readonly added: number;
  /** Monotonic time at which it loses its slot, in ms. */
  readonly end: number;
}

/** The aborted attempts of a queue. Those that ran within the last seconds bound their number. */
export class AbortedAttempts {
  readonly #store: KeyStore;
  readonly #keys: Keys;
  readonly #groups: GroupLimits;
  readonly #now: () => number;
  /** The oldest is first. */
  readonly #all = new Set<Aborted>();

  constructor(
    store: KeyStore,
    keys: Keys,
    groups: GroupLimits,
    now: () => number,
  ) {
    this.#store = store;
    this.#keys = keys;
    this.#groups = groups;
    this.#now = now;
  }

  get size(): number {
    return this.#all.size;
  }

  /** Keeps the slot and the key of an attempt, before its job gives them up. */
  add(id: string, added: number, { worker, key, group }: Assignment): void {
    const row: AbortedRow = [worker, key, group];
    this.#store.set(rowOf(id, added), row);
    this.#hold(id, added, row);
  }

  /** Continues with a stored attempt. `name` is that of its row, without the prefix. */
  restore(name: string): void {
    const row = this.#store.get<AbortedRow>(ABORTED + name);
    if (row) {
      this.#hold(name.slice(name.indexOf("/") + 1), parseFloat(name), row);
    }
  }

  #hold(
    id: string,
    added: number,
    [worker, key, group = ""]: AbortedRow,
  ): void {
    this.#all.add({ id, added, worker, key, group, end: this.#now() + GRACE });
    this.#groups.countRunning(group, 1);
    if (key === "") return;
    this.#keys.countRunning(key, 1);
    this.#keys.stray(key);
  }

  /** Returns the ids under which a worker holds only aborted attempts: it has missed their events. */
  unnoticed(worker: string, held: readonly Held[]): ReadonlySet<string> {
    const own = this.#all.values().filter((one) => one.worker === worker);
    const aborted = new Map(own.map(({ id, added }) => [id, added]));
    const ids = new Set(aborted.keys());
    for (const [id, , added] of held) {
      if (aborted.get(id) !== added) ids.delete(id);
    }
    return ids;
  }

  /** Frees the attempts of a worker whose handlers have stopped. */
  release(
    worker: string,
    hasStopped: (id: string, added: number) => boolean,
  ): void {
    for (const one of this.#all) {
      if (one.worker === worker && hasStopped(one.id, one.added)) {
        this.#delete(one);
      }
    }
  }

  /** Frees those whose time is over. Returns the time until the next one is, in ms, or `Infinity`. */
  expire(): number {
    for (const one of this.#all) {
      const left = one.end - this.#now();
      if (left > 0) return left;
      this.#delete(one);
    }
    return Infinity;
  }

  #delete(one: Aborted): void {
    this.#all.delete(one);
    this.#store.delete(rowOf(one.id, one.added));
    this.#groups.countRunning(one.group, -1);
    if (one.key !== "") this.#keys.countRunning(one.key, -1);
  }
}

function rowOf(id: string, added: number): string {
  return `${ABORTED}${added}/${id}`;
}
