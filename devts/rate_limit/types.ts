/** The rule of a limit, and the result of a call. */
import type { ObjectCounters } from "@devts/node/objects";

/** How often something is allowed. */
export interface RateLimitRule {
  /** Maximum number within any time as long as the window. */
  readonly limit: number;
  /** Length of the window, in ms. */
  readonly window: number;
}

/** Whether something is allowed, and what remains. */
export interface RateLimitResult {
  /** `true` if it is allowed. */
  readonly isAllowed: boolean;
  /** Number that the rule allows in a window. */
  readonly limit: number;
  /** Number that is still allowed now. */
  readonly remaining: number;
  /** Time until the whole limit is available again, in ms. */
  readonly resetAfter: number;
  /** Time until the same call may be allowed, in ms; 0 if it was. */
  readonly retryAfter: number;
}

/** Counters of a rate limit on one node. They are in `/metrics`. `objects` counts the keys in memory. */
export interface RateLimitCounters extends ObjectCounters {
  /** Number of keys whose count was forgotten early, because the node had `maxKeys`. */
  readonly evicted: number;
  /** Number of calls that were refused because all `maxKeys` keys had used up their limit. */
  readonly refusedKeys: number;
}
