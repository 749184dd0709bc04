/**
 * Renewals let an entry expire later, and lose against every other write, also against one that
 * the renewing node has not received yet: who logs out stays logged out.
 *
 * So a renewal has the time of the write that it renews, and only a higher counter. The counter
 * stands for the additional time that the entry has got since that write, in steps: of a second
 * at first, and of 1/2,200 of the additional time later. Of two renewals, the longer one wins.
 */
import { COUNTERS } from "../hlc.ts";

/** Number of steps of a second. Those that follow grow with the additional time. */
const SECONDS = 2_200;
/** Highest counter of a renewal. The odd one after it is free for the deletion when it expires. */
const LAST = 65_534;

/** A renewal of an entry. */
export interface Renewal {
  /** The counter of its timestamp. */
  readonly counter: number;
  /** The time at which the entry expires then. */
  readonly expires: number;
}

/**
 * Returns the renewal of an entry until a time, or a step later.
 *
 * @param counter The counter of the entry.
 * @param expires The time at which it expires now.
 * @returns `null` if no higher counter is left: after ten years.
 */
export function renew(
  counter: number,
  expires: number,
  until: number,
): Renewal | null {
  const step = Math.ceil(Math.max(0, counter - COUNTERS) / 2);
  const first = expires - timeOf(step);
  const next = Math.max(step + 1, stepOf(until - first));
  const renewed = COUNTERS + 2 * next;
  if (renewed > LAST) return null;
  return { counter: renewed, expires: Math.ceil(first + timeOf(next)) };
}

/** Returns the additional time after a number of steps, in ms. */
function timeOf(step: number): number {
  const seconds = step <= SECONDS
    ? step
    : SECONDS * Math.exp(step / SECONDS - 1);
  return 1_000 * seconds;
}

/** Returns the number of steps for an additional time in ms. */
function stepOf(time: number): number {
  const seconds = time / 1_000;
  return Math.ceil(
    seconds <= SECONDS ? seconds : SECONDS * (1 + Math.log(seconds / SECONDS)),
  );
}
