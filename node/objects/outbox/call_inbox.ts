/**
 * The receiving end of durable calls, in any object: it takes each call once. It follows the protocol of `Inbox`, but an
 * object must be able to become empty. So a confirmed id stays only in memory. That suffices, as generations begin at
 * random: an object that is loaded again refuses all earlier deliveries.
 */
import type { KeyStore } from "../owner/store/key_store.ts";
import { RESERVED } from "../built_in/reserved_rows.ts";
import {
  type Delivery,
  type DeliveryResult,
  GENERATION_IDS,
  GENERATION_TIME,
} from "./inbox.ts";

/** Begins the name of the receipt of a call. Its value is the time of the call, in ms since 1970. */
const RECEIPTS = `${RESERVED}call/`;
/** Begins the name of the mark of a call: see `call_losses.ts`. Marks share the hold and the sweep of receipts. */
export const MARKS: string = `${RECEIPTS}mark/`;
/** Time for which a receipt stays that nobody confirms, or whose call is in a backup, in ms. */
const KEEP = 30 * 86_400_000;

/** The dependencies of a {@linkcode CallInbox}. */
export interface CallInboxContext {
  readonly wallClock: () => number;
  readonly random: () => number;
  readonly quorum: { readonly epoch: number };
}

/** Returns true if a key has receipts of calls. */
export function hasReceipts(store: KeyStore): boolean {
  return store.names(RECEIPTS, { first: 1 }).length > 0;
}

/** Deletes the receipts that have expired by a time in ms since 1970. */
export function sweepReceipts(store: KeyStore, now: number): void {
  for (const [row, value] of store.entries<number | { at: number }>(RECEIPTS)) {
    const at = typeof value === "number" ? value : value.at;
    if (at <= now - KEEP) store.delete(row);
  }
}

/** The ids of the calls that an object has taken. */
export class CallInbox {
  readonly #store: KeyStore;
  readonly #context: CallInboxContext;
  #generation: number;
  #since: number;
  /** The ids that were confirmed in this generation, and in the one before. */
  #confirmed = new Set<string>();
  #earlier = new Set<string>();

  constructor(store: KeyStore, context: CallInboxContext) {
    this.#store = store;
    this.#context = context;
    this.#generation = 2 + Math.floor(context.random() * 2 ** 48);
    this.#since = context.wallClock();
  }

  /** Passes the new calls to `accept` in order, until it returns why it cannot take one. */
  receive<Call>(
    delivery: Delivery<Call>,
    accept: (call: Call, id: string) => string | null,
  ): DeliveryResult {
    const store = this.#store;
    const now = this.#context.wallClock();
    const { epoch } = this.#context.quorum;
    const generation = this.#advance(now);
    const refusal = { epoch, generation, count: null, receipt: "" };
    if (delivery.epoch !== epoch) return refusal;
    for (const [receipt, saved] of delivery.confirmed) {
      for (const [at, id] of receipt.split(" ").entries()) {
        this.#confirmed.add(id);
        if (saved[at] !== "1") store.delete(RECEIPTS + id);
      }
    }
    const age = generation - delivery.generation;
    if (age !== 0 && age !== 1) return refusal;
    const ids: string[] = [];
    let why: string | null = null;
    for (const [id, call] of delivery.entries) {
      if (!this.#has(id)) {
        why = store.undo.transaction(() => {
          const why = accept(call, id);
          if (why === null) store.set(RECEIPTS + id, now);
          return why;
        });
        if (why !== null) break;
      }
      ids.push(id);
    }
    const receipt = ids.join(" ");
    return { epoch, generation, count: ids.length, receipt, ...why && { why } };
  }

  #has(id: string): boolean {
    return this.#store.has(RECEIPTS + id) || this.#confirmed.has(id) ||
      this.#earlier.has(id);
  }

  /** Begins the next generation if it is time, and returns the present one. */
  #advance(now: number): number {
    const isYoung = Math.abs(now - this.#since) < GENERATION_TIME;
    if (isYoung && this.#confirmed.size < GENERATION_IDS) {
      return this.#generation;
    }
    this.#earlier = this.#confirmed;
    this.#confirmed = new Set();
    this.#since = now;
    return ++this.#generation;
  }
}
