/** Events that a node sends to itself. */
import type { Clock } from "@devts/routing";
import type { Batch } from "../wire/batch.ts";
import type { QueueLimits } from "../network/link.ts";

/** The network of a node, as far as the node sends to itself. */
export interface OwnNetwork {
  /** Handles a payload that this node sent to itself. */
  deliverOwn(payload: Uint8Array): void;
}

/**
 * Events that a node sends to itself. They are handled in order in a later turn of the event
 * loop, with the same limits as for a link.
 */
export class Loopback {
  readonly #clock: Clock;
  readonly #limits: QueueLimits;
  readonly #network: OwnNetwork;
  /** Number of batches that were accepted. */
  accepted = 0;
  #queued = 0;
  #room: PromiseWithResolvers<void> | null = null;

  constructor(clock: Clock, limits: QueueLimits, network: OwnNetwork) {
    this.#clock = clock;
    this.#limits = limits;
    this.#network = network;
  }

  /** Returns true while events are dropped. */
  get dropping(): boolean {
    return this.#queued >= this.#limits.outbox;
  }

  /** A promise while senders should wait, otherwise `null`. */
  get room(): Promise<void> | null {
    if (this.#queued < this.#limits.highWaterMark) return null;
    this.#room ??= Promise.withResolvers<void>();
    return this.#room.promise;
  }

  /** Returns true if no batch waits for its handlers. */
  get isEmpty(): boolean {
    return this.#queued === 0;
  }

  /**
   * Queues a batch, or returns false if the limit is reached. Handlers get a copy, since they
   * may write to their data while links still send the batch.
   */
  take(batch: Batch): boolean {
    if (this.dropping) return false;
    this.accepted++;
    const payload = batch.payload.slice();
    this.#queued += payload.length;
    this.#clock.soon(() => {
      this.#queued -= payload.length;
      this.#network.deliverOwn(payload);
      this.#giveRoom();
    });
    return true;
  }

  /** Handles a frame of a stream in a later turn. Streams limit their number themselves. */
  takeFrame(payload: Uint8Array): void {
    this.#clock.soon(() => this.#network.deliverOwn(payload));
  }

  #giveRoom(): void {
    if (this.#queued >= this.#limits.highWaterMark) return;
    this.#room?.resolve();
    this.#room = null;
  }
}
