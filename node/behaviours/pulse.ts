/**
 * A feature without work still needs to know the time, and that the time of day was set or the machine has slept. The
 * **pulse** reads the clocks once a second for all features of a node, so that none needs a loop for that.
 */
import { perNode } from "./scope_internals.ts";
import { LeaseClock, type SystemClocks } from "../common/lease_clock.ts";
import { sharedTimers } from "../common/shared_timers.ts";

/** Interval of the beats, in ms. */
export const PULSE = 1_000;
/** Smallest change of the time of day against the monotonic clock that counts as a step, in ms. */
const STEP = 500;

interface Waiter {
  readonly due: number;
  readonly callback: () => void;
}

const ofNode = perNode((clocks: SystemClocks) => new Pulse(clocks));

/** Returns the pulse of a scope's node. It beats until all scopes that have asked for it have ended. */
export function pulseOf(
  scope: SystemClocks & { readonly signal: AbortSignal },
): Pulse {
  const pulse = ofNode(scope);
  pulse.beatUntil(scope.signal);
  return pulse;
}

/** The pulse of one node. */
export class Pulse {
  /** The times of the last beat and of the one before, in ms. */
  now = 0;
  before = 0;
  /** Each beat reads it, as it requires. */
  readonly leaseClock: LeaseClock;
  readonly #clocks: SystemClocks;
  readonly #users = new Set<AbortSignal>();
  readonly #waiters = new Set<Waiter>();
  /** No waiter is due before this time. */
  #earliest = Infinity;
  /** The lead of the time of day after its last step, in ms. */
  #lead = 0;
  #cancel = (): void => {};

  constructor({ clock, wallClock }: SystemClocks) {
    this.#clocks = { clock, wallClock };
    this.leaseClock = new LeaseClock(this.#clocks);
  }

  /** Beats at least until the signal aborts. */
  beatUntil(signal: AbortSignal): void {
    if (signal.aborted || this.#users.has(signal)) return;
    signal.addEventListener("abort", () => {
      this.#users.delete(signal);
      if (this.#users.size === 0) this.#cancel();
    });
    if (this.#users.add(signal).size > 1) return;
    this.now = this.before = this.#clocks.clock.now();
    this.#lead = this.#clocks.wallClock() - this.now;
    this.#plan();
  }

  /**
   * Calls back at the first beat after a delay in ms, or earlier, at the first one after a step of the time of day.
   * Returns a function that cancels that.
   */
  after(delay: number, callback: () => void): () => void {
    const waiter = { due: this.#clocks.clock.now() + delay, callback };
    this.#waiters.add(waiter);
    this.#earliest = Math.min(this.#earliest, waiter.due);
    return () => void this.#waiters.delete(waiter);
  }

  #plan(): void {
    const timers = sharedTimers(this.#clocks.clock);
    this.#cancel = timers.after(PULSE, () => this.#beat());
  }

  #beat(): void {
    this.#plan();
    this.leaseClock.now();
    this.before = this.now;
    const now = this.now = this.#clocks.clock.now();
    const lead = this.#clocks.wallClock() - now;
    const hasStepped = Math.abs(lead - this.#lead) >= STEP;
    if (!hasStepped && now < this.#earliest) return;
    for (const waiter of [...this.#waiters]) {
      const isDue = hasStepped || waiter.due <= now;
      if (isDue && this.#waiters.delete(waiter)) waiter.callback();
    }
    // This comes last, so that the next beat calls the rest if a callback throws.
    if (hasStepped) this.#lead = lead;
    this.#earliest = Infinity;
    for (const { due } of this.#waiters) {
      if (due < this.#earliest) this.#earliest = due;
    }
  }
}
