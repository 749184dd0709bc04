/** Moves rows from an outbox to the object that they wait for, each exactly once. `README.md` has the protocol. */
import type { Scope } from "@devts/node";
import {
  type Outbox,
  type OutboxReader,
  type OutboxRow,
  reasonOf,
  type RefusedRow,
} from "@devts/node/internal";
import { pause } from "@devts/routing/clock";
import { backoff } from "@devts/routing/internal";
import type { Batch, Receipt } from "./receipt.ts";

/** Maximum number of rows in a batch. */
const MAX_ROWS = 500;
/** Shortest and longest pause of a node whose batches others keep moving first, in ms. */
const MIN_YIELD = 50;
const MAX_YIELD = 1_000;

/** The feature that takes the rows of an outbox, such as a queue. */
export interface Receiver<T> {
  /** Returns what a row stands for. Throws or rejects if the feature cannot take it. */
  read(row: OutboxRow): T | Promise<T>;
  /** Returns the number of leading items that fit into a call: at least one. */
  countFitting(items: readonly T[]): number;
  /** Calls the method of the object that runs `receive`. */
  receive(before: number | null, batch: Batch<T>): Promise<Receipt>;
}

/** The parts of the feature's scope that a {@linkcode Mover} uses. */
export interface MoverScope
  extends Pick<Scope, "logger" | "name" | "random" | "signal"> {
  readonly clock: Pick<Scope["clock"], "after" | "now">;
}

type MoverOutbox = Pick<Outbox, "look" | "take" | "read" | "find">;

/** Moves the rows of one feature. Several nodes may do so at once. */
export class Mover<T> {
  /** Number of rows that this node has seen move. */
  moved = 0;
  readonly #scope: MoverScope;
  readonly #outbox: MoverOutbox;
  readonly #receiver: Receiver<T>;
  /** Number of rows to read next. It follows what the receiver takes, so that few are read twice. */
  #limit = MAX_ROWS;

  constructor(
    scope: MoverScope,
    outbox: MoverOutbox,
    receiver: Receiver<T>,
  ) {
    this.#scope = scope;
    this.#outbox = outbox;
    this.#receiver = receiver;
  }

  /**
   * Moves the rows up to one that is committed, while `isWanted` returns true. Resolves to the number of the
   * first one that still waits, or to `null`. Calls `onBatch` whenever the object has answered a batch, and has room.
   */
  async move(
    through: number,
    isWanted: () => boolean,
    onBatch?: () => void,
  ): Promise<number | null> {
    const { name, clock, random, signal } = this.#scope;
    const receiver = this.#receiver;
    const askedAt = clock.now();
    let { taken } = await receiver.receive(null, []);
    let refused: RefusedRow[] = [];
    let blockedAt: number | null = null;
    let losses = 0;
    for (let after = 0;;) {
      if (!isWanted()) blockedAt ??= after + 1;
      const limit = blockedAt === null ? this.#limit : 0;
      const step = { taken, askedAt, refused, after, through, limit };
      const rows = await this.#outbox.take(name, step);
      if (rows.length === 0) return blockedAt;
      refused = [];
      const all = await this.#read(rows, refused);
      if (all.length === 0) continue;
      const count = receiver.countFitting(all.map(([, item]) => item));
      const batch = all.slice(0, count);
      const receipt = await receiver.receive(taken[0] ?? null, batch);
      ({ taken } = receipt);
      // The batch of another pump may lack a row that was committed late.
      const left = batch.findIndex(([n], at) => n !== taken[at]);
      const moved = left < 0 ? count : left;
      after = batch[moved - 1]?.[0] ?? after;
      this.moved += moved;
      if (receipt.isFull) blockedAt = batch[moved]?.[0] ?? through;
      else onBatch?.();
      if (!receipt.isStale) {
        losses = 0;
        const isShort = receipt.isFull || count < all.length;
        const wanted = 2 * (isShort ? moved : limit);
        this.#limit = Math.max(1, Math.min(MAX_ROWS, wanted));
      } else if (++losses > 2) {
        const time = backoff(losses - 3, MIN_YIELD, MAX_YIELD);
        await pause(clock, time * (0.5 + random()), signal);
        ({ taken } = await receiver.receive(null, []));
      }
    }
  }

  /** Yields the rows that wait by now or in a snapshot, in pages, and leaves them there. As a pass, it reads no later ones. */
  async *pages(outbox: OutboxReader = this.#outbox): AsyncGenerator<Batch<T>> {
    const { name } = this.#scope;
    const through = (await outbox.look(name, [])).last ?? 0;
    for (let after = 0; after < through;) {
      const rows = await outbox.read(name, { after, through });
      after = rows.at(-1)?.n ?? through;
      yield await this.#read(rows, null);
    }
  }

  /** Returns the waiting rows with an id. */
  async find(id: string): Promise<Batch<T>> {
    return await this.#read(
      await this.#outbox.find(this.#scope.name, id),
      null,
    );
  }

  /**
   * Hands the rows with an id to another method that runs `receive`, ahead of their turn. Resolves to false if
   * there are none.
   */
  async moveAhead(
    id: string,
    receive: Receiver<T>["receive"],
  ): Promise<boolean> {
    const { name, clock } = this.#scope;
    const askedAt = clock.now();
    let { taken } = await this.#receiver.receive(null, []);
    for (let hasMoved = false;;) {
      const step = {
        taken,
        askedAt,
        refused: [],
        after: 0,
        through: 0,
        limit: 0,
      };
      await this.#outbox.take(name, step);
      const [first] = await this.find(id);
      if (!first) return hasMoved;
      ({ taken } = await receive(taken[0] ?? null, [first]));
      hasMoved ||= taken[0] === first[0];
    }
  }

  /** Reads rows. The malformed ones are left out, and added to `refused`. */
  async #read(
    rows: readonly OutboxRow[],
    refused: RefusedRow[] | null,
  ): Promise<Batch<T>> {
    const read = async (row: OutboxRow): Promise<Batch<T>> => {
      try {
        if (row.fault) throw new TypeError(row.fault);
        return [[row.n, await this.#receiver.read(row)]];
      } catch (cause) {
        refused?.push({ n: row.n, error: reasonOf(cause) });
        return [];
      }
    };
    const batch = (await Promise.all(rows.map(read))).flat();
    const [first, ...others] = refused ?? [];
    if (first) {
      const id = JSON.stringify(rows.find(({ n }) => n === first.n)?.id);
      const more = others.length > 0 ? `; so do ${others.length} more` : "";
      this.#scope.logger.error(
        `the row with the id ${id} stays in the table outbox: ${first.error}${more}`,
      );
    }
    return batch;
  }
}
