/** The messages that consumers have given up. They are copies, so that retention can continue. */
import type { DeadTask } from "../messages.ts";
import type { PastRound } from "./past.ts";
import {
  DEAD,
  type HeadStore,
  numberOf,
  padded,
  prefixOf,
  ROUNDS,
} from "./rows.ts";

/** Limits of the dead letters of a consumer, and the size of those of all consumers, in bytes. A failover loads them. */
const MAX = { count: 10_000, bytes: 8 * 2 ** 20 };
const MAX_TOTAL = 16 * 2 ** 20;

/** The messages before a position, except those of an earlier range, have last run in this round. */
type Range = readonly [end: number, round: number];

/** The dead letters of one consumer. */
export class DeadLetters {
  count = 0;
  #bytes = 0;
  readonly #store: HeadStore;
  readonly #prefix: string;
  readonly #total: { bytes: number };
  readonly #roundsRow: string;

  /** All consumers of a topic share `total`. */
  constructor(store: HeadStore, consumer: string, total: { bytes: number }) {
    this.#store = store;
    this.#prefix = prefixOf(DEAD, consumer);
    this.#total = total;
    this.#roundsRow = ROUNDS + consumer;
    for (const row of store.names(this.#prefix, {})) this.#count(row, 1);
  }

  get hasRoom(): boolean {
    return this.count < MAX.count && this.#bytes < MAX.bytes &&
      this.#total.bytes < MAX_TOTAL;
  }

  /** Position of the first one, or `Infinity`. */
  get first(): number {
    const [row] = this.#store.names(this.#prefix, { first: 1 });
    return row === undefined ? Infinity : numberOf(row);
  }

  has(position: number): boolean {
    return this.#sizeOf(this.#prefix + padded(position)) > 0;
  }

  get(position: number): DeadTask | undefined {
    return this.#store.get<DeadTask>(this.#prefix + padded(position));
  }

  /** Returns the positions of all, or of the one with a position. */
  positions(only: number | null = null): number[] {
    const prefix = this.#prefix + (only === null ? "" : padded(only));
    return this.#store.names(prefix, {}).map(numberOf);
  }

  /** Returns those from a position on that fit into `room` bytes, and at least one. */
  page(from: number, room: number): DeadTask[] {
    const after = from > 0 ? this.#prefix + padded(from - 1) : undefined;
    const rows = this.#store.names(this.#prefix, { after, first: 1_000 });
    return rows
      .filter((row, i) => (room -= this.#sizeOf(row)) >= 0 || i === 0)
      .flatMap((row) => this.#store.get<DeadTask>(row) ?? []);
  }

  set({ position, time, attempts, record, error }: DeadTask): void {
    const row = this.#prefix + padded(position);
    this.delete(position);
    this.#store.set(row, { position, time, attempts, record, error });
    this.#count(row, 1);
  }

  delete(position: number): void {
    if (this.count === 0) return;
    const row = this.#prefix + padded(position);
    this.#count(row, -1);
    this.#store.delete(row);
  }

  /** Deletes all, with their rounds. */
  clear(): void {
    for (const position of this.positions()) this.delete(position);
    this.#store.delete(this.#roundsRow);
  }

  /** Returns the round in which a message has run, if a seek has ended that, and has not repeated the message. */
  roundOf(position: number): number | undefined {
    return this.#ranges.find(([end]) => position < end)?.[1];
  }

  /** Returns what a rebuild must remember of those rounds. The messages at `unfinished` may have receipts there. */
  pastRounds(unfinished: readonly number[]): PastRound[] {
    return this.#ranges.flatMap(([next, round]) => {
      const open = unfinished.filter((position) => position < next);
      return open.length > 0 ? [{ round, next, open, parked: [] }] : [];
    });
  }

  /** Notes that a seek to a position ends a round. The messages at `skipped` may still become dead letters. */
  endRound(round: number, position: number, skipped: readonly number[]): void {
    const earlier = [...this.positions(), ...skipped];
    const needed = new Set(earlier.map((one) => this.roundOf(one)));
    const kept = this.#ranges.filter(([, one]) => needed.has(one))
      .map(([end, one]) => [Math.min(end, position), one]);
    if (position === 0) this.#store.delete(this.#roundsRow);
    else this.#store.set(this.#roundsRow, [...kept, [position, round]]);
  }

  get #ranges(): readonly Range[] {
    return this.#store.get<readonly Range[]>(this.#roundsRow) ?? [];
  }

  #sizeOf(row: string): number {
    return this.#store.bytesOf(row)?.length ?? 0;
  }

  #count(row: string, sign: number): void {
    const size = sign * this.#sizeOf(row);
    this.count += Math.sign(size);
    this.#bytes += size;
    this.#total.bytes += size;
  }
}
