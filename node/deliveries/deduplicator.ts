/**
 * Keeps this node from handling a delivery twice, and acknowledges deliveries.
 *
 * For each sender it keeps a window of sequence numbers. It starts at the first delivery that
 * the sender has not settled. As a sender never has more than {@linkcode WINDOW} deliveries
 * open, a window never drops one that may arrive again. A newer run of a sender replaces its
 * window, and deliveries of older runs are dropped.
 *
 * Results are sent once per microtask, and consecutive ones share an entry. So a batch of
 * deliveries that are handled at once costs one acknowledgement.
 */
import type { NodeId } from "@devts/routing";
import { setBounded } from "../common/bounded.ts";
import {
  type Code,
  type DeliveryId,
  type Result,
  RUNNING,
  WINDOW,
  writeAcks,
} from "../wire/delivery_messages.ts";

/** Maximum number of consecutive results in one entry of an acknowledgement. */
const MAX_COUNT = 4_096;
/** Initial size of a window. */
const FIRST_STATES = 64;
/** State of a delivery that has not arrived. */
const UNKNOWN = 0;

/** Options of a {@linkcode Deduplicator}. */
export interface DeduplicatorOptions {
  /** Maximum number of senders whose deliveries it remembers. */
  readonly limit: number;
  readonly limitHits: { origins: number };
  readonly counts: { duplicates: number };
  /** Sends an acknowledgement to a node. Must not throw. */
  send(to: NodeId, run: number, ack: Uint8Array): void;
}

/** The deliveries that arrived from one run of a node, with their results. */
export class ReceiveWindow {
  readonly from: NodeId;
  readonly run: number;
  readonly incarnation: number;
  /** Sequence number below which all deliveries are settled and will not arrive again. */
  floor: number;
  /** States by sequence number, modulo the length. */
  states = new Uint8Array(FIRST_STATES);
  /** Results that have not been sent. */
  results: Result[] = [];

  constructor(from: NodeId, { run, incarnation, floor }: DeliveryId) {
    this.from = from;
    this.run = run;
    this.incarnation = incarnation;
    this.floor = floor;
  }

  /** Returns the state of a delivery that is not settled. */
  get(sequence: number): number {
    const ahead = sequence - this.floor;
    return ahead < this.states.length
      ? this.states[sequence % this.states.length] ?? UNKNOWN
      : UNKNOWN;
  }

  /** Sets the state of a delivery, unless it is settled. */
  set(sequence: number, state: number): void {
    const ahead = sequence - this.floor;
    if (ahead < 0 || ahead >= WINDOW) return;
    if (ahead >= this.states.length) this.#grow(ahead + 1);
    this.states[sequence % this.states.length] = state;
  }

  /** Removes the states of settled deliveries. */
  advance(floor: number): void {
    const size = this.states.length;
    const end = Math.min(floor, this.floor + size);
    for (let at = this.floor; at < end; at++) this.states[at % size] = UNKNOWN;
    this.floor = Math.max(this.floor, floor);
  }

  #grow(needed: number): void {
    const before = this.states;
    let size = before.length;
    while (size < needed) size *= 2;
    this.states = new Uint8Array(size);
    for (let i = 0; i < before.length; i++) {
      const sequence = this.floor + i;
      this.states[sequence % size] = before[sequence % before.length] ?? 0;
    }
  }
}

/** Remembers and acknowledges the deliveries to a node. */
export class Deduplicator {
  readonly #options: DeduplicatorOptions;
  /** Windows by sender. The most recently used one is last. */
  readonly #windows = new Map<string, ReceiveWindow>();
  #last: ReceiveWindow | null = null;
  readonly #owed = new Set<ReceiveWindow>();
  readonly #flush = (): void => this.flush();

  constructor(options: DeduplicatorOptions) {
    this.#options = options;
  }

  /** Number of senders with a window. */
  get size(): number {
    return this.#windows.size;
  }

  /**
   * Registers a delivery that has arrived. Returns the window to settle it in, or `null` if it
   * must not be handled: it arrived before, or its sender no longer waits for it.
   */
  accept(from: NodeId, id: DeliveryId): ReceiveWindow | null {
    const window = this.#windowOf(from, id);
    if (window === null) return null;
    if (id.floor > window.floor) window.advance(id.floor);
    const { sequence } = id;
    if (sequence < window.floor || sequence - window.floor >= WINDOW) {
      this.#options.counts.duplicates++;
      return null;
    }
    const state = window.get(sequence);
    if (state === UNKNOWN) {
      window.set(sequence, RUNNING);
      return window;
    }
    this.#options.counts.duplicates++;
    this.#owe(window, state as Code, sequence, "");
    return null;
  }

  /** Records and sends the result of a delivery. `error` is encoded as in `error_fields.ts`. */
  settle(
    window: ReceiveWindow,
    code: Code,
    sequence: number,
    text = "",
    error: Uint8Array | null = null,
  ): void {
    window.set(sequence, code);
    this.#owe(window, code, sequence, text, error);
  }

  /** Reports that a delivery was dropped before it could be handled. */
  refuse(from: NodeId, run: number, result: Result): void {
    this.#send(from, run, [result]);
  }

  /** Sends all results. */
  flush(): void {
    for (const window of this.#owed) {
      const { results } = window;
      window.results = [];
      this.#send(window.from, window.run, results);
    }
    this.#owed.clear();
  }

  #send(to: NodeId, run: number, results: readonly Result[]): void {
    for (const ack of writeAcks(results)) {
      this.#options.send(to, run, ack);
    }
  }

  #windowOf(from: NodeId, id: DeliveryId): ReceiveWindow | null {
    const last = this.#last;
    if (last?.from === from && last.run === id.run) return last;
    const key = `o:${from}`;
    const known = this.#windows.get(key);
    if (known?.run === id.run) {
      this.#windows.delete(key);
      this.#windows.set(key, known);
      return this.#last = known;
    }
    if (known && known.incarnation >= id.incarnation) {
      this.#options.counts.duplicates++;
      return null;
    }
    const window = new ReceiveWindow(from, id);
    const { limit, limitHits } = this.#options;
    if (setBounded(this.#windows, key, window, limit)) limitHits.origins++;
    return this.#last = window;
  }

  #owe(
    window: ReceiveWindow,
    code: Code,
    sequence: number,
    text: string,
    error: Uint8Array | null = null,
  ): void {
    const { results } = window;
    const last = results[results.length - 1];
    const follows = last !== undefined && last.code === code && text === "" &&
      last.text === "" && error === null && !last.error &&
      last.first + last.count === sequence &&
      last.count < MAX_COUNT;
    if (follows) last.count++;
    else results.push({ code, first: sequence, count: 1, text, error });
    if (this.#owed.size === 0) queueMicrotask(this.#flush);
    this.#owed.add(window);
  }
}
