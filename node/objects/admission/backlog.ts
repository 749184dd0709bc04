/**
 * The accepted work of a node for one destination, such as an owner or a queue. It decides whether more is accepted.
 *
 * A script should succeed if its work can be done within its timeouts, so the **patience** is the whole timeout. But under a
 * lasting overload, a long backlog only adds latency, which outlasts the peak. So once a backlog has grown to its bounds,
 * the patience is low for as long as more work arrives than ends. Work is refused if its expected wait exceeds the
 * patience. Work that was accepted before is **shed** in its turn if it has waited for twice the patience.
 *
 * Rates are measured only while work waits, and only from work that ends. So an outage does not count as an overload,
 * and calls wait for a failover.
 */
import type { Clock } from "@devts/routing";
import { HANDLER, isInSection } from "../../common/sections.ts";
import { isInMethod } from "../owner/calls/outgoing_calls.ts";
import { type Gate, NO_MEMORY } from "./gate.ts";

/** Shortest time of a sample, and the longest that counts as growth, in ms. */
const MIN_SAMPLE = 250;
const MAX_SAMPLE = 1_000;
/** Amount that must end in a sample, unless the window is smaller. */
const MIN_DONE = 32;
/** Number of samples from which the rate counts. The first ones may include an outage, or cold code. */
const SAMPLES = 3;
/** Part of the rate that a lower sample leaves. */
const DECAY = 0.8;
/** Bounds of the growth of the backlog that counts, as a part of the work that has ended. A burst exceeds any. */
const MIN_GROWTH = 0.1;
const MAX_GROWTH = 2;
/** Growth at which the patience is lowest, in ms of work, and that patience as a part of the timeout. */
const LASTING = 6_000;
const MIN_PATIENCE = 1 / 30;
/** Expected wait below which no timeout shows an overload, in ms. */
const LONG_WAIT = 20_000;
/** Time without waiting work after which the measurements are outdated, in ms. */
const CALM = 1_000;
/** Time that the work under way should take, in ms. */
const LATENCY = 500;

/** Why work is refused in an overload. */
export const OVERLOADED =
  "the servers are overloaded; retry later, or make fewer calls at a time";
const TOO_LATE =
  "the earlier calls of this node would take longer than its timeout; make fewer calls at a time, or raise the timeout";

/** Returns true if the running code is work that has begun. It should end, and its concurrency is bounded already. */
export function isContinuation(): boolean {
  return isInSection(HANDLER) || isInMethod();
}

/** The bounds of the amount of work that is under way at a time. */
export interface WindowBounds {
  readonly min: number;
  readonly max: number;
}

/** The work for one destination. Its amounts have any unit, such as calls. */
export class Backlog {
  /** Amount of the work that waits or is under way. */
  size = 0;
  /** Amount that may be under way. It follows the rate, so that work waits here and not at the destination. */
  window: number;
  readonly #gate: Gate;
  readonly #clock: Pick<Clock, "now">;
  readonly #bounds: WindowBounds;
  /** `true` while work waits, and the last time at which that was seen, in ms. */
  #isBusy = false;
  #busyAt = -Infinity;
  /** Start of the present sample, in ms. */
  #since = 0;
  /** The amounts that were offered and that were answered since then. */
  #offered = 0;
  #done = 0;
  #samples = 0;
  /** The highest recent amount that has ended in a ms. */
  #rate = 0;
  /** The amount that has ended since the backlog began to grow, and that time in ms. */
  #doneInGrowth = 0;
  #timeOfGrowth = 0;
  /** Work by which the backlog has grown steadily, in ms. It falls with the time in which that does not grow. */
  #growth = 0;
  /** `true` from when the backlog has reached a bound of time or memory, until that growth is over. */
  #isOverloaded = false;

  constructor(gate: Gate, clock: Pick<Clock, "now">, bounds: WindowBounds) {
    this.#gate = gate;
    this.#clock = clock;
    this.#bounds = bounds;
    this.window = Math.min(2 * bounds.min, bounds.max);
  }

