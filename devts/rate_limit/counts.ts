/** The interface between `rateLimit()`, its two ways of keeping counts, and the adapters. */
import type { Logger } from "@devts/node";
import type { RateLimitCounters, RateLimitResult } from "./types.ts";

/** Longest window, in ms: a leap year. */
export const MAX_WINDOW = 366 * 86_400_000;

/** A request as the middlewares count it: in a fixed window that starts with the first one, refused or not. */
export interface Hit {
  readonly limit: number;
  readonly window: number;
  /** Effect of a request above the limit on the window: none, restart it, or restart and double it. */
  readonly penalty: "none" | "restart" | "double";
}

/** An operation on the count of a key. */
export type Operation =
  /** With a `hit`, counts by its rule instead of the sliding window. */
  | { readonly kind: "take"; readonly count: number; readonly hit?: Hit }
  | { readonly kind: "giveBack"; readonly count: number }
  | { readonly kind: "reset" };

/** The result of taking. */
export interface Taken extends RateLimitResult {
  /** Number of requests in the window. Only a {@linkcode Hit} has it. */
  readonly hits?: number;
}

/** The counts of all keys of a limit. */
export interface Counts {
  readonly ready: Promise<void>;
  readonly counters: RateLimitCounters;
  take(key: string, count: number, hit?: Hit): Promise<Taken>;
  giveBack(key: string, count: number): Promise<void>;
  reset(key: string): Promise<void>;
}

/** The key under which a rate limit has its {@linkcode HitCounter}, in every bundled copy of devts. */
export const HITS: unique symbol = Symbol.for("devts.rateLimit.hits");

/** The interface of a rate limit for the adapters. */
export interface HitCounter {
  /** Identifies the limit on its node. */
  readonly name: string;
  /** Counts a request; with 0, only reads. */
  hit(key: string, count: 0 | 1, hit: Hit): Promise<Required<Taken>>;
}

/** Counts the keys that a full table has evicted or refused, and warns of the first of each. */
export class Evictions {
  count = 0;
  refused = 0;
  readonly #logger: Logger;
  readonly maxKeys: number;

  constructor(logger: Logger, maxKeys: number) {
    this.#logger = logger;
    this.maxKeys = maxKeys;
  }

  add(): void {
    if (this.count++ > 0) return;
    this.#logger.warn(
      `has ${this.maxKeys} keys, and forgets those with the lowest counts early; unless this is a scan of addresses, raise \`maxKeys\``,
    );
  }

  refuse(): void {
    if (this.refused++ > 0) return;
    this.#logger.warn(
      `has ${this.maxKeys} keys that have used up their limit, and refuses new ones until some expire; unless this is an attack, raise \`maxKeys\``,
    );
  }
}
