/** The limits on the way of a call. Simulations make them smaller, to reach them. */
import type { WindowBounds } from "./backlog.ts";

/** Limits of the calls of one feature. */
export interface CallLimits {
  /** Bounds of the number of calls that one node has at one owner. */
  readonly window: WindowBounds;
  /** Maximum number of the methods of an object that run. */
  readonly running: number;
  /** Time without a new method after which those that fill an object count as stuck, in ms. */
  readonly stuck: number;
  /** Maximum number of the calls of a key that wait for its load, its alarm or its rows. */
  readonly waiting: number;
  /** Maximum number of its replies that wait for a commit. */
  readonly replies: number;
  /** Length of the kept results that one call stores, in bytes. The retry of a further one is interrupted. */
  readonly stored: number;
}

export const CALL_LIMITS: CallLimits = {
  window: { min: 64, max: 1_024 },
  running: 1_000,
  stuck: 2_000,
  waiting: 2_000,
  replies: 16_384,
  stored: 2 ** 20,
};
