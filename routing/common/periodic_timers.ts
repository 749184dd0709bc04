import type { MembershipContext } from "../types.ts";

/** Timers for periodic work, which fire early in order to share a wake-up of the process. All times are in ms. */
export interface PeriodicTimers {
  /** Counts all intervals from this time. Returns false if another node with the same clock has chosen one. */
  alignTo(time: number): boolean;
  /** Returns the time at which a timer with this interval would fire. */
  next(interval: number): number;
  /** Calls back within the interval. Returns a function that cancels that. */
  after(interval: number, callback: () => void): () => void;
}

/** The context that a node gives its membership. */
export interface NodeMembershipContext extends MembershipContext {
  /** The timers that the rest of the node uses. */
  readonly timers?: PeriodicTimers;
}
