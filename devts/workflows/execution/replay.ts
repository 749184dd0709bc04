/**
 * Matches the steps that the function asks for with the rows of the history. A step is identified by its name, and by how
 * often the function has used that name. The code **matches** the history once it has asked for every row.
 */
import { quoted } from "@devts/node/internal";
import type { KeyStore } from "@devts/node/objects/internal";
import {
  HEAD,
  type Head,
  lastOrderOf,
  patchKeyOf,
  RETRIED,
  STEP,
  type StepRow,
  titleOf,
} from "../rows.ts";
import type { RunError } from "../types.ts";
import type { Call } from "./calls.ts";
import type { Outcome } from "./executed_run.ts";
import { type KeyedRow, Patches, type Place } from "./patches.ts";

/** Number of steps that the error of a blocked run names. */
const NAMED = 3;

export class Replay {
  readonly patches: Patches = new Patches();
  /** The highest `order` that earlier executions have stored. */
  readonly storedOrder: number;
  /** The rows that the function has not asked for yet. */
  readonly #unasked = new Map<string, StepRow>();
  /** Those that it need not ask for. */
  readonly #spare = new Map<string, StepRow>();
  /** Number of uses of each name. */
  readonly #counts = new Map<string, number>();
  /** The first step that the function has asked for, and that the history lacks. */
  #firstNew: Call | null = null;
  /** The step that a retry has reopened, until the function asks for it. */
  #reopened: Head["reopened"];
  readonly #store: KeyStore;
  /** The names of the steps that a retry repeats, and of the **early** ones: those had succeeded before this code reached them. */
  readonly #repeated = new Set<string>();
  readonly #early = new Set<string>();
  #followsEarly = false;

  constructor(store: KeyStore) {
    this.#store = store;
    for (const [key, row] of store.entries<StepRow>(STEP)) this.add(key, row);
    this.storedOrder = lastOrderOf([...this.#unasked, ...this.#spare]);
    this.#reopened = store.get<Head>(HEAD)?.reopened;
  }

  /** Number of rows that the function has not asked for yet. */
  get left(): number {
    return this.#unasked.size;
  }

  /** The spare rows that the function has not asked for. */
  get spare(): KeyedRow[] {
    return [...this.#spare];
  }

  /** Returns true if the run had got beyond this point of a turn, before a retry deleted its failed steps. */
  hasPassed(turn: number): boolean {
    return this.#reopened !== undefined && turn <= this.#reopened.order;
  }

  /** Adds a row that the function must ask for, unless it is spare, or that of a retired patch. */
  add(key: string, row: StepRow): void {
    if (this.patches.takeRetired(key, row)) return;
    (row.isSpare ? this.#spare : this.#unasked).set(key, row);
  }

  /** Counts a use of a name. Returns the name of the row of that step, and the row if the history has it. */
  next(name: string, isShielded: boolean): Pick<Call, "key" | "row"> {
    const count = (this.#counts.get(name) ?? 0) + 1;
    this.#counts.set(name, count);
    const key = `${STEP}${name}#${count}`;
    if (key === this.#reopened?.key) this.#reopened = undefined;
    const row = this.#unasked.get(key) ?? this.#spare.get(key) ?? null;
    if (!isShielded || !row?.refused || !row.isRetriable) return { key, row };
    // A cancel has refused it, and the code of this retry shields it.
    const { kind, n, started } = row;
    return { key, row: { kind, n, started, isQueued: true, shield: "undo" } };
  }

  /**
   * Notes a step, and returns true if it may have run under another count. That happens in a loop which has gone on after
   * a failure: once the repeated step succeeds, the rest of its round takes the rows of the next round.
   */
  isShifted(
    name: string,
    key: string,
    row: StepRow | null,
    turn: number,
  ): boolean {
    const followsEarly = this.#followsEarly;
    const { isSpare, kind, value, order = Infinity } = row ?? {};
    this.#followsEarly = !!isSpare && !!value && order <= turn;
    if (this.#followsEarly && kind !== "waitFor") this.#early.add(name);
    if (this.#store.has(RETRIED + key) && !this.#followsEarly) {
      this.#repeated.add(name);
      return false;
    }
    return !row && followsEarly && this.#early.has(name) &&
      !this.#early.isDisjointFrom(this.#repeated);
  }

  /** Notes that the function has asked for a step. Returns false if its row is that of another kind of step. */
  match(call: Call): boolean {
    const { key, row, request: { kind } } = call;
    if (row?.kind !== kind) this.#firstNew ??= call;
    this.#spare.delete(key);
    if (row && row.kind !== kind) {
      this.#unasked.set(key, row);
      return false;
    }
    this.#unasked.delete(key);
    return true;
  }

  /** Notes the first call of `step.patched` with a name. Returns its row if that is new. */
  matchPatch(
    name: string,
    place: Place,
    atEnd: () => boolean,
  ): KeyedRow | null {
    const key = patchKeyOf(name);
    const isStored = this.#unasked.delete(key) || this.#spare.delete(key);
    // A run whose history has later steps has passed this point with the old code.
    const isNew = (): boolean => this.left + this.#spare.size === 0 && atEnd();
    return this.patches.decide(name, isStored, place, isNew);
  }

  /** Says how the code differs from the history. `waiting` is a step that the function has asked for. */
  mismatch(outcome: Outcome | null, waiting: Call | undefined): RunError {
    const all = [...this.#unasked].sort(([, a], [, b]) => a.n - b.n);
    const names = all.slice(0, NAMED).map(([key, { kind }]) =>
      `step.${kind}(${quoted(titleOf(key))})`
    );
    const more = all.length > NAMED ? ` and ${all.length - NAMED} more` : "";
    const other = this.#firstNew ?? waiting;
    const { state, error } = outcome ?? {};
    const instead = error
      ? `throws "${error.message}"`
      : other
      ? `asks for step.${other.request.kind}(${quoted(titleOf(other.key))})`
      : state
      ? "returns"
      : "awaits something that is not a step";
    const message = `its history has ${
      names.join(", ")
    }${more}, but the code ${instead}. If a deploy has changed the steps, roll it back, or keep the old steps for old runs with step.patched(). Otherwise, read the time, random numbers and databases only inside steps`;
    return { name: "Error", message };
  }
}
