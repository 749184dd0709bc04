/** Sends the outboxes of all objects of a node to one queue, topic or key, in batches. `README.md` has the protocol. */
import type { Scope } from "../../behaviours/scope.ts";
import { outsideRequest } from "../../common/async_context.ts";
import { Fifo } from "../../common/fifo.ts";
import { nextTurn } from "../../common/turns.ts";
import type { Confirmation, Delivery, DeliveryResult, Pause } from "./inbox.ts";
import type { Origins } from "./origins.ts";

/** Maximum number of entries in a delivery. */
export const MAX_ENTRIES = 500;
/** Time after which receipts are confirmed without a delivery to carry them, in ms. */
const CONFIRM_AFTER = 1_000;
/** Maximum number of confirmations that wait. The target drops the receipts of others in the end. */
const MAX_CONFIRMED = 1_000;

/** A feature, or a key of one, to which objects can publish. */
export interface OutboxTarget<Item> {
  /** Resolves to true if a queue has a job with this id. */
  has?(id: string): Promise<boolean>;
  /** Maximum size of the items of a delivery, in bytes. */
  readonly maxBytes: number;
  /** Says why the target takes no further item, and what to do, unless its results do. */
  whyFull?(): string | Promise<string>;
  /**
   * Checks the arguments of `this.publish()`, and returns what the outbox stores. Later releases must read it.
   * `what` starts the message of an error. A key has an `Addressee` instead.
   */
  encode?(
    what: string,
    data: unknown,
    options: unknown,
    origins?: Origins,
  ): Item;
  /** Calls the method of the target's object that runs `Inbox.receive`. */
  deliver(delivery: Delivery<Item>): Promise<DeliveryResult>;
}

/** A row of an outbox. */
export interface Entry {
  readonly id: string;
  readonly item: unknown;
  /** Its length as it is stored, in bytes. */
  readonly size: number;
}

/** The leading entries of an object's outbox. They are committed. */
export interface Offer {
  readonly entries: readonly Entry[];
  /** As in a {@linkcode Delivery}. */
  readonly isRepeated?: boolean;
  readonly resumed?: Delivery<unknown>["resumed"];
  /** Notes that a server may have got the entries, and has not answered. */
  unanswered?(): void;
  /** Returns true if no other node could own the object at some time since the `view` of the sender last changed. */
  isCurrent(): boolean;
  /** Returns true if a backup of the object has the first entry. */
  isSaved(): boolean;
  /** Deletes the first entries, which the target has. Resolves to true once that is committed. */
  remove(count: number): Promise<boolean>;
}

/** Thrown if the target lets the next entry pause. */
export class PausedError extends Error {
  readonly pause: Pause;

  constructor(why: string, pause: Pause) {
    super(why);
    this.pause = pause;
  }
}

interface Waiting extends Omit<PromiseWithResolvers<void>, "promise"> {
  readonly offer: Offer;
}

/** The parts of the target's scope that a {@linkcode Sender} uses. */
export interface SenderScope extends Pick<Scope, "clock" | "signal"> {
  /** Does work after a time in ms. A shutdown may do it earlier, or cancel it. */
  later(delay: number, work: () => void): void;
  /** Lets a shutdown wait a moment for work. */
  finish?(work: Promise<void>): void;
}

/** The connection of a node's objects to one target. It has one delivery under way. */
export class Sender {
  readonly target: OutboxTarget<unknown>;
  readonly #scope: SenderScope;
  /** At most one offer of each object in memory. */
  readonly #waiting = new Fifo<Waiting>();
  #confirmed: Confirmation[] = [];
  /** The last epoch and generation that the target has named. It refuses the first delivery, which has none. */
  #epoch = -1;
  #generation = 0;
  #isRunning = false;
  #isConfirmPlanned = false;

  constructor(scope: SenderScope, target: OutboxTarget<unknown>) {
    this.#scope = scope;
    this.target = target;
  }

  /** Changes when the sender learns of another epoch or generation of its target. */
  get view(): string {
    return `${this.#epoch} ${this.#generation}`;
  }

