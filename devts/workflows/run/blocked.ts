/** When blocked runs try again. A bad deploy can block millions, so they back off. `takeover.ts` also wakes them on each new owner. */

/** Shortest and longest pause of a blocked run, in ms. Jitter takes up to half of it off. */
const MIN_PAUSE = 60_000;
const MAX_PAUSE = 3_600_000;

/** Returns the pause of a run that has been blocked for `time` ms. */
export function blockedPause(time: number, random: () => number): number {
  return Math.min(Math.max(MIN_PAUSE, time), MAX_PAUSE) * (1 - random() / 2);
}
