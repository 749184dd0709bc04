/**
 * Bounds the messages of topics that wait for their readers, in all answers together. A topic keeps its messages, so
 * a reader can wait for room, and one whose connection is closed misses nothing.
 */
import type { EventFeed } from "./event_feed.ts";

/** Length of all that waits at which the backlog is full, in characters. */
export const MAX_BACKLOG = 2 ** 25;
/** Length of a message that a reader who is up to date gets even then, in characters. */
const SHORT = 2 ** 14;
/** Time without progress after which a full backlog drops an answer, and the interval at which it checks, in ms. */
const STALL = 3_000;
const SWEEP = 250;

/** The answers of a gateway that have unsent messages of topics. */
export class Backlog {
  readonly #onDrop: () => void;
  /** The one that has made no progress for the longest time is first. */
  readonly #feeds = new Map<EventFeed, { since: number; length: number }>();
  #length = 0;
  #relief: PromiseWithResolvers<void> | null = null;
  #sweep: ReturnType<typeof setTimeout> | undefined;

  /** `onDrop` is called for each answer that it drops. */
  constructor(onDrop: () => void) {
    this.#onDrop = onDrop;
  }

  /** Returns `null` if a feed may take a message of some length, and otherwise a promise after which to ask again. */
  room(feed: EventFeed, length: number): Promise<void> | null {
    if (this.#length < MAX_BACKLOG) return null;
    if (this.#feeds.has(feed)) return feed.progress();
    if (length <= SHORT) return null;
    return (this.#relief ??= Promise.withResolvers()).promise;
  }

  /** Counts what a feed holds, until its reader has taken it. */
  count(feed: EventFeed): void {
    let entry = this.#feeds.get(feed);
    if (!entry) {
      if (feed.held === 0) return;
      this.#feeds.set(feed, entry = { since: performance.now(), length: 0 });
      feed.progress().then(() => this.#recount(feed));
    }
    this.#length += feed.held - entry.length;
    entry.length = feed.held;
    this.#sweepIfFull();
  }

  #recount(feed: EventFeed): void {
    this.#length -= this.#feeds.get(feed)?.length ?? 0;
    this.#feeds.delete(feed);
    this.count(feed);
    if (this.#length >= MAX_BACKLOG) return;
    this.#relief?.resolve();
    clearTimeout(this.#sweep);
    this.#relief = null;
    this.#sweep = undefined;
  }

  #sweepIfFull(): void {
    if (this.#length < MAX_BACKLOG) return;
    this.#sweep ??= setTimeout(() => {
      this.#sweep = undefined;
      for (const [feed, { since }] of this.#feeds) {
        if (performance.now() - since < STALL) break;
        feed.cancel(true);
        this.#onDrop();
      }
      this.#sweepIfFull();
    }, SWEEP);
  }
}
