/** Sends the statements about the partitions of one feature, and reads their fences from each answer. */
import type { Answer, Refusal, Term } from "@devts/node/objects/internal";
import { call, type Database } from "./database.ts";
import { array, boolean, integer, type Shape, tuple } from "./results.ts";
import type { Holder, Shortcut } from "./shortcuts.ts";

/** Maximum number of questions in a statement. */
const MAX_ITEMS = 256;

/** The statements that leave a receipt. So a database that cannot commit renews no lease. */
const COMMITS: readonly string[] = [
  "write",
  "insert_keys",
  "seal",
  "confirm",
  "held",
];

/** The statements that lock fences. */
const LOCKING: readonly string[] = ["write", "seal", "forget", "find_results"];

const FENCES = array(tuple(integer, integer, boolean));
const HELD = tuple(array(integer), array(integer));

/** The epoch of each partition whose fence names a holder. */
type Held = ReadonlyMap<number, number>;

/** A statement about some partitions. */
export interface Statement<T> {
  readonly op: string;
  /** What it asks about each partition. */
  readonly items: readonly Item[];
  /** Returns the further arguments of an attempt. */
  more?(attempt: number): object;
  /** Returns a cheaper form of the first attempt, if it has one. */
  shortcut?(holder: Holder): Shortcut | null;
  /** The shape of each result. */
  readonly shape: Shape<T>;
  readonly size?: number;
  /** `true` if it may be long, so that other features should not wait for it. */
  readonly isLarge?: boolean;
}

/** A question of an owner. */
export interface Item {
  readonly part: number;
  readonly epoch: number;
}

/** The results of a statement. */
export interface Outcome<T> {
  readonly results: readonly T[];
  /** Returns why an owner got no answer: `null` if the feature has ended, and `undefined` if it got one. */
  refusalOf(item: Item): Refusal | null | undefined;
}

/** Returns how a statement names an owner. */
export function itemOf({ partition, epoch }: Term): Item {
  return { part: partition, epoch };
}

/** The partitions of one feature in the database. */
export class Partitions {
  /** Number of statements that have failed. */
  errors = 0;
  /** Resolves to the partitions of this holder at some moment after the call. There are none if the feature has ended. */
  readonly held: () => Promise<Held> = this.#shared("held");
  /** Does the same for those without keys. */
  readonly empty: () => Promise<Held> = this.#shared("held_empty");
  readonly #database: Database;
  readonly #names: Holder;
  readonly #signal: AbortSignal;

  constructor(
    database: Database,
    feature: string,
    holder: string,
    signal: AbortSignal,
  ) {
    this.#database = database;
    this.#names = { feature, holder };
    this.#signal = signal;
  }

  /** Repeats a statement until it is answered. */
  async send<T>(
    { op, items, more, shortcut, shape, size = 0, isLarge }: Statement<T>,
  ): Promise<Outcome<T>> {
    const { feature } = this.#names;
    const answer = await this.#database.retry(
      {
        op,
        args: (attempt) => ({ ...this.#names, items, ...more?.(attempt) }),
        shortcut: shortcut && (() => shortcut(this.#names)),
        shape: tuple(FENCES, array(shape)),
        size,
        lane: this.#laneOf(op),
        order: isLarge ? undefined : LOCKING.includes(op) ? feature : "",
      },
      this.#signal,
      () => this.errors++,
    );
    if (answer === "ended") return { results: [], refusalOf: () => null };
    // The owners drop what they have in memory, and the next ones begin with what is committed.
    if (answer === "refused") {
      return { results: [], refusalOf: ({ epoch }) => ({ above: epoch }) };
    }
    const [list, results] = answer;
    const fences = new Map(list.map(([part, ...fence]) => [part, fence]));
    return {
      results,
      refusalOf({ part, epoch }) {
        const [stored = 0, isOwn] = fences.get(part) ?? [];
        // A database that has lost commits has an earlier epoch, or has given this one to another holder.
        if (stored < epoch) return "unsealed";
        return stored === epoch && isOwn ? undefined : { above: stored };
      },
    };
  }

  /** Returns a function whose calls share the next statement about all fences, of which one runs at a time. */
  #shared(op: string): () => Promise<Held> {
    let last: Promise<unknown> = Promise.resolve();
    let next: Promise<Held> | null = null;
    return () =>
      next ??= last.then(() => {
        next = null;
        return last = this.#readHeld(op);
      });
  }

  async #readHeld(op: string): Promise<Held> {
    const answer = await this.#database.retry(
      {
        ...call(op, this.#names, HELD),
        lane: this.#laneOf(op),
        order: "",
      },
      this.#signal,
      () => this.errors++,
    );
    if (typeof answer === "string") return new Map();
    const [parts, epochs] = answer;
    return new Map(parts.map((part, i) => [part, epochs[i] ?? 0]));
  }

  #laneOf(op: string): string | undefined {
    return COMMITS.includes(op) ? `${op} ${this.#names.feature}` : undefined;
  }

  /** Returns a function whose questions share statements, of which one runs at a time. */
  batched<T>(
    op: string,
    shape: Shape<T>,
  ): (term: Term, more?: object) => Promise<Answer<T | undefined>> {
    const waiting: [Item, (answer: Answer<T | undefined>) => void][] = [];
    let isBusy = false;
    const sendAll = async (): Promise<void> => {
      while (waiting.length > 0) {
        const some = waiting.splice(0, MAX_ITEMS);
        const items = some.map(([item], i) => ({ ...item, i }));
        const { results, refusalOf } = await this.send({ op, items, shape });
        for (const [i, [item, answer]] of some.entries()) {
          const refusal = refusalOf(item);
          answer(refusal === undefined ? { ok: results[i] } : refusal);
        }
      }
      isBusy = false;
    };
    return (term, more) =>
      new Promise((answer) => {
        waiting.push([{ ...more, ...itemOf(term) }, answer]);
        if (!isBusy) queueMicrotask(sendAll);
        isBusy = true;
      });
  }
}
