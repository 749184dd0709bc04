/** Notices that the time of day was set back. Alarms do not: they wait for their time to come again. */
import type { Clock } from "@devts/routing";
import { pause } from "@devts/routing/clock";

/** Smallest step that counts, and the interval of the checks, in ms. */
export const CLOCK_STEP = 1_000;

/** The clocks of a node. */
export interface Clocks {
  readonly clock: Pick<Clock, "after">;
  /** Returns the time of day, in ms since 1970. */
  readonly wallClock: () => number;
}

/** Calls back soon after each step back, until the signal aborts. */
export async function watchClock(
  { clock, wallClock }: Clocks,
  signal: AbortSignal,
  onStep: () => void,
): Promise<void> {
  for (let last = wallClock();;) {
    await pause(clock, CLOCK_STEP, signal);
    if (signal.aborted) return;
    const now = wallClock();
    if (now < last) onStep();
    last = now;
  }
}
