/**
 * The results of calls with an idempotency key. Any node may repeat such a call, so no caller can confirm
 * its result, which expires instead. Its row is that of any other result:
 * the key takes the place of the caller, and the time of day that of the number. The timeout has a
 * hash of the arguments.
 *
 * A call of the gateway names its user. A user may take three quarters of the room that the others leave, so
 * that some is always left for the next one.
 */

/** First character of the caller of such a call. Other callers are numbers in base 36. */
export const KEYED = "=";
/** Time for which a result is kept, and the same while the table is full, in ms. */
export const KEEP = 600_000;
const MIN_KEEP = 60_000;
/** Maximum number of results of an object, and their length in bytes. */
const MAX_RESULTS = 100_000;
const MAX_BYTES = 32 * 2 ** 20;
/** Part of the room that one user may take. */
const MAX_SHARE = 0.75;
/** Shortest interval between two searches for old results, in ms. */
const SWEEP = 1_000;

/** Returns true if a caller stands for an idempotency key. */
export function isKeyed(caller: string): boolean {
  return caller[0] === KEYED;
}

/** A stored result. */
export interface StoredResult {
  /** Position of its row among those of all results. */
  readonly position: number;
  readonly row: Uint8Array;
  /** Start of the result in the row. There is none if the call still runs. */
  readonly start: number;
}

interface KeyedResult extends StoredResult {
  /** Time of the call on the clock of this node, in ms. */
  readonly at: number;
  /** The stored time of its expiry, in ms since 1970. */
  readonly expiry: number;
  readonly share: string | undefined;
}

/** The results of a key, as those with an idempotency key use them. */
export interface KeyedOwner {
  /** Returns true if a hold keeps the result of a caller. */
  isHeld(caller: string): boolean;
  /** Returns true if a result has expired whose time ended `overdue` ms ago. An outage delays that. */
  hasExpired(overdue: number): boolean;
  /** Deletes the row of a result, and its hold. */
  deleted(caller: string, position: number): void;
}

/** The use of a limited amount, in all and by each user. */
class Usage {
  readonly #limit: number;
  readonly #shares = new Map<string, number>();
  /** Without what a user has beyond the largest share: calls that run at once pass the check together. */
  #total = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  hasRoom(share: string | undefined): boolean {
    const own = share === undefined ? 0 : this.#shares.get(share) ?? 0;
    const ofOthers = this.#total - this.#counted(own);
    return own < MAX_SHARE * (this.#limit - ofOthers);
  }

  add(share: string | undefined, amount: number): void {
    if (share === undefined) return void (this.#total += amount);
    const before = this.#shares.get(share) ?? 0;
    const after = before + amount;
    this.#total += this.#counted(after) - this.#counted(before);
    if (after > 0) this.#shares.set(share, after);
    else this.#shares.delete(share);
  }

  #counted(own: number): number {
    return Math.min(own, MAX_SHARE * this.#limit);
  }
}

/** The results of an object's calls with an idempotency key. */
export class KeyedResults {
  /** Time from which all have expired, in ms. */
  neededUntil = -Infinity;
  /** The oldest first, if `#isSorted`. */
  #results = new Map<string, KeyedResult>();
  #isSorted = true;
  readonly #count = new Usage(MAX_RESULTS);
  readonly #bytes = new Usage(MAX_BYTES);
  #sweptAt = -Infinity;
  /** The users that have lacked room since the last search for old results. */
  readonly #crowded = new Set<string | undefined>();
  readonly #owner: KeyedOwner;

  constructor(owner: KeyedOwner) {
    this.#owner = owner;
  }

  get(caller: string): StoredResult | undefined {
    return this.#results.get(caller);
  }

  set(
    caller: string,
    result: KeyedResult,
  ): void {
    const { row, at, share } = result;
    this.#remove(caller);
    this.#results.set(caller, result);
    this.#count.add(share, 1);
    this.#bytes.add(share, row.length);
    if (at + KEEP < this.neededUntil) this.#isSorted = false;
    else this.neededUntil = at + KEEP;
  }

  /** Deletes old results. Returns false if there is no room for another one of this user. */
  hasRoom(share: string | undefined, now: number): boolean {
    if (!this.#fits(share)) this.#crowded.add(share);
    this.expire(now);
    return this.#fits(share);
  }

  /**
   * Deletes old results: after `MIN_KEEP` those of users that lack room, and all while the table is full. Held results
   * go only if that frees too little, the oldest first.
   */
  expire(now: number): void {
    if (now - this.#sweptAt < SWEEP) return;
    this.#sweptAt = now;
    if (!this.#isSorted) {
      const all = [...this.#results].sort(([, a], [, b]) => a.at - b.at);
      this.#results = new Map(all);
      this.#isSorted = true;
    }
    const isFull = !this.#fits(undefined);
    const needsRoom = isFull || this.#crowded.size > 0;
    for (const [caller, { at, share }] of this.#results) {
      const hasExpired = this.#owner.hasExpired(now - KEEP - at);
      if (needsRoom ? at > now - MIN_KEEP : !hasExpired) break;
      // A result without a user may be anybody's, from before a failover.
      const isDue = isFull || hasExpired || share === undefined ||
        this.#crowded.has(share);
      if (isDue && !this.#owner.isHeld(caller)) this.delete(caller);
    }
    this.#crowded.clear();
    // This must make room for all calls until the next search.
    let left = this.#fits(undefined) ? 0 : Math.ceil(this.#results.size / 4);
    for (const [caller, { at }] of this.#results) {
      if (left-- <= 0 || at > now - MIN_KEEP) break;
      this.delete(caller);
    }
  }

  delete(caller: string): void {
    const result = this.#results.get(caller);
    if (!result) return;
    this.#remove(caller);
    this.#owner.deleted(caller, result.position);
  }

  /** Returns the earliest stored expiry, in ms since 1970; `Infinity` if there is no result without a hold. */
  firstExpiry(): number {
    return this.#results.entries()
      .filter(([caller]) => !this.#owner.isHeld(caller))
      .reduce((first, [, { expiry }]) => Math.min(first, expiry), Infinity);
  }

  /** Deletes the results whose stored expiry has passed by a time in ms since 1970. */
  deleteExpired(timeOfDay: number): void {
    for (const [caller, { expiry }] of this.#results) {
      if (
        this.#owner.hasExpired(timeOfDay - expiry) &&
        !this.#owner.isHeld(caller)
      ) {
        this.delete(caller);
      }
    }
    if (this.#results.size === 0) this.neededUntil = -Infinity;
  }

  #fits(share: string | undefined): boolean {
    return this.#count.hasRoom(share) && this.#bytes.hasRoom(share);
  }

  #remove(caller: string): void {
    const result = this.#results.get(caller);
    if (!result) return;
    this.#results.delete(caller);
    this.#count.add(result.share, -1);
    this.#bytes.add(result.share, -result.row.length);
  }
}
