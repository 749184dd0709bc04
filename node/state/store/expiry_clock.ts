/**
 * The time by which entries expire, so that each lives as long as its `ttl` says, although the
 * clocks of the nodes differ, and are set now and then.
 *
 * Each node has such a time of its own. It follows the time of day, except when somebody sets
 * that. Messages and storages hold times of day: those of the node that sends the message or
 * stores the entry. A message also has the time of day at which it was sent. So its receiver
 * knows how long each entry has left.
 *
 * If the time of day jumps far ahead, somebody has set it, or the machine has slept and the entries
 * have aged. The clocks of the other nodes show which: they keep their distance after a sleep.
 */
import { MAX_DRIFT, WARN_DRIFT } from "../hlc.ts";
import type { PeerClocks } from "../peer_clocks.ts";

/**
 * Difference of two clocks that is ignored, in ms. It includes the time that a message takes,
 * which would otherwise add up over several nodes.
 */
const TOLERANCE = 200;
/** Time after which a node without an answer takes a long jump for a sleep, in ms. */
const LONGEST_DOUBT = 60_000;
/** Latest time that fits into a message, in ms since 1970. */
const LATEST = 2 ** 48 - 1;

/** Measures how long the entries of a node have left. */
export class ExpiryClock {
  readonly #wallClock: () => number;
  readonly #monotonic: () => number;
  readonly #peers: PeerClocks | null;
  /** Time by which the time of day has been set forward, in ms. */
  #lead = 0;
  /** The time of day less the monotonic time, at the last reading. */
  #offset: number;
  /** Length of a jump during which the machine may have slept, in ms. */
  #unclear = 0;
  #unclearUntil = 0;

  constructor(
    wallClock: () => number,
    monotonic: () => number,
    peers: PeerClocks | null = null,
  ) {
    this.#wallClock = wallClock;
    this.#monotonic = monotonic;
    this.#peers = peers;
    this.#offset = wallClock() - monotonic();
  }

  /** The time now, in ms. */
  get now(): number {
    return this.#read();
  }

  #read(): number {
    const time = this.#wallClock();
    const offset = time - this.#monotonic();
    const step = offset - this.#offset;
    this.#offset = offset;
    if (Math.abs(step) >= WARN_DRIFT) this.#jump(step);
    return time - this.#lead;
  }

  #jump(step: number): void {
    // A short jump is a set clock. Entries may live longer by it, but none ends early.
    if (step <= MAX_DRIFT) this.#lead += step;
    else if (this.#peers?.hasPeers) {
      this.#unclear += step;
      this.#unclearUntil = this.#monotonic() + LONGEST_DOUBT;
    }
  }

  /**
   * `true` after a long jump of the time of day, until another node has answered. Expired entries
   * must not be deleted meanwhile: they have not expired if somebody has set the clock.
   */
  get isUnclear(): boolean {
    this.#read();
    return this.#unclear > 0 && this.#monotonic() < this.#unclearUntil;
  }

  /** Handles the change in the lead of another node over this one since its last answer. */
  compare(change: number): void {
    this.#read();
    const wasSet = this.#unclear > 0 && -change >= this.#unclear / 2;
    if (wasSet) this.#lead += this.#unclear;
    this.#unclear = 0;
  }

  /** Returns the time of day at which an entry expires, for a message or a storage. */
  toTimeOfDay(expires: number): number {
    return expires === 0 ? 0 : inRange(expires + this.#lead);
  }

  /**
   * Returns when an entry expires here by a time of day in a message, or in the storage.
   *
   * @param ahead Time by which this node is ahead of the sender of the message.
   */
  fromTimeOfDay(expires: number, ahead = 0): number {
    return expires === 0 ? 0 : inRange(expires + ahead - this.#lead);
  }

  /** Returns the time by which this node is ahead of the sender of a message, in ms. */
  aheadOf(sentAt: number): number {
    const ahead = this.now + this.#lead - sentAt;
    return Math.abs(ahead) <= TOLERANCE ? 0 : ahead;
  }
}

function inRange(time: number): number {
  return Math.min(LATEST, Math.max(1, Math.round(time)));
}
