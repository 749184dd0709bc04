/** The count of one key, as an object with replicas. */
import { builtIn, SCANNED } from "@devts/node/objects/internal";
import { KeyedObject, type ObjectClass } from "@devts/node/objects";
import type { Hit, Taken } from "../counts.ts";
import type { Tallies } from "../tallies.ts";
import { countOf, SLICES, Tally } from "../tally.ts";
import type { RateLimitRule } from "../types.ts";

/** Maximum clock skew between two servers that the limit withstands, in ms. */
const MAX_DRIFT = 60_000;

/** A slice as it is stored. */
interface Part {
  /** Its end minus the window, in ms since 1970, by the clock of its owner. */
  readonly until: number;
  /** The token of that owner. Another one may have another clock. */
  readonly token: number;
  /** Upper bound of the number that was taken. */
  readonly count: number;
}

/** Dependencies that all counts of a limit share. */
export interface CountContext {
  readonly rule: RateLimitRule;
  /** Returns the time in ms since 1970. It does not step when the clock of the machine is set. */
  now(): number;
  /** Returns the time by which alarms fire. */
  wallClock(): number;
  /** The counts of all keys, if their storage is memory, which needs a bound. */
  readonly tallies: Tallies | null;
}

/** Returns the class of the counts. */
export function countClass(context: CountContext): ObjectClass<Count> {
  class RateLimitCount extends Count {
    static readonly [SCANNED] = true;

    constructor() {
      super(context);
    }
  }
  return builtIn(RateLimitCount, {
    isTransient: true,
    // With an order, a failover would interrupt the calls that the reserve has served.
    admitted: new Map([["take", "unordered"]]),
  });
}

/**
 * Counts the calls of one key. The owner counts in memory, and stores its count plus a reserve, so that
 * the next calls need no commit. Before an eviction, it stores the exact count. After a failover, the next
 * owner takes the whole reserve as used.
 */
export class Count extends KeyedObject {
  readonly #context: CountContext;
  readonly #tally: Tally;
  /** `true` if the stored count is exact. */
  #isStored: boolean;
  /** Rest of the stored reserve, and the time until which it may be used. */
  #reserve = 0;
  #reservedUntil = 0;

  constructor(context: CountContext) {
    super();
    this.#context = context;
    const { token } = this;
    const loadedAt = context.now();
    const parts = this.store.get<readonly Part[]>("parts") ?? [];
    this.#isStored = parts.every((part) => part.token === token);
    const slices = parts.map((part, id) => {
      // An earlier owner may have had another clock. It had stopped when this one started.
      const until = part.token === token
        ? part.until
        : Math.min(part.until + MAX_DRIFT, loadedAt);
      const end = until + context.rule.window;
      return { id, end, taken: part.count, returned: 0 };
    });
    this.#tally = new Tally(slices.sort((a, b) => a.end - b.end));
  }

  take(count: number, hit?: Hit | null): Taken {
    const { rule, now: clock, tallies } = this.#context;
    const now = clock();
    if (count > 0 && tallies?.makeRoom(this.key, now) === false) {
      return tallies.refuse(hit);
    }
    const tally = this.#tally;
    // An object has one owner at a time.
    const writer = {
      newId: () => Math.max(0, ...tally.slices.map(({ id }) => id)) + 1,
      owns: () => true,
    };
    const result = hit
      ? tally.hit(hit, count, now, writer)
      : tally.take(rule, count, now, writer);
    if (result.isAllowed && count > 0) this.#cover(count, result, now);
    else if (hit && count > 0) this.#isStored = false;
    if (tally.slices.length > 0) tallies?.set(this.key, tally);
    else tallies?.delete(this.key);
    return result;
  }

  giveBack(count: number): void {
    this.#tally.expire(this.#context.now());
    const { used } = this.#tally;
    this.#tally.giveBack(count);
    this.#isStored &&= used === this.#tally.used;
  }

  reset(): void {
    this.#tally.slices = [];
    this.#reserve = this.#reservedUntil = 0;
    this.#isStored = true;
    this.store.clear();
    this.#context.tallies?.delete(this.key);
  }

  override onIdle(): void {
    const now = this.#context.now();
    this.#tally.expire(now);
    if (this.#tally.slices.length === 0) this.reset();
    else if (!this.#isStored) {
      this.#store(0, now);
      this.#setExpiry(now);
    }
  }

  override onAlarm(): void {
    const now = this.#context.now();
    this.#tally.expire(now);
    if (this.#tally.end === null) this.reset();
    else this.#setExpiry(now);
  }

  /** Sets the alarm by the remaining time, as the two clocks differ after a step. */
  #setExpiry(now: number): void {
    const left = (this.#tally.end ?? now) - now;
    this.setAlarm(Math.ceil(this.#context.wallClock() + left));
  }

  /** Stores the count with a new reserve, unless the last reserve covers an allowed call. */
  #cover(count: number, { limit, remaining }: Taken, now: number): void {
    if (count <= this.#reserve && now < this.#reservedUntil) {
      this.#reserve -= count;
      return;
    }
    // Most keys are called once, and a reserve would cost them a second commit at their eviction.
    const isFirst = this.#reservedUntil === 0;
    const share = isFirst ? 0 : Math.ceil(limit / SLICES) - count;
    this.#store(Math.max(0, Math.min(remaining, share)), now);
    if (this.alarm === null) this.#setExpiry(now);
  }

  /** Stores all slices, and a reserve for calls within the next window. */
  #store(reserve: number, now: number): void {
    const { token } = this;
    const { window } = this.#context.rule;
    const until = now + window;
    const parts = this.#tally.slices.map((slice): Part => ({
      until: slice.end - window,
      token,
      count: countOf(slice),
    }));
    if (reserve > 0) parts.push({ until, token, count: reserve });
    this.store.set("parts", parts);
    this.#reserve = reserve;
    this.#reservedUntil = until;
    this.#isStored = reserve === 0;
  }
}
