/**
 * The count of one key: a sliding window in slices. It is a state-based CRDT, so replicas can exchange it
 * in any order and any number of times.
 */
import { type Hit, MAX_WINDOW, type Taken } from "./counts.ts";
import type { RateLimitRule } from "./types.ts";

/** Number of slices of a window. A request counts for up to one slice longer than the window. */
export const SLICES = 20;
/** Maximum number of slices of a key. Beyond it, one that was reset is dropped, or else the oldest. */
export const MAX_SLICES = 128;

/** Requests that expire together. All numbers only grow, so merging takes the maximum. */
export interface Slice {
  readonly id: number;
  /** Time at which it expires, in ms. */
  end: number;
  taken: number;
  /** Exceeds `taken` after a reset. The slice stays, so that stale replicas cannot bring it back. */
  returned: number;
}

/** The server that counts. */
export interface Writer {
  /** Returns the id of a new slice. */
  newId(): number;
  /** Returns `true` for the id of a slice that this server has created. */
  owns(id: number): boolean;
}

/** The count of one key. */
export class Tally {
  /** The earliest end first. */
  slices: readonly Slice[];
  /** The limit of the last hit on this server, which may differ from key to key. */
  limit: number | undefined;

  constructor(slices: readonly Slice[] = []) {
    this.slices = slices;
  }

  /** Number of requests that count. */
  get used(): number {
    return this.slices.reduce((sum, slice) => sum + countOf(slice), 0);
  }

  /** Time at which the last slice expires, or `null` if there is none. */
  get end(): number | null {
    return this.slices.findLast(isLive)?.end ?? null;
  }

  /** Drops the slices that have expired. */
  expire(now: number): void {
    if ((this.slices[0]?.end ?? Infinity) > now) return;
    this.slices = this.slices.filter(({ end }) => end > now);
  }

  /** Takes from a sliding window. A refused call does not count. */
  take(
    { limit, window }: RateLimitRule,
    count: number,
    now: number,
    writer: Writer,
  ): Taken {
    this.expire(now);
    const { used } = this;
    const isAllowed = used + count <= limit;
    if (isAllowed && count > 0) {
      const end = now + window + Math.ceil(window / SLICES);
      this.#add(count, now + window, end, writer);
    }
    const wait = isAllowed ? 0 : this.#freeAt(used + count - limit) - now;
    return {
      isAllowed,
      limit,
      remaining: Math.max(0, limit - used - (isAllowed ? count : 0)),
      resetAfter: (this.end ?? now) - now,
      retryAfter: Math.min(window, wait),
    };
  }

  /** Counts in a fixed window, also above the limit. */
  hit(
    { limit, window, penalty }: Hit,
    count: number,
    now: number,
    writer: Writer,
  ): Taken {
    this.expire(now);
    if (count > 0) this.limit = limit;
    if (count > 0) this.#add(count, now, now + window, writer);
    const hits = this.used;
    const isAllowed = hits <= limit;
    if (!isAllowed && count > 0 && penalty !== "none") {
      const factor = penalty === "double" ? 2 ** (hits - limit - 1) : 1;
      const end = now + Math.min(window * factor, MAX_WINDOW);
      for (const slice of this.slices) slice.end = Math.max(slice.end, end);
    }
    const resetAfter = (this.end ?? now) - now;
    const remaining = Math.max(0, limit - hits);
    const retryAfter = isAllowed ? 0 : resetAfter;
    return { isAllowed, limit, remaining, resetAfter, retryAfter, hits };
  }

  /** Stops counting the latest requests. */
  giveBack(count: number): void {
    let left = count;
    for (const slice of this.slices.toReversed()) {
      const given = Math.min(countOf(slice), left);
      slice.returned += given;
      left -= given;
    }
  }

  /** Stops counting all requests. */
  reset(): void {
    for (const slice of this.slices) slice.returned = slice.taken + 1;
  }

  /** Adds what another replica knows. */
  merge(others: readonly Slice[]): void {
    const added: Slice[] = [];
    for (const other of others) {
      const own = this.slices.find(({ id }) => id === other.id);
      if (!own) added.push(other);
      else {
        own.end = Math.max(own.end, other.end);
        own.taken = Math.max(own.taken, other.taken);
        own.returned = Math.max(own.returned, other.returned);
      }
    }
    const all = this.slices.concat(added).sort((a, b) => a.end - b.end);
    if (all.length > MAX_SLICES) {
      all.splice(Math.max(0, all.findIndex((slice) => !isLive(slice))), 1);
    }
    this.slices = all.slice(-MAX_SLICES);
  }

  /** Adds to a slice that ends after `after`, or else to a new one with this `end`. */
  #add(count: number, after: number, end: number, writer: Writer): void {
    const open = this.slices.filter((one) => isLive(one) && one.end > after);
    // Merging loses increments that two servers make to one slice, so each has its own while there is room.
    const slice = this.slices.length < MAX_SLICES / 2
      ? open.findLast(({ id }) => writer.owns(id))
      : open.at(-1);
    if (slice) return void (slice.taken += count);
    const id = writer.newId();
    this.merge([{
      id,
      end: open.at(-1)?.end ?? end,
      taken: count,
      returned: 0,
    }]);
  }

  /** Returns the time at which this many requests have expired. */
  #freeAt(count: number): number {
    let free = 0;
    const slice = this.slices.find((one) => (free += countOf(one)) >= count);
    return slice?.end ?? Infinity;
  }
}

/** Returns the number of requests of a slice that count. */
export function countOf({ taken, returned }: Slice): number {
  return Math.max(0, taken - returned);
}

function isLive({ taken, returned }: Slice): boolean {
  return returned <= taken;
}
