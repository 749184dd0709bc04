/**
 * A queue is one key, so one damaged job would keep all from being loaded. If there is no other replica, its class may
 * replace such a row. That happens only during a whole load, when no owner has the key in memory, and its derived rows are
 * built anew. So a damaged row of a partly loaded key first ends the epoch, and then makes the next load a whole one.
 */
import { DAMAGED_KEYS, isDamage } from "../../storage/damage.ts";
import type { StoredRow } from "../../storage/types.ts";
import type { Traits } from "../built_in/traits.ts";
import { isDerived, MARKER } from "./rules.ts";
import { DATA, type Head, type Row, type Selection } from "../wire/replica.ts";

/** What {@linkcode DamagedRows} needs. */
export interface DamagedRowsContext {
  readonly traits: Traits;
  /** Returns true if this disk has the only replica of a partition, and its host is the owner. */
  isSole(partition: number): boolean;
  /** Ends the owner's epoch, which evicts all objects. */
  endEpoch(partition: number): void;
}

/** Decides on the damaged rows of a disk. `prefix` begins all rows of a key. */
export class DamagedRows {
  readonly #context: DamagedRowsContext;
  /** The keys that wait for a whole load. Each is a queue, so there are few. */
  readonly #toLoad = new Set<string>();

  constructor(context: DamagedRowsContext) {
    this.#context = context;
  }

  /** Returns the rows to store after an error of a whole load, so that the next attempt gets further. */
  replace(partition: number, prefix: string, error: unknown): StoredRow[] {
    const row = this.#replacement(partition, prefix, error);
    return row ? [row, { key: prefix + DATA + MARKER, value: null }] : [];
  }

  /** Handles an error of a partial read. */
  reload(partition: number, prefix: string, head: Head, error: unknown): void {
    const fits = head.size <= (this.#context.traits.cold?.maxWhole ?? 0);
    if (!fits || !this.#replacement(partition, prefix, error)) return;
    this.#toLoad.add(prefix);
    this.#context.endEpoch(partition);
  }

  /** Returns the row that answers a selection if a key must seem to have no marker, which makes its load a whole one. */
  hiddenMarker(prefix: string, selection: Selection): Row | null {
    const name = DATA + MARKER;
    const isAsked = "names" in selection && selection.names[0] === name;
    return isAsked && this.#toLoad.has(prefix) ? [name, null] : null;
  }

  /** Notes that a whole load has begun. */
  loads(prefix: string): void {
    this.#toLoad.delete(prefix);
  }

  #replacement(
    partition: number,
    prefix: string,
    error: unknown,
  ): StoredRow | null {
    const { traits: { replaceDamaged, cold }, isSole } = this.#context;
    const key = isDamage(error) ? DAMAGED_KEYS.get(error) : undefined;
    if (!key?.startsWith(prefix + DATA) || !isSole(partition)) return null;
    const name = key.slice(prefix.length + DATA.length);
    const value = cold && isDerived(cold, name) ? null : replaceDamaged?.(name);
    return value === undefined ? null : { key, value };
  }
}
