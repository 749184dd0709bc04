import { setBounded } from "../common/bounded.ts";
import { MAX_DRIFT, WARN_DRIFT } from "./hlc.ts";

/** The last answer of another node. */
interface Sample {
  /** Its time of day, less the monotonic time of this node. */
  readonly base: number;
  /** The time of day of this node at the answer, less its monotonic time. */
  own: number;
}

/** Maximum round trip of an answer, in ms: after a longer one, the time is too inexact. */
const LONGEST_TRIP = 5_000;
/** Maximum number of nodes to compare with. */
const MAX_SAMPLES = 1_024;

/** The result of a comparison of the clocks. */
export interface ClockVerdict {
  /**
   * Time by which the others are ahead of this node, in ms; 0 unless the clock of this node is
   * wrong.
   */
  readonly offset: number;
  /** Number of other nodes whose clocks differ by more than `MAX_DRIFT`. */
  readonly far: number;
  /** Number of other nodes in the comparison. */
  readonly of: number;
  /**
   * `true` if the clock has been set since the other nodes answered. Their clocks may have
   * been set, too, so they must be asked again.
   */
  readonly isOutdated: boolean;
}

/**
 * Compares the time of day of this node with that of the others. The clock of this node is
 * wrong if it differs by more than `MAX_DRIFT` from more than half of all nodes, itself
 * included.
 */
export class PeerClocks {
  /**
   * The latest time of day on which this node and most others agreed. It is in the future if
   * all their clocks have been set back since.
   */
  agreed = 0;
  readonly #wallClock: () => number;
  readonly #now: () => number;
  readonly #samples = new Map<string, Sample>();
  /** The lead of each node at its last answer, also of those that have left, in ms. */
  readonly #leads = new Map<string, number>();

  /** `now` must be monotonic: only then it shows that the time of day has been set. */
  constructor(wallClock: () => number, now: () => number) {
    this.#wallClock = wallClock;
    this.#now = now;
  }

  /**
   * Records the time of day in the answer to a request that was sent at `asked`. Returns the change
   * in the lead of the other node since its last answer, in ms, or `null`.
   */
  note(id: string, wallClock: number, asked: number): number | null {
    const now = this.#now();
    if (now - asked > LONGEST_TRIP) return null;
    if (this.#samples.size >= MAX_SAMPLES && !this.#samples.has(id)) {
      return null;
    }
    const base = wallClock - (asked + now) / 2;
    const own = this.#own;
    this.#samples.set(id, { base, own });
    const before = this.#leads.get(id);
    setBounded(this.#leads, id, base - own, MAX_SAMPLES);
    return before === undefined ? null : base - own - before;
  }

  /** `true` if another node has ever answered. */
  get hasPeers(): boolean {
    return this.#leads.size > 0;
  }

  /** Removes a node that has left. */
  forget(id: string): void {
    this.#samples.delete(id);
  }

  /** Accepts the earlier answers of nodes that did not answer again. */
  confirm(): void {
    const own = this.#own;
    for (const sample of this.#samples.values()) sample.own = own;
  }

  /** Compares the clocks. */
  judge(): ClockVerdict {
    const own = this.#own;
    const offsets: number[] = [];
    let isOutdated = false;
    for (const sample of this.#samples.values()) {
      offsets.push(sample.base - own);
      if (Math.abs(sample.own - own) > WARN_DRIFT) isOutdated = true;
    }
    offsets.sort((a, b) => a - b);
    const far = offsets.filter((one) => Math.abs(one) > MAX_DRIFT).length;
    const of = offsets.length;
    if (far * 2 > of + 1) {
      return { offset: offsets[of >>> 1] ?? 0, far, of, isOutdated };
    }
    const isAgreed = far * 2 < of;
    if (isAgreed) this.agreed = Math.max(this.agreed, this.#wallClock());
    return { offset: 0, far, of, isOutdated: false };
  }

  /** The time of day of this node, less its monotonic time. */
  get #own(): number {
    return this.#wallClock() - this.#now();
  }
}