  /**
   * Returns why new work is refused, or `null` if it may be added.
   *
   * @param timeout Its time limit, in ms.
   * @param ahead The amount that it would wait for.
   */
  refusal(
    amount: number,
    bytes: number,
    timeout: number,
    ahead: number = this.size,
  ): string | null {
    const mustWait = this.size >= this.window;
    if (mustWait) this.#measure();
    const hasRoom = this.#gate.hasRoom(bytes, mustWait);
    if (mustWait && this.#gate.isCrowded) this.#isOverloaded = true;
    const why = hasRoom
      ? mustWait ? this.#whyLate(timeout, ahead) : null
      : NO_MEMORY;
    if (why !== null) this.#offered += amount;
    return why;
  }

  add(amount: number): void {
    this.size += amount;
    this.#offered += amount;
  }

  /** Removes work. `isDone` is false if it has ended without an answer. */
  remove(amount: number, isDone: boolean): void {
    const hasWaiting = this.size > this.window;
    this.size -= amount;
    if (isDone) this.#done += amount;
    if (hasWaiting) this.#measure();
    if (this.size < this.window) this.#isBusy = false;
    // The next work may be of another kind. Amounts can be fractions.
    if (this.size < 1e-6) this.#samples = this.#rate = 0;
  }

  /** Returns true if work that has waited for a time, and has not begun, is refused now. Both times are in ms. */
  sheds(waited: number, timeout: number): boolean {
    return waited > 2 * this.#patience * timeout;
  }

  /** A part of the timeout. */
  get #patience(): number {
    if (!this.#isOverloaded) return 1;
    return Math.max(MIN_PATIENCE, 1 - this.#growth / LASTING);
  }

  #whyLate(timeout: number, ahead: number): string | null {
    if (this.#samples < SAMPLES) return null;
    const wait = (ahead - this.window) / this.#rate;
    const isGrowing = this.#growth > LASTING / 2;
    // Busy servers answer in bursts, so the highest rate can be far above the true one.
    const meanWait = isGrowing
      ? ahead * this.#timeOfGrowth / this.#doneInGrowth
      : wait;
    // The excess is uneven, so some backlogs would reach their bound only long after the others.
    const isKnown = isGrowing && this.#busyAt - this.#gate.overloadedAt < CALM;
    if (isKnown || meanWait > Math.max(timeout, LONG_WAIT)) {
      this.#isOverloaded = true;
    }
    if (this.#isOverloaded && isGrowing) this.#gate.overloadedAt = this.#busyAt;
    if (wait <= this.#patience * timeout || isContinuation()) return null;
    return wait > timeout ? TOO_LATE : OVERLOADED;
  }

  /** Notes that work waits, and ends a sample once it is long enough. */
  #measure(): void {
    const now = this.#clock.now();
    const isOutdated = !this.#isBusy && now - this.#busyAt > CALM;
    this.#isBusy = true;
    this.#busyAt = now;
    if (isOutdated) this.#samples = this.#rate = this.#growth = 0;
    else {
      const time = now - this.#since;
      const isStalled = this.#done < Math.min(MIN_DONE, this.window);
      if (time < MIN_SAMPLE || isStalled) return;
      this.#sample(time);
    }
    if (this.#growth === 0) this.#isOverloaded = false;
    this.#since = now;
    this.#offered = this.#done = 0;
  }

  #sample(time: number): void {
    const { min, max } = this.#bounds;
    this.#samples++;
    this.#rate = Math.max(this.#done / time, DECAY * this.#rate);
    this.window = Math.max(min, Math.min(max, Math.ceil(LATENCY * this.#rate)));
    const excess = this.#offered / this.#done - 1;
    const change = excess > MIN_GROWTH
      ? Math.min(excess, MAX_GROWTH) * Math.min(time, MAX_SAMPLE)
      : -time;
    if (this.#growth === 0) this.#doneInGrowth = this.#timeOfGrowth = 0;
    this.#doneInGrowth += this.#done;
    this.#timeOfGrowth += time;
    this.#growth = Math.max(0, Math.min(LASTING, this.#growth + change));
  }
}
