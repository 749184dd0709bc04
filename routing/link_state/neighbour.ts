import { backoff } from "../common/timers.ts";
import { leafCost, MAX_COST } from "./advertisement.ts";
import { TokenBucket } from "../common/token_bucket.ts";
import type { RetransmitBuffer } from "./retransmit_buffer.ts";
import type { ReceivedCounts } from "./packets.ts";
import type { NodeId, Peer } from "../types.ts";

/**
 * Bounds of the time between two `HELLO`s to a neighbour whose database differs, in ms.
 */
const MIN_PAUSE = 1000;
const MAX_PAUSE = 30_000;
/** Round trip for which a link costs one more, in ms. */
const COST_STEP = 25;
/** Number of answers after which a high round trip counts. */
const MEASUREMENTS = 3;
/** Time without an answer or another packet after which a neighbour is silent, in ms. */
const SILENCE = 4000;
/** Time without an answer after which it is silent although it sends packets, in ms. */
const MAX_WAIT = 60_000;
/** Advertisements that a neighbour may send or request per second. */
const ADVERTS_PER_SECOND = 1000;
/** Packets of summaries that a neighbour may send: at once, and per second. */
const PAGES = 64;
const PAGES_PER_SECOND = 16;

/** The node at the other end of a link. */
export class Neighbour {
  readonly id: NodeId;
  readonly incarnation: number;
  readonly retransmits: RetransmitBuffer;
  /** True if it relays nothing. */
  readonly isLeaf: boolean;
  /**
   * The number by which this node identifies the link, and that of the other node; -1
   * if unknown.
   */
  readonly link: number;
  theirLink = -1;
  /**
   * The packets that the other node has received, if the link has already ended there.
   */
  receivedCounts: ReceivedCounts | null = null;
  cost = 1;
  /** Time of the last summary to it. */
  summarizedAt = -Infinity;
  /** Limits for its messages, and for the answers to them. */
  readonly receivedAdverts: TokenBucket;
  readonly pages: TokenBucket = new TokenBucket(PAGES, PAGES_PER_SECOND);
  readonly sentAdverts: TokenBucket;
  /** Time at which its last packet arrived. */
  heardAt: number;
  /** True while it does not answer. The link is then not used. */
  isSilent = false;
  /** The last known hash of its database, or -1. */
  #theirHash = -1;
  /** The number of the last `HELLO`. */
  #token = 0;
  /** Time at which it was first sent. */
  #askedAt = -Infinity;
  #isAwaitingAnswer = false;
  #helloPause = MIN_PAUSE;
  /** The shortest round trip, and the number of measurements. */
  #roundTrip = Infinity;
  #answers = 0;

  /**
   *  @param link A number for the link that other nodes cannot guess.
   * @param maxNodes Maximum number of nodes in the database.
   */
  constructor(
    { id, incarnation }: Peer,
    isLeaf: boolean,
    link: number,
    retransmits: RetransmitBuffer,
    maxNodes: number,
    now: number,
  ) {
    this.id = id;
    this.incarnation = incarnation;
    this.isLeaf = isLeaf;
    this.link = link;
    this.retransmits = retransmits;
    this.heardAt = now;
    this.receivedAdverts = new TokenBucket(2 * maxNodes, ADVERTS_PER_SECOND);
    this.sentAdverts = new TokenBucket(2 * maxNodes, ADVERTS_PER_SECOND);
  }

  /** The cost of the link in the advertisement of this node. */
  get advertisedCost(): number {
    return this.isLeaf ? leafCost(this.cost) : this.cost;
  }

  /** True if the answer to a `HELLO` is missing. */
  get isAwaitingAnswer(): boolean {
    return this.#isAwaitingAnswer;
  }

  /** Returns true if the database seems to differ and it is time for another `HELLO`. */
  isDue(hash: number, now: number): boolean {
    return this.#theirHash !== hash && now - this.#askedAt >= this.#helloPause;
  }

  /**
   * Returns the number for a `HELLO`: a new one, or the same while its answer is
   * missing.
   */
  startHello(now: number): number {
    if (this.#isAwaitingAnswer) return this.#token;
    this.#askedAt = now;
    this.#isAwaitingAnswer = true;
    this.#token = (this.#token + 1) % 2 ** 32;
    return this.#token;
  }

  /**
   * Handles the hash of its database. Returns false if that was not requested. `own` is
   * the hash of this node's database.
   */
  answer(token: number, hash: number, own: number, now: number): boolean {
    if (token !== this.#token || !this.#isAwaitingAnswer) return false;
    this.#isAwaitingAnswer = false;
    this.#theirHash = hash;
    this.#helloPause = hash === own
      ? MIN_PAUSE
      : backoff(1, this.#helloPause, MAX_PAUSE);
    this.#roundTrip = Math.min(this.#roundTrip, now - this.#askedAt);
    this.#answers++;
    return true;
  }

  /** The shortest round trip in ms, or undefined if there is none yet. */
  get roundTrip(): number | undefined {
    return this.#roundTrip === Infinity ? undefined : this.#roundTrip;
  }

  /** The cost by the shortest round trip. Longer ones include time in queues. */
  get measuredCost(): number {
    return Math.min(MAX_COST, 1 + Math.floor(this.#roundTrip / COST_STEP));
  }

  /** True while a high cost rests on too few measurements. */
  get isCostUncertain(): boolean {
    return this.#answers < MEASUREMENTS && this.measuredCost > this.cost;
  }

  /** Returns true if it has not answered for too long. */
  isUnresponsive(now: number): boolean {
    if (!this.#isAwaitingAnswer) return false;
    const since = this.retransmits.waitingSince ?? Infinity;
    const waited = now - Math.min(this.#askedAt, since);
    return waited >= MAX_WAIT ||
      (waited >= SILENCE && now - this.heardAt >= SILENCE);
  }
}