  /**
   * Sends some of the entries, and calls `remove`.
   *
   * @throws If the target is full, or does not answer.
   */
  send(offer: Offer): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ offer, resolve, reject });
      outsideRequest(() => this.#run());
    });
  }

  #run(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    const running = this.#deliverAll();
    this.#scope.finish?.(running);
  }

  async #deliverAll(): Promise<void> {
    // Objects whose changes shared a commit share a delivery.
    if (this.#waiting.size > 0) await nextTurn(this.#scope.clock);
    do {
      const batch = this.#nextBatch();
      try {
        await this.#deliver(batch);
      } catch (error) {
        for (const [{ offer }] of batch) offer.unanswered?.();
        // All would fail alike, one batch after the other. Their alarms retry.
        for (const [{ reject }] of batch) reject(error);
        for (const { reject } of this.#waiting.takeAll()) reject(error);
      }
    } while (
      this.#waiting.size > 0 ||
      // Their time has come during this delivery.
      this.#confirmed.length > 0 && !this.#isConfirmPlanned
    );
    this.#isRunning = false;
  }

  /** Takes the offers that fit into a delivery, each with its entries that do. */
  #nextBatch(): [Waiting, Entry[]][] {
    const batch: [Waiting, Entry[]][] = [];
    let count = 0;
    let bytes = 0;
    for (let next; count < MAX_ENTRIES && (next = this.#waiting.shift());) {
      const entries: Entry[] = [];
      batch.push([next, entries]);
      if (!next.offer.isCurrent()) continue;
      for (const entry of next.offer.entries) {
        bytes += entry.size;
        const isOver = count >= MAX_ENTRIES || bytes > this.target.maxBytes;
        if (isOver && count > 0) return batch;
        entries.push(entry);
        count++;
      }
    }
    return batch;
  }

  async #deliver(batch: readonly [Waiting, Entry[]][]): Promise<void> {
    const entries = batch.flatMap(([, some]) => some)
      .map(({ id, item }) => [id, item] as const);
    const confirmed = this.#confirmed.splice(0);
    const resumed = batch.filter(([{ offer }]) => offer.resumed)
      .flatMap(([{ offer }]) => Object.entries(offer.resumed ?? {}));
    const result = await this.target.deliver({
      epoch: this.#epoch,
      generation: this.#generation,
      entries,
      confirmed,
      ...batch.some(([{ offer }]) => offer.isRepeated) && { isRepeated: true },
      ...resumed.length > 0 && { resumed: Object.fromEntries(resumed) },
    });
    const { epoch, generation, count, receipt, why, pause } = result;
    // A call follows its key to the next owner, so a crash shows only in the epoch.
    if (epoch !== this.#epoch && this.#epoch >= 0) {
      for (const [{ offer }] of batch) offer.unanswered?.();
    }
    if (epoch !== this.#epoch) this.#confirmed = [];
    this.#epoch = epoch;
    this.#generation = generation;
    let left = count ?? 0;
    const flags = batch.map(([{ offer }, { length }]) =>
      (offer.isSaved() ? "1" : "0").repeat(length)
    ).join("").slice(0, left);
    const saved = flags.includes("1") ? flags : "";
    let isPast = count === null;
    const removed = batch.map(([{ offer, resolve, reject }, { length }]) => {
      const taken = Math.min(left, length);
      left -= taken;
      const isRemoved = taken === 0 || offer.remove(taken);
      if (taken === length || isPast) resolve();
      else if (why !== undefined) {
        reject(pause ? new PausedError(why, pause) : new Error(why));
        isPast = true;
      }
      return isRemoved;
    });
    if (receipt !== "") {
      const confirming = this.#confirm([receipt, saved], removed);
      this.#scope.finish?.(confirming);
    }
    if (!isPast && count !== entries.length) {
      throw new Error(await this.target.whyFull?.());
    }
  }

  /** Lets the target forget the ids of a receipt, once no source can send them again. */
  async #confirm(
    confirmation: Confirmation,
    removed: readonly (boolean | Promise<boolean>)[],
  ): Promise<void> {
    const { signal } = this.#scope;
    const epoch = this.#epoch;
    if ((await Promise.all(removed)).includes(false) || signal.aborted) return;
    if (epoch === this.#epoch && this.#confirmed.length < MAX_CONFIRMED) {
      this.#confirmed.push(confirmation);
    }
    if (this.#isConfirmPlanned) return;
    this.#isConfirmPlanned = true;
    this.#scope.later(CONFIRM_AFTER, () => {
      this.#isConfirmPlanned = false;
      if (this.#confirmed.length > 0) this.#run();
    });
  }
}
