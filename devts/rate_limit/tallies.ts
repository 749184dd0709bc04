/** A bounded table of counts. A flood of other keys must not free a key that has used up its limit. */
import type { Evictions, Hit, Taken } from "./counts.ts";
import type { Tally } from "./tally.ts";
import type { RateLimitRule } from "./types.ts";

/** Share of the keys that is evicted at once, as choosing them reads all. */
const BATCH = 1 / 100;
/** Time without evictions after too few keys could be evicted, in ms. */
const PAUSE = 1_000;

/** The counts by their keys. When it is full, it evicts the lowest ones, and of those the least recently used. */
export class Tallies {
  readonly #entries = new Map<string, Tally>();
  readonly #rule: RateLimitRule;
  readonly #evictions: Evictions;
  readonly #onEvict: ((key: string) => void) | undefined;
  #pausedUntil = -Infinity;

  constructor(
    rule: RateLimitRule,
    evictions: Evictions,
    onEvict?: (key: string) => void,
  ) {
    this.#rule = rule;
    this.#evictions = evictions;
    this.#onEvict = onEvict;
  }

  /** The entries, the least recently set one first. */
  get entries(): ReadonlyMap<string, Tally> {
    return this.#entries;
  }

  /** Returns true if a key can be set. Evicts others for it, unless all have used up their limit. */
  makeRoom(key: string, now: number): boolean {
    const { maxKeys } = this.#evictions;
    if (this.#entries.size < maxKeys || this.#entries.has(key)) return true;
    if (now >= this.#pausedUntil) this.#evict(Math.ceil(maxKeys * BATCH), now);
    return this.#entries.size < maxKeys;
  }

  /** Returns the result for a key for which there is no room. */
  refuse(hit?: Hit | null): Taken {
    this.#evictions.refuse();
    const { limit, window } = hit ?? this.#rule;
    const times = { resetAfter: window, retryAfter: window };
    return {
      isAllowed: false,
      limit,
      remaining: 0,
      ...times,
      ...hit && { hits: limit + 1 },
    };
  }

  set(key: string, tally: Tally): void {
    this.#entries.delete(key);
    this.#entries.set(key, tally);
  }

  delete(key: string): void {
    this.#entries.delete(key);
  }

  #evict(count: number, now: number): void {
    const shareOf = (tally: Tally): number => {
      tally.expire(now);
      return tally.used / (tally.limit ?? this.#rule.limit);
    };
    const shares = Float64Array.from(this.#entries.values(), shareOf);
    const lowest = shares.filter((share) => share < 1).sort().subarray(
      0,
      count,
    );
    if (lowest.length < count) this.#pausedUntil = now + PAUSE;
    const highest = lowest.at(-1) ?? -1;
    let ties = lowest.length - lowest.indexOf(highest);
    let at = 0;
    for (const key of this.#entries.keys()) {
      const share = shares[at++] ?? 1;
      if (!(share < highest || share === highest && ties-- > 0)) continue;
      this.#entries.delete(key);
      if (share > 0) this.#evictions.add();
      this.#onEvict?.(key);
    }
  }
}
