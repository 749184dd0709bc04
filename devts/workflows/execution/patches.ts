/**
 * The answers of `step.patched` in one execution. Only `true` is stored, as a step that has ended. So an old run still
 * allows a rollback, and old code blocks on a new run instead of taking the wrong branch. A **retired** patch is stored
 * too, but blocks no code, so that the call can be removed while runs are in flight.
 */
import type { KeyStore } from "@devts/node/objects/internal";
import { patchKeyOf, type StepRow } from "../rows.ts";

/** A step with the name of its row. */
export type KeyedRow = readonly [key: string, row: StepRow];

/** Where and when the function calls `step.patched`. */
export interface Place {
  readonly n: number;
  readonly turn: number;
  readonly now: number;
  readonly isRetired: boolean;
}

export class Patches {
  /** The first answer for each name. */
  readonly answers = new Map<string, boolean>();
  /** The turn in which the function has got each `true`, by its row. */
  readonly #turns = new Map<string, number>();
  /** The rows of the retired ones. */
  readonly #retired = new Set<string>();
  readonly #unsaved: KeyedRow[] = [];

  /** The answers for which the run needs the code to have the call. */
  get needed(): (readonly [name: string, isPatched: boolean])[] {
    return [...this.answers]
      .filter(([name]) => !this.#retired.has(patchKeyOf(name)));
  }

  /** Takes a row of the history if it is that of a retired patch. Returns false for all others. */
  takeRetired(key: string, { isRetired = false }: StepRow): boolean {
    if (isRetired) this.#retired.add(key);
    return isRetired;
  }

  /** Gives the first answer for a name. Returns the row to store, if there is none yet. Without a row, `isNew` answers. */
  decide(
    name: string,
    hasRow: boolean,
    { n, turn, now, isRetired }: Place,
    isNew: () => boolean,
  ): KeyedRow | null {
    const key = patchKeyOf(name);
    const isStored = hasRow || this.#retired.has(key);
    const isPatched = isStored || isNew();
    this.answers.set(name, isPatched);
    if (isPatched) this.#turns.set(key, turn);
    if (isStored || !isPatched) return null;
    const times = { started: now, ended: now };
    const row: StepRow = { kind: "patched", n, ...times, order: 0, isRetired };
    this.takeRetired(key, row);
    this.#unsaved.push([key, row]);
    return [key, row];
  }

  /** Returns true for the row of a patch that the function has reached after a turn. */
  isAfter(key: string, turn: number): boolean {
    return (this.#turns.get(key) ?? -Infinity) > turn;
  }

  save(store: KeyStore): void {
    if (this.#unsaved.length === 0) return;
    for (const [key, row] of this.#unsaved.splice(0)) store.set(key, row);
  }
}
