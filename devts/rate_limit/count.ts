/** The count of one user. */
import { KeyedObject, type ObjectClass } from "@devts/node/objects";
import type { RateLimitResult, RateLimitRule } from "./types.ts";

/** Number of parts of a window. What was taken leaves the window by whole parts. */
const PARTS = 20;
/** Difference of the clocks of two servers that the limit withstands, in ms. */
const MAX_DRIFT = 60_000;

/** Calls of `take` in a part of the window. They leave the window together. */
interface Part {
  /** End of the part, in ms since 1970, by the clock of the owner. */
  readonly until: number;
  /** The owner. Another one may have another clock. */
  readonly token: number;
  /** At most this number was taken. */
  count: number;
}

function sumOf(parts: readonly Part[]): number {
  return parts.reduce((sum, { count }) => sum + count, 0);
}

/** Returns the class of the counts. `now` returns the time in ms since 1970. */
export function countClass(
  rule: RateLimitRule,
  now: () => number,
): ObjectClass<Count> {
  return class RateLimitCount extends Count {
    constructor() {
      super(rule, now);
    }
  };
}

/**
 * Counts the calls of one user. The owner counts each call in memory, and stores more than that: a reserve, so
 * that the next calls need no write. Before the count leaves memory, it stores the calls alone. If the owner fails,
 * the next one takes the whole reserve as used.
 */
export class Count extends KeyedObject {
  readonly #rule: RateLimitRule;
  /** Returns the time in ms since 1970. */
  readonly #now: () => number;
  /** Parts of the window with calls, the oldest first. */
  #parts: Part[];
  /** Sum of all parts. */
  #used: number;
  /** Time at which the next part leaves the window. */
  #nextEnd = 0;
  /** `true` if the stored parts are those in memory. */
  #isStored: boolean;
  /** Rest of the stored reserve, and the time until which it may be used. */
  #reserve = 0;
  #reservedUntil = 0;

  constructor(rule: RateLimitRule, now: () => number) {
    super();
    this.#rule = rule;
    this.#now = now;
    const { token } = this;
    const begun = now();
    const parts = this.store.get<readonly Part[]>("parts") ?? [];
    this.#isStored = parts.every((part) => part.token === token);
    this.#parts = parts.map((part) => {
      // Another owner may have another clock. It had stopped when this one began.
      const until = part.token === token
        ? part.until
        : Math.min(part.until + MAX_DRIFT, begun);
      return { until, token, count: part.count };
    });
    this.#used = sumOf(this.#parts);
  }

  take(count: number): RateLimitResult {
    const { limit, window } = this.#rule;
    const now = this.#expire();
    const used = this.#used;
    const isAllowed = used + count <= limit;
    if (isAllowed && count > 0) this.#add(count, limit - used - count, now);
    return {
      isAllowed,
      limit,
      remaining: limit - used - (isAllowed ? count : 0),
      resetAfter: this.#endOf(this.#parts.at(-1), now) - now,
      retryAfter: isAllowed
        ? 0
        : count > limit
        ? window
        : Math.min(window, this.#freeAt(used + count - limit, now) - now),
    };
  }

  giveBack(count: number): void {
    this.#expire();
    let left = count;
    for (const part of this.#parts.toReversed()) {
      const given = Math.min(part.count, left);
      part.count -= given;
      left -= given;
    }
    this.#used -= count - left;
    this.#isStored &&= left === count;
  }

  reset(): void {
    this.#parts = [];
    this.#used = 0;
    this.#reserve = 0;
    this.#isStored = true;
    this.store.clear();
  }

  override onIdle(): void {
    const now = this.#expire();
    if (this.#used === 0) this.reset();
    else if (!this.#isStored) {
      this.#store(0, now);
      this.setAlarm(this.#endOf(this.#parts.at(-1), now));
    }
  }

  override onAlarm(): void {
    const now = this.#expire();
    const last = this.#parts.at(-1);
    if (last) this.setAlarm(this.#endOf(last, now));
    else this.reset();
  }

  /** Time at which a part leaves the window. */
  #endOf(part: Part | undefined, now: number): number {
    return part ? part.until + this.#rule.window : now;
  }

  /** Forgets the parts that have left the window. Returns the time. */
  #expire(): number {
    const now = this.#now();
    if (now < this.#nextEnd) return now;
    this.#parts = this.#parts.filter((part) => this.#endOf(part, now) > now);
    this.#used = sumOf(this.#parts);
    const ends = this.#parts.map((part) => this.#endOf(part, now));
    this.#nextEnd = Math.min(...ends);
    return now;
  }

  /** Time at which this number is free again. */
  #freeAt(count: number, now: number): number {
    let free = 0;
    const part = this.#parts.find((part) => (free += part.count) >= count);
    return this.#endOf(part, now);
  }

  /** Counts a call, and stores it with a new reserve if the last one does not cover it. */
  #add(count: number, free: number, now: number): void {
    const { limit, window } = this.#rule;
    const last = this.#parts.at(-1);
    if (last && now < last.until) last.count += count;
    else {
      const until = now + Math.ceil(window / PARTS);
      const part = { until, token: this.token, count };
      this.#parts.push(part);
      this.#nextEnd = Math.min(this.#nextEnd, this.#endOf(part, now));
    }
    this.#used += count;
    if (count <= this.#reserve && now < this.#reservedUntil) {
      this.#reserve -= count;
      return;
    }
    const share = Math.ceil(limit / PARTS) - count;
    this.#store(Math.max(0, Math.min(free, share)), now);
    if (this.alarm === null) this.setAlarm(now + window);
  }

  /** Stores all parts, and a reserve for calls within the next window. */
  #store(reserve: number, now: number): void {
    const until = now + this.#rule.window;
    const parts = [...this.#parts];
    if (reserve > 0) parts.push({ until, token: this.token, count: reserve });
    this.store.set("parts", parts);
    this.#reserve = reserve;
    this.#reservedUntil = until;
    this.#isStored = reserve === 0;
  }
}
