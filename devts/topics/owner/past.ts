/**
 * A rebuild handles messages again for the sake of their SQL. What their handlers have published must not repeat, so
 * the consumer remembers how far it had come. That is its **past**, which it forgets once it has caught up with it.
 */
import type { Earlier, Task } from "../messages.ts";
import { type HeadStore, PAST } from "./rows.ts";

/** Maximum number of rounds in a past. Above it, the one that had come least far is dropped. */
const MAX_ROUNDS = 32;

/** The messages that a consumer had handled in a round which a rebuild has ended. */
export interface PastRound {
  readonly round: number;
  /** It had handled those before this position, except those in `open`, and those of a parked key from a position on. */
  readonly next: number;
  readonly open: readonly number[];
  readonly parked: readonly (readonly [key: string, from: number])[];
}

interface Loaded extends Pick<PastRound, "round" | "next"> {
  readonly open: ReadonlySet<number>;
  readonly parked: ReadonlyMap<string, number>;
}

/** The past of one consumer. */
export class Past {
  readonly #store: HeadStore;
  readonly #row: string;
  #rounds: readonly Loaded[] = [];

  constructor(store: HeadStore, consumer: string) {
    this.#store = store;
    this.#row = PAST + consumer;
    this.#load();
  }

  /** Position from which on all messages are new; 0 without a past. */
  get end(): number {
    return this.#rounds[0]?.next ?? 0;
  }

  add(round: PastRound): void {
    if (round.next === 0) return;
    const all = [...this.#stored, round].sort((a, b) => b.next - a.next);
    this.#store.set(this.#row, all.slice(0, MAX_ROUNDS));
    this.#load();
  }

  /** Forgets the messages that a seek repeats. An earlier one may still run again, as a dead letter. */
  keepBefore(position: number): void {
    if (position === 0 || this.end === 0) return this.delete();
    this.#store.set(
      this.#row,
      this.#stored.map((one) => ({
        ...one,
        next: Math.min(one.next, position),
      })),
    );
    this.#load();
  }

  delete(): void {
    this.#store.delete(this.#row);
    this.#rounds = [];
  }

  /** Returns what earlier rounds have published for a message; nothing if none has seen it. */
  verdictOf(
    { position, record }: Pick<Task, "position" | "record">,
  ): Earlier | undefined {
    const seen = this.#rounds.filter(({ next }) => position < next);
    if (seen.length === 0) return undefined;
    const wasOpen = seen.every(({ open, parked }) =>
      open.has(position) || position >= (parked.get(record.key) ?? Infinity)
    );
    return wasOpen ? seen.map(({ round }) => round) : "published";
  }

  get #stored(): readonly PastRound[] {
    return this.#store.get<readonly PastRound[]>(this.#row) ?? [];
  }

  #load(): void {
    this.#rounds = this.#stored.map(({ open, parked, ...rest }) => ({
      ...rest,
      open: new Set(open),
      parked: new Map(parked),
    }));
  }
}
