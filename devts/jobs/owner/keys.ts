/**
 * Enforces `perKey` and `ratePerKey`. A ready job that its key does not admit is blocked: it moves to a lane of
 * that key, where no other job has to pass it. Once the key admits a job again, its first blocked one returns to
 * the ready jobs, as its front.
 *
 * Invariant after `review`: a key with blocked jobs has a front, or waits for an event that reviews it again: the
 * end of an attempt or of a retry, its wake, or a read.
 */
import type { KeyStore } from "@devts/node/objects/internal";
import type { QueueRules } from "../options.ts";
import { KEY_RATE, type RateRow } from "../rows.ts";
import type { Entry } from "./entry.ts";
import { Key, type KeyRow, type Wake } from "./key.ts";
import { BY_TURN, Order, type Sorting } from "./order.ts";
import { RateWindow } from "./rate.ts";
import type { Sizes } from "./sizes.ts";

/** The order in which keys wake. */
export const BY_WAKE: Sorting<Wake> = {
  rankOf: ({ at }) => at,
  compare: (a, b) => a.at - b.at || a.number - b.number,
  has: (wake) => wake.key.wake === wake,
};

/** Time after which a key wakes if it waits for something that the next owner would not know of, in ms. */
const AFTER_FAILOVER = 1_000;

/** Options of {@linkcode Keys}. */
export interface KeysContext {
  readonly rules: QueueRules;
  readonly sizes: Sizes;
  /** Returns the time of day, in ms since 1970. */
  readonly wallClock: () => number;
}

/** The queue of {@linkcode Keys}. */
export interface KeysOwner {
  /** Returns the stored row of a key that is not in memory, if it has one. */
  readKey(name: string): KeyRow | undefined;
  /** Returns true if stored keys may have been reviewed under other options. */
  hasUnreviewed(): boolean;
  /** Returns true if the tenants in the rows of keys are outdated. */
  hasOutdatedTenants(): boolean;
  /** Makes a blocked job ready. */
  unblock(entry: Entry): void;
}

/** The keys that are in memory. */
export class Keys {
  readonly all = new Map<string, Key>();
  readonly wakes = new Order(BY_WAKE);
  /** Number of the last wake. */
  lastWake = 0;
  /** Keys whose first blocked job is cold, and is needed now or when an attempt ends. */
  readonly unread = new Set<Key>();
  /** Those of them that admit a job. No other job may start, as theirs may come first. */
  readonly #stalled = new Set<Key>();
  /** Keys that `review` must look at. Only those with lanes, a rate or a wake can need that. */
  readonly #unreviewed = new Set<Key>();
  /** Keys whose rows may be out of date, or that may hold nothing any more. */
  #changed: Key[] = [];
  /** The key that `get` has returned last. Each change of a job asks for its key several times. */
  #last: Key | null = null;
  readonly #store: KeyStore;
  readonly #owner: KeysOwner;
  readonly #context: KeysContext;

  constructor(store: KeyStore, owner: KeysOwner, context: KeysContext) {
    this.#store = store;
    this.#owner = owner;
    this.#context = context;
  }

