/**
 * Stops writes while the clock of this node is wrong, as the latest write to a key wins. The
 * clock is compared with those of the other nodes:
 *
 * - It agrees with most of them: writes are made.
 * - It does not: writes are refused.
 * - It has just been set, or all of them have: writes wait until the nodes have compared
 *   their clocks again.
 */
import type { Clock } from "@devts/routing";
import type { Logger } from "../../types.ts";
import { MAX_DRIFT } from "../hlc.ts";
import { PeerClocks } from "../peer_clocks.ts";
import type { Store } from "../store/store.ts";

/** Interval of the time of day after which the clocks are compared again, in ms. */
const CHECK_INTERVAL = 500;

/** Options of {@linkcode ClockGuard}. */
export interface ClockGuardOptions {
  readonly clock: Clock;
  readonly wallClock: () => number;
  readonly logger: Logger;
}

/** The replication, as its guard uses it. */
export interface GuardedReplication {
  readonly store: Store;
  /** Asks all members for their time of day; `note` takes the answers. */
  askAllForTime(): Promise<unknown>;
}

/** Decides by the clocks of the other nodes whether this one may write. */
export class ClockGuard {
  /** Time of day at the last `readTime` or `refresh`, in ms. */
  time: number;
  /** Why writes are refused, or `null`. */
  refusal: string | null = null;
  readonly #replication: GuardedReplication;
  readonly #options: ClockGuardOptions;
  /** The clocks of the other nodes. */
  readonly peers: PeerClocks;
  #checkedAt = -Infinity;
  /** Lead of the other clocks over that of this node, in ms. 0 while its clock is right. */
  #offset = 0;
  /** Resolves once the clocks have been compared again. */
  #comparison: PromiseWithResolvers<void> | null = null;

  constructor(replication: GuardedReplication, options: ClockGuardOptions) {
    const { clock, wallClock } = options;
    this.#replication = replication;
    this.#options = options;
    this.peers = new PeerClocks(wallClock, () => clock.now());
    this.time = wallClock();
  }

  /** The time of day in the cluster. Later than that if all clocks were set back. */
  get clusterTime(): number {
    return Math.max(this.correctedTime, this.peers.agreed);
  }

  /** The time of day by the clocks of the other nodes. */
  get correctedTime(): number {
    return this.#options.wallClock() + this.#offset;
  }

  /** Resolves once the clocks have been compared; `null` if they are not being compared. */
  get comparison(): Promise<void> | null {
    return this.#comparison?.promise ?? null;
  }

  /** Reads the clock, without a check. */
  readTime(): void {
    this.time = this.#options.wallClock();
  }

  /** Reads and checks the clock. Returns true if writes have to wait for a comparison. */
  refresh(): boolean {
    const time = this.#options.wallClock();
    this.time = time;
    if (time < this.#checkedAt || time - this.#checkedAt > CHECK_INTERVAL) {
      this.#check();
    }
    return this.#comparison !== null;
  }

  /**
   * Handles the time of day of a node, which was asked for it at `askedAt`. Returns the change in its
   * lead over this node since its last answer, in ms, or `null`.
   */
  note(id: string, wallClock: number, askedAt: number): number | null {
    const change = this.peers.note(id, wallClock, askedAt);
    this.#check();
    return change;
  }

  /** Forgets a member that has left. */
  forget(id: string): void {
    this.peers.forget(id);
  }

  #check(): void {
    this.#checkedAt = this.#options.wallClock();
    const { offset, far, of, isOutdated } = this.peers.judge();
    if (isOutdated) {
      // Until it is known which clock is right, stamps by either are accepted.
      this.#offset = Math.max(0, offset);
      this.#compare();
      return;
    }
    this.#offset = offset;
    this.#comparison?.resolve();
    this.#comparison = null;
    const before = this.refusal;
    this.refusal = this.#reason(far, of);
    const { logger } = this.#options;
    if (this.refusal === null && before !== null) {
      logger.info("takes writes again");
    } else if (this.refusal !== null && before === null) {
      logger.error(`takes no writes: ${this.refusal}`);
    }
  }

  #reason(far: number, of: number): string | null {
    const offset = this.#offset;
    if (offset !== 0) {
      const seconds = Math.round(Math.abs(offset) / 1000);
      const side = offset > 0 ? "behind" : "ahead of";
      return `this node's clock is ${seconds} s ${side} the clocks of ${far} of ${of} other nodes; set it right`;
    }
    const ahead = this.#replication.store.clock.time - this.clusterTime;
    if (ahead <= MAX_DRIFT) return null;
    const seconds = Math.round(ahead / 1000);
    return `its clock was ahead, and its last stamp is still ${seconds} s in the future`;
  }

  /** Compares the clocks again. `note` checks after each answer. */
  async #compare(): Promise<void> {
    if (this.#comparison) return;
    this.#comparison = Promise.withResolvers();
    await this.#replication.askAllForTime();
    if (!this.#comparison) return;
    this.peers.confirm();
    this.#check();
  }
}
