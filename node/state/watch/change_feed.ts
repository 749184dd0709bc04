/**
 * Watchers of a map that can continue where an earlier one stopped, also after a restart or at
 * another node. The program keeps the cursor of the earlier watcher: its position as text.
 *
 * A position is a version vector. The feed collects changes until the next turn of the event loop,
 * and then reports the last change of each key. After that, its watchers know all merged writes,
 * so their position is the version vector of this node.
 *
 * A new watcher gets the changes after its position. It begins again with all entries if this node
 * lacks writes before that position, or may have forgotten deletions after it.
 */
import { callbackFailed } from "../../behaviours/scope_internals.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { callBack } from "../../common/callbacks.ts";
import { EarlyWrites } from "../store/early_writes.ts";
import {
  changesSince,
  earlySlots,
  fromCursor,
  isAhead,
  type Position,
  positionOf,
  toCursor,
  withSeen,
} from "./map_position.ts";
import type { Replication } from "../replication/replication.ts";
import { NarrowCallbacks, type WatchedKeys } from "./watchers.ts";

/** Time for which a watcher waits for the writes before its position, in ms. */
const SYNC_TIMEOUT = 5_000;

/** The functions of a map that its watchers call. */
export interface Watched {
  /** Reports the present value of a key. */
  report(key: string): void;
  /** Reports that all entries follow. */
  reset(): void;
  /** Returns the keys of all entries that are watched. */
  keys(): Iterable<string>;
}

/** A position in the changes of the map. It is encoded as text only if the program reads that. */
class Place {
  readonly #position: Position | null;
  /** Caches `withSeen` by its argument, so that a cursor is encoded once for all watchers at this place. */
  #variants: WeakMap<Position, Place> | undefined;
  #text: string | null = null;

  constructor(position: Position | null, variants?: WeakMap<Position, Place>) {
    this.#position = position;
    this.#variants = variants;
  }

