/** Keeps the work that the next owner of a run would not find in its history: the attempts that run here, and uncommitted ends. */
import type { RepeatReason } from "@devts/node/internal";
import type { StepRow, StoredValue } from "../rows.ts";
import type { Attempt } from "../execution/attempt.ts";
import type { Call } from "../execution/calls.ts";
import type { KeyedRow } from "../execution/patches.ts";

/** The end of an attempt, or of a step without one. */
export interface End {
  readonly key: string;
  readonly row: StepRow;
  /** `null` if any owner could end the step by itself, such as a sleep. */
  readonly attempt: Attempt | null;
  readonly abandoned?: RepeatReason;
  /** The first new step that the function has asked for in the turn of this end. */
  next?: Call;
  /** The patches that it has taken in that turn. */
  patches?: KeyedRow[];
  /** What the function has returned in that turn, if that ends the run. */
  result?: StoredValue | undefined;
}

export class OwnSteps {
  /** Is called after each end. */
  onEnd: () => void = () => {};
  readonly #committed: () => Promise<boolean>;
  readonly #running = new Map<Attempt, readonly [key: string, row: StepRow]>();
  /** The ends in their order, by their `order` if they have one. */
  readonly #ends = new Map<unknown, End>();
  #unsaved: End[] = [];

  /** `committed` resolves to true once the rows so far are committed. */
  constructor(committed: () => Promise<boolean>) {
    this.#committed = committed;
  }

  get running(): Attempt[] {
    return [...this.#running.keys()];
  }

  get ends(): End[] {
    return [...this.#ends.values()];
  }

  /** `true` if there is an attempt to report. */
  get hasAttempts(): boolean {
    return this.#running.size > 0 ||
      this.#ends.values().some(({ attempt }) => attempt !== null);
  }

  begin(attempt: Attempt, key: string, row: StepRow): void {
    this.#running.set(attempt, [key, row]);
  }

  /** Notes an end, unless its attempt was abandoned before. */
  end(end: End): void {
    if (end.attempt && !this.#running.delete(end.attempt)) return;
    this.#ends.set(idOf(end), end);
    this.#unsaved.push(end);
    this.onEnd();
  }

  /** Notes the first new step after the end with an `order`. */
  follow(order: number, call: Call): void {
    const end = this.#ends.get(order);
    if (end) end.next = call;
  }

  /** Notes a patch that the function has taken after the end with an `order`. */
  patch(order: number, row: KeyedRow): void {
    const end = this.#ends.get(order);
    if (end) (end.patches ??= []).push(row);
  }

  /** Notes the result of the run after the end with an `order`, or with `undefined`, that the run goes on. */
  conclude(order: number, result: StoredValue | undefined): void {
    const end = this.#ends.get(order);
    if (end) end.result = result;
  }

  /** Notes that the rows of all ends are in the store, and forgets them once they are committed. */
  async saved(): Promise<void> {
    if (this.#unsaved.length === 0) return;
    const ends = this.#unsaved.splice(0);
    if (await this.#committed()) this.delete(ends);
  }

  delete(ends: readonly End[]): void {
    for (const end of ends) {
      if (this.#ends.get(idOf(end)) === end) this.#ends.delete(idOf(end));
    }
  }

  /** Aborts the running attempts. They end without an outcome, whatever they return. */
  abandon(error: Error, abandoned: RepeatReason): void {
    for (const [attempt, [key, row]] of this.#running) {
      this.end({ key, row: { ...row, epoch: undefined }, attempt, abandoned });
      attempt.abandon(error);
    }
  }

  /** Forgets an attempt that nobody waits for. */
  forget(attempt: Attempt): void {
    this.#running.delete(attempt);
  }

  /** Forgets the ends of a run that was removed. */
  clear(): void {
    this.#ends.clear();
  }
}

function idOf({ row, attempt }: End): unknown {
  return row.order ?? attempt;
}
