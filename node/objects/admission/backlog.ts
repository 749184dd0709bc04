/**
 * The accepted work of a node for one destination, such as an owner or a queue. It decides whether more is accepted.
 *
 * Work is refused if its expected wait exceeds its timeout, or if memory is short. If that goes on, and more work arrives
 * than ends, the feature is **overloaded**. A long backlog then only adds latency, which outlasts the peak. So work is
 * refused at a small part of its timeout, and work that has waited for twice that is **shed** in its turn.
 *
 * The rate is measured only while work waits, and only when work ends. So an outage is no overload, and calls wait for
 * a failover.
 */
import { HANDLER, isInSection } from "../../common/sections.ts";
import { isInMethod } from "../owner/calls/outgoing_calls.ts";
import type { Admission } from "./admission.ts";
import { NO_MEMORY } from "./gate.ts";

/** Shortest time of a sample, and the longest that counts for the rate, in ms. Busy servers answer in bursts. */
const MIN_SAMPLE = 250;
const MAX_SAMPLE = 3_000;
/** Amount that must end in a sample, unless the window is smaller. */
const MIN_DONE = 32;
/** Number of samples from which the rate refuses work. The first ones may include an outage, or cold code. */
const SAMPLES = 5;
/** Weight of the earlier samples in the mean. */
const DECAY = 0.9;
/** Time of excess from which a feature is overloaded, the most that a sample adds to it, and how long that holds, in ms. */
const LASTING = 1_500;
const MAX_EXCESS = 1_000;
const HOLD = 3_000;
/** Time after an overload in which an excess counts before it reaches a bound, in ms. A peak has lulls. */
const RELAPSE = 30_000;
/** Part of its timeout for which work may wait in an overload. */
const PATIENCE = 1 / 30;
/** Expected wait below which no timeout shows an overload, in ms. */
const LONG_WAIT = 20_000;
/** Time without waiting work after which the samples are outdated, in ms. */
const CALM = 1_000;
/** Time that the work under way should take, in ms. */
const LATENCY = 500;

const OVERLOADED =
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
  readonly admission: Admission;
  /** Amount of the work that waits or is under way. */
  size = 0;
  /** Amount that may be under way. It follows the rate, so that work waits here and not at the destination. */
  window: number;
  readonly #bounds: WindowBounds;
  /** `true` while work waits, and the last time at which that was seen, in ms. */
  #isBusy = false;
  #busyAt = -Infinity;
  /** The present sample: its start in ms, the amounts that were offered and answered, and whether a bound was reached. */
  #since = 0;
  #offered = 0;
  #done = 0;
  #isAtBound = false;
  /** The earlier samples: their number, and the weighted sums of their answers and of their times. */
  #samples = 0;
  #allDone = 0;
  #allTime = 0;
  /** Time for which more has arrived than has ended although a bound was reached, in ms. */
  #excess = 0;

  constructor(admission: Admission, bounds: WindowBounds) {
    this.admission = admission;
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
    const why = this.admission.gate.hasRoom(bytes, mustWait)
      ? mustWait ? this.#whyLate(timeout, ahead) : null
      : NO_MEMORY;
    if (why === null) return null;
    this.#offered += amount;
    if (why !== TOO_LATE) this.#isAtBound = true;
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
    const isOver = this.size < 1e-6 && this.#samples > 0 && !this.#isOverloaded;
    if (isOver) this.#forget();
  }

  /** Returns why work that has waited for a time, and has not begun, is refused now, or `null`. Both times are in ms. */
  shedding(waited: number, timeout: number): string | null {
    const isShed = waited > 2 * PATIENCE * timeout && this.#isOverloaded;
    return isShed ? OVERLOADED : null;
  }

  get #isOverloaded(): boolean {
    return this.admission.clock.now() < this.admission.overloadedUntil;
  }

  #whyLate(timeout: number, ahead: number): string | null {
    if (this.#samples < SAMPLES) return null;
    const wait = (ahead - this.window) * this.#allTime / this.#allDone;
    const isOverloaded = this.#busyAt < this.admission.overloadedUntil;
    const patience = isOverloaded ? PATIENCE * timeout : timeout;
    if (wait <= patience || isContinuation()) return null;
    return isOverloaded || wait > LONG_WAIT ? OVERLOADED : TOO_LATE;
  }

  /** Notes that work waits, and ends a sample once it is long enough. */
  #measure(): void {
    const now = this.admission.clock.now();
    const isOutdated = !this.#isBusy && now - this.#busyAt > CALM;
    this.#isBusy = true;
    this.#busyAt = now;
    if (isOutdated) this.#forget();
    else {
      const time = now - this.#since;
      const isStalled = this.#done < Math.min(MIN_DONE, this.window);
      if (time < MIN_SAMPLE || isStalled) return;
      this.#sampleRate(time);
      this.#sampleExcess(time, now);
    }
    this.#since = now;
    this.#offered = this.#done = 0;
    this.#isAtBound = false;
  }

  #forget(): void {
    this.#samples =
      this.#allDone =
      this.#allTime =
      this.#excess =
        0;
  }

  #sampleRate(time: number): void {
    const weight = this.#samples++ < 2 ? 0 : DECAY;
    this.#allDone = weight * this.#allDone + this.#done;
    this.#allTime = weight * this.#allTime + Math.min(time, MAX_SAMPLE);
    const fitting = Math.ceil(LATENCY * this.#allDone / this.#allTime);
    const { min, max } = this.#bounds;
    this.window = Math.max(min, Math.min(max, fitting));
  }

  #sampleExcess(time: number, now: number): void {
    const isRecent = now < this.admission.overloadedUntil + RELAPSE;
    const isExcess = (this.#isAtBound || isRecent) &&
      this.#offered > this.#done;
    const change = isExcess ? Math.min(time, MAX_EXCESS) : -time;
    this.#excess = Math.max(0, Math.min(LASTING, this.#excess + change));
    if (this.#excess === LASTING) this.admission.overloadedUntil = now + HOLD;
  }
}
