/**
 * The time of day on which the nodes of a cluster agree. A node asks the others for their time,
 * and uses that of the majority if its own clock is wrong.
 */
import type { Clock } from "@devts/routing";
import { isMajority } from "../common/majority.ts";
import { PeerClocks } from "../state/peer_clocks.ts";

/** Time for which a comparison is valid, in ms. */
const VALID = 60_000;
/** Change of the time of day after which the clocks are compared again, in ms. */
const MAX_STEP = 1_000;

/** The parts of a node that its `ClusterTime` uses. */
export interface ClusterTimeContext {
  readonly clock: Clock;
  readonly wallClock: () => number;
  /** Returns the times of day of other nodes, in ms since 1970, as they answer. */
  ask(): AsyncIterable<{ readonly from: string; readonly data: unknown }>;
  /** Returns true for a node whose clock does not count. */
  isGuest(id: string): boolean;
}

/** The result of a comparison of the clocks. */
interface Comparison {
  /** Lead of the other clocks over that of this node, in ms; 0 unless its clock is wrong. */
  readonly offset: number;
  /** `true` if more than half of the nodes have the same time. */
  readonly isAgreed: boolean;
  /** The time of day of this node, less its monotonic time. */
  readonly base: number;
  readonly at: number;
}

/** Knows the time of day of the cluster. */
export class ClusterTime {
  readonly #context: ClusterTimeContext;
  #last: Comparison = { offset: 0, isAgreed: false, base: 0, at: -Infinity };
  #comparing: Promise<void> | null = null;

  constructor(context: ClusterTimeContext) {
    this.#context = context;
  }

  /** Returns the time of day by the last comparison, in ms since 1970. */
  now(): number {
    return this.#context.wallClock() + this.#last.offset;
  }

  /** `true` if the clock of this node differs from the majority. */
  get isWrong(): boolean {
    return this.#last.offset !== 0;
  }

  /** `true` if a majority of the nodes had the same time at the last comparison. */
  get isAgreed(): boolean {
    return this.#last.isAgreed;
  }

  /** Compares the clocks, unless that was done a short time ago. */
  async compare(): Promise<void> {
    const { at, base } = this.#last;
    const isValid = this.#context.clock.now() - at < VALID &&
      Math.abs(this.#base - base) < MAX_STEP;
    if (isValid) return;
    this.#comparing ??= this.#compare().finally(() => {
      this.#comparing = null;
    });
    await this.#comparing;
  }

  async #compare(): Promise<void> {
    const { clock, wallClock, ask, isGuest } = this.#context;
    const clocks = new PeerClocks(wallClock, () => clock.now());
    const asked = clock.now();
    for await (const { from, data } of ask()) {
      if (typeof data !== "number" || isGuest(from)) continue;
      clocks.note(from, data, asked);
    }
    const { offset, far, of } = clocks.judge();
    const isAgreed = of > 0 && (offset !== 0 || isMajority(of - far, of));
    this.#last = { offset, isAgreed, base: this.#base, at: clock.now() };
  }

  get #base(): number {
    return this.#context.wallClock() - this.#context.clock.now();
  }
}