  /** Returns the same place for a watcher that may have seen the writes up to a later position. */
  withSeen(later: Position): Place {
    if (!this.#position) return this;
    this.#variants ??= new WeakMap();
    const place = this.#variants.get(later) ??
      new Place(withSeen(this.#position, later), this.#variants);
    this.#variants.set(later, place);
    return place;
  }

  get text(): string {
    return this.#text ??= this.#position ? toCursor(this.#position) : "";
  }
}

/** The place from which all entries are reported. */
const START = new Place(null);

/** A watcher with a place in the changes, until disposed. */
class FeedWatcher implements Disposable {
  readonly watched: Watched;
  /** Keys to report. */
  due: string[] = [];
  isDisposed = false;
  /** Called when it is disposed, once it has begun. */
  ended = (): void => {};
  readonly #feed: ChangeFeed;
  /** Its own place, while that is before the place of the feed. */
  #place: Place | null;
  /** The place of the feed when `#place` was set. */
  #feedPlace: Place;

  constructor(feed: ChangeFeed, place: Place, watched: Watched) {
    this.watched = watched;
    this.#feed = feed;
    this.#place = place;
    this.#feedPlace = feed.place;
  }

  /** The position after the last reported change, as text. */
  get cursor(): string {
    return this.place.text;
  }

  /** The place after the last reported change. */
  get place(): Place {
    const { place } = this.#feed;
    const stays = this.isDisposed || this.#feedPlace === place;
    return stays ? this.#place ?? place : place;
  }

  /** Keeps a place until it follows, or the feed has moved on. */
  stay(place: Place): void {
    this.#place = place;
    this.#feedPlace = this.#feed.place;
  }

  /** Moves to the place of the feed. */
  follow(): void {
    this.#place = null;
  }

  [Symbol.dispose](): void {
    this.#place = this.place;
    this.isDisposed = true;
    this.ended();
  }
}

/** Reports the changes of a map to watchers that have a place in them. */
export class ChangeFeed {
  /** The place after all reported changes. */
  place: Place = START;
  readonly #scope: Pick<Scope, "clock" | "fault">;
  readonly #replication: Replication;
  readonly #watchers = new NarrowCallbacks<FeedWatcher>();
  /** Keys whose changes are not reported yet, in the order of their last changes. */
  readonly #changed = new Set<string>();
  #early: EarlyWrites<string>;
  /** Collects changed keys while there are watchers. */
  #observing: Disposable | null = null;
  #isScheduled = false;
  /** The writes that were merged at the last report. */
  #merged: Position = { spans: [], retired: [] };

  constructor(
    scope: Pick<Scope, "clock" | "fault">,
    replication: Replication,
  ) {
    this.#scope = scope;
    this.#replication = replication;
    this.#early = new EarlyWrites(replication.store.entries);
    replication.store.entries.advanced = () => this.#schedule();
  }

  /** Reports all changes after a cursor, and then each further one, until disposed. */
  watch(keys: WatchedKeys, since: string, watched: Watched): FeedWatcher {
    const position = fromCursor(since);
    const place = position ? new Place(position) : START;
    const watcher = new FeedWatcher(this, place, watched);
    this.#start(watcher, keys, position);
    return watcher;
  }

  async #start(
    watcher: FeedWatcher,
    keys: WatchedKeys,
    since: Position | null,
  ): Promise<void> {
    const replication = this.#replication;
    const { entries, replicas } = replication.store;
    await replication.ready.catch(() => {});
    // The cursor may be from a node that has received more.
    if (since && isAhead(since, replicas)) {
      await replication.sync({ timeout: SYNC_TIMEOUT }).catch(() => {});
    }
    if (watcher.isDisposed) return;
    let { place } = watcher;
    this.#observe();
    const isCurrent = this.#report();
    const isKept = since !== null && !isAhead(since, replicas);
    const slots = isKept ? changesSince(since, entries) : null;
    if (slots) {
      watcher.due = slots.map((slot) => entries.keyAt(slot) ?? "")
        .filter((key) =>
          "key" in keys ? key === keys.key : key.startsWith(keys.prefix)
        );
    } else {
      place = START;
      this.#call(() => watcher.watched.reset());
      watcher.due = [...watcher.watched.keys()];
    }
    const registered = this.#watchers.add(keys, watcher);
    watcher.ended = () => {
      registered[Symbol.dispose]();
      if (this.#watchers.size === 0) this.#pause();
    };
    this.#reportTo(watcher, place, isCurrent);
  }

  /** Begins to collect changes. */
  #observe(): void {
    if (this.#observing) return;
    this.#observing = this.#replication.observe((key) => {
      this.#changed.delete(key);
      this.#changed.add(key);
      this.#schedule();
    });
    const { entries } = this.#replication.store;
    this.#early = new EarlyWrites(entries);
    for (const slot of earlySlots(entries)) {
      this.#early.hold(slot, entries.keyAt(slot) ?? "");
    }
  }

  /** Collects no changes until there is a watcher again. */
  #pause(): void {
    this.#observing?.[Symbol.dispose]();
    this.#observing = null;
    this.#changed.clear();
  }

  #schedule(): void {
    if (this.#isScheduled || !this.#observing) return;
    this.#isScheduled = true;
    this.#scope.clock.soon(() => {
      this.#isScheduled = false;
      if (this.#observing) this.#report();
    });
  }

  /** Reports all changes. Returns true if the place of the feed is after them. */
  #report(): boolean {
    const { isStale, store: { entries, replicas } } = this.#replication;
    for (const key of this.#early.release()) this.#changed.add(key);
    const due = new Map<FeedWatcher, Place>();
    for (const key of this.#changed) {
      const slot = entries.find(key);
      if (slot >= 0 && this.#early.hold(slot, key)) continue;
      this.#watchers.each(key, (watcher) => {
        watcher.due.push(key);
        due.set(watcher, watcher.place);
      });
    }
    this.#changed.clear();
    this.#merged = positionOf(replicas);
    // While this node may lack earlier runs of a node, the position could seem to include them.
    if (!isStale) this.place = new Place(this.#merged);
    for (const [watcher, place] of due) {
      this.#reportTo(watcher, place, !isStale);
    }
    return !isStale;
  }

  /** Reports its due changes to a watcher. Its place moves with the last one. */
  #reportTo(watcher: FeedWatcher, place: Place, isCurrent: boolean): void {
    const { due, watched } = watcher;
    watcher.due = [];
    const seesMore = !isCurrent && due.length > 0;
    watcher.stay(seesMore ? place.withSeen(this.#merged) : place);
    let left = due.length;
    for (const key of due) {
      if (watcher.isDisposed) return;
      if (--left === 0 && isCurrent) watcher.follow();
      this.#call(() => watched.report(key));
    }
    if (isCurrent) watcher.follow();
  }

  #call(callback: () => void): void {
    callBack(
      callback,
      [],
      (error) => callbackFailed(this.#scope, "a watcher failed", error),
    );
  }
}
