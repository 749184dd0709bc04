/**
 * What becomes of a job, a message or a run that is there whenever a process crashes. Nobody knows which of the items
 * of that process has caused it, so each counts a **loss**. Further attempts keep them apart, until only one is left.
 */
import { backoff } from "@devts/routing/internal";

/** Number of losses from which an item is a **suspect**. A worker gets one at a time, so the next crash shows the cause. */
export const SUSPECT = 2;
/** Number of losses after which it fails. */
export const MAX_LOSSES = 10;

/**
 * Returns the pause of an item after a loss, in ms. It is random, as a process can have several workers, each with a
 * suspect. An item that misses one crash has fewer losses than their cause, and so outlasts it.
 */
export function pauseAfterLoss(losses: number, random: () => number): number {
  if (losses <= SUSPECT) return 0;
  return Math.ceil(random() * backoff(losses - SUSPECT, 1_000, 3_600_000));
}

/**
 * Returns for how long a running suspect keeps other suspects from its worker, in ms. One that hangs must not hold them
 * for ever. The time doubles with each loss, so that one that is only slow finishes at last.
 */
export function timeAlone(losses: number, lease: number): number {
  return lease * 2 ** (Math.min(losses, MAX_LOSSES) - SUSPECT);
}