  /** Returns a key. In a long queue, its rows must be known. */
  get(name: string): Key {
    if (this.#last?.name === name) return this.#last;
    return this.#last = this.all.get(name) ?? this.#add(name);
  }

  #add(name: string): Key {
    const key = new Key(name);
    this.all.set(name, key);
    const row = this.#owner.readKey(name);
    if (row) {
      key.restore(row);
      if (this.#owner.hasOutdatedTenants()) key.tenanted = 0;
      // A retry may be the front only because it had reserved the key.
      if (key.retries > 0 && this.#owner.hasUnreviewed()) key.front = null;
      if (key.wake) this.wakes.admit(key.wake);
      this.restoreRate(name);
    }
    this.touch(key);
    return key;
  }

  /** Continues with the stored attempts of a key. */
  restoreRate(name: string): void {
    const row = this.#store.get<RateRow>(KEY_RATE + name);
    if (!row) return;
    const key = this.get(name);
    key.starts = this.#newWindow(key, row);
    if (!key.starts) this.#store.delete(KEY_RATE + name);
    this.touch(key);
  }

  /** Notes a change of a key, which the next `review` acts on. */
  touch(key: Key): void {
    if (key.lanes || key.starts || key.wake) this.#unreviewed.add(key);
    if (key.isChanged) return;
    key.isChanged = true;
    this.#changed.push(key);
  }

  /** Does so for all keys in memory. */
  touchAll(): void {
    for (const key of this.all.values()) this.touch(key);
  }

  /** Counts an open job that comes into memory, with `change` 1, or leaves it, with -1. */
  count(
    { key: name, isRetry, tenant }: Entry,
    change: 1 | -1,
    isCold: boolean,
  ): void {
    const key = this.get(name);
    key.cached += change;
    if (isRetry && !isCold) key.retries += change;
    if (tenant !== null && !isCold && change < 0) key.tenanted--;
    this.touch(key);
  }

  /** Returns the tenant of an open job, and counts the job for it unless it was cold. */
  tenantOf({ key: name, group }: Entry, isCold: boolean): string {
    if (name === "") return group;
    const key = this.get(name);
    if (!isCold && key.tenanted++ === 0) key.tenant = group || name;
    this.touch(key);
    return key.tenant;
  }

  /** Counts an attempt that starts, with `change` 1, or ends, with -1. */
  countRunning(name: string, change: 1 | -1): void {
    const key = this.get(name);
    key.running += change;
    if (key.running === 0) key.hasStrayAttempt = false;
    this.touch(key);
  }

  /** Notes that an attempt counts for a key, although its job is gone or has another one. */
  stray(name: string): void {
    const key = this.get(name);
    key.hasStrayAttempt = true;
    this.touch(key);
  }

  /** Counts an attempt for `ratePerKey`. */
  countStart(name: string, now: number): void {
    if (name === "" || !this.#context.rules.ratePerKey) return;
    const key = this.get(name);
    key.starts ??= this.#newWindow(key, []);
    key.starts?.add(1, now);
    this.touch(key);
  }

  /** Returns true if `perKey` lets a job of a key start. Only `perKey: 1` reserves the key for its retries. */
  hasSlot(key: Key, isRetry: boolean): boolean {
    return key.running < this.#context.rules.perKey &&
      (isRetry || !this.#isReserved(key));
  }

  /** Returns true if the first ready job of the queue may start. */
  admits(entry: Entry): boolean {
    const key = this.get(entry.key);
    return this.hasSlot(key, entry.isRetry) && !key.lacksFront &&
      (!key.starts || key.starts.room(this.#context.wallClock()) > 0);
  }

  /**
   * Returns true if a job that becomes ready is blocked from the start. Otherwise, the first job of another key
   * would wait until a million jobs of a busy one had been read and blocked.
   */
  blocksAtOnce(entry: Entry): boolean {
    const { rules: { perKey, ratePerKey }, sizes } = this.#context;
    const key = this.get(entry.key);
    if (key.hasBlocked) return !key.isBeforeFront(entry);
    return key.cached > sizes.crowd && (perKey < Infinity || !!ratePerKey);
  }

  /** Moves a ready job to a lane of its key. */
  block(entry: Entry): void {
    const key = this.get(entry.key);
    if (key.isBeforeFront(entry)) key.front = null;
    entry.place = "blocked";
    key.lane(entry.isRetry).add(entry);
    this.leaveReady(entry);
  }

  /** Notes that a job is no longer among the ready ones of the queue. */
  leaveReady(entry: Entry): void {
    const key = this.get(entry.key);
    if (key.front?.[1] === entry.number) key.front = null;
    this.touch(key);
  }

  /** Reviews the keys whose time has come. */
  advance(now: number): void {
    const { wakes } = this;
    for (let wake = wakes.first; wake && wake.at <= now; wake = wakes.first) {
      this.touch(wake.key);
      this.#setWake(wake.key, Infinity);
    }
  }

  /** Forgets the attempts of the keys that wake first, until at most `max` have any. */
  limitRates(max: number): void {
    const { wakes } = this;
    for (let one = wakes.first; one && wakes.length > max; one = wakes.first) {
      this.#dropRate(one.key);
      this.#setWake(one.key, Infinity);
      this.touch(one.key);
    }
  }

  /** Gives a front to each changed key that admits a job. Returns false if some key needs a read for that. */
  review(): boolean {
    if (this.#unreviewed.size > 0) {
      const now = this.#context.wallClock();
      for (const key of this.#unreviewed) this.#review(key, now);
      this.#unreviewed.clear();
    }
    return this.#stalled.size === 0;
  }

  #review(key: Key, now: number): void {
    const room = key.starts?.room(now) ?? Infinity;
    if (key.starts?.expiry === Infinity) this.#dropRate(key);
    let at = key.starts?.expiry ?? Infinity;
    this.unread.delete(key);
    this.#stalled.delete(key);
    if (key.lacksFront) {
      const lanes = this.#isReserved(key) ? [key.lane(true)] : key.lanes ?? [];
      const isFree = this.hasSlot(key, true);
      if (room <= 0) at = key.starts?.nextRoom ?? at;
      else if (lanes.some((lane) => lane.needsRead)) {
        this.unread.add(key);
        if (isFree) this.#stalled.add(key);
      } else if (isFree) this.#unblock(key, lanes);
      if (this.#stalled.has(key) || !isFree && key.hasStrayAttempt) {
        at = Math.min(at, now + AFTER_FAILOVER);
      }
    }
    // An early wake only reviews the key again, and saves writes.
    if (at === Infinity || at < (key.wake?.at ?? Infinity)) {
      this.#setWake(key, at);
    }
  }

  #unblock(key: Key, lanes: readonly Order<Entry>[]): void {
    const [entry] = lanes.flatMap(({ first }) => first ?? [])
      .sort(BY_TURN.compare);
    if (!entry) return;
    key.lane(entry.isRetry).shift();
    key.front = [BY_TURN.rankOf(entry), entry.number];
    this.#owner.unblock(entry);
  }

  /** Ends a step: passes each changed key to `save`, and drops those that hold nothing. */
  flush(save: ((key: Key) => void) | null): void {
    this.review();
    const changed = this.#changed;
    if (changed.length > 0) this.#changed = [];
    for (const key of changed) {
      key.isChanged = false;
      save?.(key);
      if (key.cached + key.running === 0 && !key.hasState) {
        this.#delete(key);
      }
    }
  }

  /** Drops a key from memory. It has no job there, and its rows are up to date. */
  evict(key: Key): void {
    const { wake } = key;
    key.wake = key.starts = null;
    if (wake) this.wakes.evict(wake);
    this.#delete(key);
  }

  #delete(key: Key): void {
    this.all.delete(key.name);
    this.#last = null;
  }

  #isReserved({ retries }: Key): boolean {
    return retries > 0 && this.#context.rules.perKey === 1;
  }

  #setWake(key: Key, at: number): void {
    if (key.wake) this.wakes.forget();
    key.wake = at < Infinity ? { key, at, number: ++this.lastWake } : null;
    if (key.wake) this.wakes.add(key.wake);
  }

  #newWindow(key: Key, row: RateRow): RateWindow | null {
    const { rules: { ratePerKey: rate }, wallClock } = this.#context;
    const window: RateWindow | null = rate && new RateWindow(row, {
      rate,
      wallClock,
      isEvictable: true,
      committed: () => this.#store.committed(),
      save: (row) => {
        if (key.starts === window) this.#store.set(KEY_RATE + key.name, row);
      },
    });
    return window;
  }

  #dropRate(key: Key): void {
    if (key.starts) this.#store.delete(KEY_RATE + key.name);
    key.starts = null;
  }
}
