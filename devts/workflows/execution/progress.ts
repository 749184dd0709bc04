/** Stores what the function of a run and its steps report with `step.progress`. */
import type { KeyStore } from "@devts/node/objects/internal";
import { PROGRESS, type ProgressRow } from "../rows.ts";
import { storeValue } from "../values.ts";
import type { WorkflowContext } from "../run/context.ts";

/** Maximum length of a report, in bytes. It shares a reply with the result. */
const MAX_BYTES = 16_384;
/** Time for which the reports of a running step wait to share a commit, in ms. */
const DELAY = 250;

export class Progress {
  readonly #context: WorkflowContext;
  readonly #store: KeyStore;
  /** The last turn whose reports an earlier execution has stored. */
  readonly #replayed: number;
  #unsaved: ProgressRow | null = null;
  #cancelTimer: (() => void) | null = null;

  /** `lastOrder` is the highest of the history. A retry can lower it. */
  constructor(context: WorkflowContext, store: KeyStore, lastOrder: number) {
    const { turn = -1 } = store.get<ProgressRow>(PROGRESS) ?? {};
    this.#context = context;
    this.#store = store;
    this.#replayed = Math.min(turn, lastOrder);
  }

  /** Takes a report of the function, which the next commit stores. A replay does not take the progress back. */
  fromTurn(value: unknown, turn: number): void {
    if (turn > this.#replayed) this.#take(value, turn);
  }

  /** Takes a report of a step, and calls `onDue` unless a commit stores it soon. `turn` is the last one so far. */
  fromStep(value: unknown, turn: number, onDue: () => void): void {
    this.#take(value, turn);
    this.#cancelTimer ??= this.#context.scope.clock.after(DELAY, onDue);
  }

  save(): void {
    if (this.#unsaved) this.#store.set(PROGRESS, this.#unsaved);
    this.discard();
  }

  /** Forgets the report that is not stored. */
  discard(): void {
    this.#cancelTimer?.();
    this.#unsaved = this.#cancelTimer = null;
  }

  #take(data: unknown, turn: number): void {
    const what = "The progress of the run";
    const value = storeValue(this.#context.payloads, data, what);
    const length = value.bytes.length + (value.notes?.length ?? 0);
    if (length > MAX_BYTES) {
      throw new RangeError(
        `${what} takes ${length} bytes, and the limit is ${MAX_BYTES}: report less`,
      );
    }
    this.#unsaved = { turn, value };
  }
}
