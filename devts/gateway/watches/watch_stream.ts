/**
 * The answer to one request for watches. A request proves its user's rights only for a **lease**, after which the
 * answer ends. `../README.md` has the protocol.
 */
import { type Caller, demand, readableKeys } from "../access.ts";
import type { Cursor } from "./cursors.ts";
import type { Rule } from "../definition.ts";
import { Refusal } from "../errors.ts";
import { EventFeed, FEED_HEADERS } from "./event_feed.ts";
import { Follower, journalsOf } from "./follower.ts";
import type { Format, Pieces } from "./formats.ts";
import { type Answer, type Incoming, tooSlow } from "../http.ts";
import { checkKey } from "../input.ts";
import type { OpenStream, Shared } from "../shared.ts";
import { LogFollower, logStartOf } from "./log_follower.ts";
import type { Texts } from "./texts.ts";
import {
  startOf,
  TopicFollower,
  type TopicReceiver,
} from "./topic_follower.ts";
import { callerOf } from "../users.ts";

/** Interval of heartbeats, in ms. `Bun.serve` closes connections that are idle for 10 s. */
const HEARTBEAT = 5_000;
/** Longest time for which a poll waits, and for which any request waits for its rules and states, in ms. */
export const MAX_WAIT = 8_000;
/** Time for which a poll with news still waits: for more of them, and for watches that have not begun, in ms. */
const GATHER = 10;
const GATHER_STATES = 2_000;
/** Time before the end of a lease at which a handover begins, in ms. */
const HANDOVER = 500;

/** A stream lasts for the whole lease, a poll until there is news, and a check only asks the rules. */
export type Mode = "stream" | "poll" | "check";

/** How a request wants to be answered. */
export interface StreamOptions {
  readonly format: Format;
  readonly mode: Mode;
  /** A later request with the same id takes the place of this one. */
  readonly id?: string;
  /** For a reader without cursors: stands for its user and its watches, by which its next request is known. */
  readonly reader?: string;
}

/** A watch that a client asks for. */
export interface Wanted {
  readonly name: string;
  /** The key of an object, or where the reader of a topic or a log begins. */
  readonly key: string;
  /** For the reader of a log, the key of its object. */
  readonly logOf?: string;
  readonly isTopic?: boolean;
  readonly cursor: Cursor | null;
}

interface Watch {
  readonly index: number;
  readonly key: string;
  rule?: Rule;
  /** It has one while it counts for the limits. */
  follower?: Follower | TopicFollower | LogFollower;
  hasBegun: boolean;
  /** Length of its last state and missed events, or of its last message, for which the buffer has extra room. */
  extra: number;
}

/** An answer with one or more watches. */
export class WatchStream implements OpenStream {
  readonly #shared: Shared;
  readonly #incoming: Incoming;
  readonly #caller: Caller;
  readonly #format: Format;
  readonly #mode: Mode;
  readonly #id: string | symbol;
  readonly #reader: string | undefined;
  readonly #watches = new Set<Watch>();
  readonly #feed: EventFeed;
  readonly #timers: ReturnType<typeof setTimeout>[] = [];
  readonly #heartbeat: ReturnType<typeof setInterval>;
  /** The time of `performance.now()` at which the lease ends. */
  readonly #leaseEnd: number;
  #room: number;
  /** Set while the answer waits for its first state. */
  #settle: ((refusal: { readonly error: unknown } | null) => void) | null =
    null;
  /** `true` once the lease has ended. Only watches that wait for a state are left then. */
  #hasLapsed = false;
  #hasNews = false;

  constructor(
    shared: Shared,
    incoming: Incoming,
    caller: Caller,
    { format, mode, id, reader }: StreamOptions,
  ) {
    const { streams, definition: { limits, lease } } = this.#shared = shared;
    this.#incoming = incoming;
    this.#caller = caller;
    this.#format = format;
    this.#mode = mode;
    this.#reader = mode === "stream" ? reader : undefined;
    this.#room = limits.buffer;
    // By default, nginx asks so for each answer. The typed client notices buffering, and polls.
    const isPadded = !format.isTyped &&
      incoming.header("connection") === "close";
    this.#feed = new EventFeed(() => this.close(), isPadded);
    this.#feed.add(format.first);
    this.#id = id ?? Symbol();
    streams.get(this.#id)?.close();
    streams.set(this.#id, this);
    // The rights were proved when the request arrived, however long `authorize` took.
    const age = performance.now() - incoming.arrivedAt;
    const duration = mode === "stream" ? lease : Math.min(lease, MAX_WAIT);
    this.#leaseEnd = incoming.arrivedAt + duration;
    const early = this.#reader === undefined
      ? 0
      : Math.min(HANDOVER, duration / 8);
    this.#after(duration - early - age, () => this.#lapse());
    this.#after(Math.max(duration, MAX_WAIT) - age, () => this.#giveUp());
    this.#heartbeat = setInterval(() => this.#feed.heartbeat(), HEARTBEAT);
  }

  /** Adds a watch, which begins once its rule allows it. */
  add(index: number, wanted: Wanted): void {
    const watch: Watch = { index, key: wanted.key, hasBegun: false, extra: 0 };
    this.#watches.add(watch);
    const followed = wanted.logOf !== undefined
      ? this.#readLog(watch, wanted, wanted.logOf)
      : wanted.isTopic
      ? this.#read(watch, wanted)
      : this.#follow(watch, wanted);
    followed.catch((error) => this.#end(watch, error));
  }

  /** Reports to the client why a watch has ended, or was not added. */
  refuse(index: number, error: unknown): void {
    this.#feed.add(this.#format.end(index, this.#shared.problems.of(error)));
    this.#noteNews();
  }

  /** Resolves to the error of a watch that ends before the first state, or to `null` at that state or after a time. */
  outcome(timeout: number): Promise<{ readonly error: unknown } | null> {
    return new Promise((resolve) => {
      this.#settle = (refusal) => {
        this.#settle = null;
        resolve(refusal);
      };
      this.#after(timeout, () => this.#settle?.(null));
    });
  }

  /** Returns the answer with the events. */
  open(): Answer {
    this.#closeIfEmpty();
    return { status: 200, headers: FEED_HEADERS, body: this.#feed };
  }

  /** Ends the watches whose user has lost the right. */
  async recheck(): Promise<void> {
    // Its next request proves more than this one can, and costs the client nothing.
    if (this.#format.resumes) return this.close();
    const { definition } = this.#shared;
    const incoming = this.#incoming;
    try {
      const { user } = callerOf(
        definition,
        await definition.authorize(incoming.request(), incoming.context),
      );
      await Promise.all(
        [...this.#watches].map((watch) =>
          demand("watch this key", watch.rule, user, watch.key).catch((error) =>
            this.#end(watch, error)
          )
        ),
      );
    } catch (error) {
      for (const watch of this.#watches) this.#end(watch, error);
    }
  }

  /** Ends the answer. The client continues with its next request. */
  close(isOverflow = false): void {
    for (const watch of this.#watches) {
      if (!isOverflow) reportProgress(watch);
      this.#remove(watch);
    }
    for (const timer of this.#timers) clearTimeout(timer);
    clearInterval(this.#heartbeat);
    const { streams } = this.#shared;
    if (streams.get(this.#id) === this) streams.delete(this.#id);
    this.#settle?.(null);
    this.#feed.add(this.#format.last);
    this.#feed.end(isOverflow);
  }

  async #follow(watch: Watch, { name, key, cursor }: Wanted): Promise<void> {
    const { definition, quotas, handovers } = this.#shared;
    const route = definition.objects.get(name);
    if (!route?.watch) throw new Refusal(404, "There is no such watch");
    checkKey(key);
    await demand(
      "watch this key",
      watch.rule = route.watch,
      this.#caller.user,
      key,
    );
    if (!this.#watches.has(watch)) return;
    if (this.#mode === "check") return this.#finish(watch);
    const journals = journalsOf(route.objects, definition.limits);
    quotas.takeWatch(this.#caller);
    const handover = this.#reader === undefined
      ? null
      : handovers.take(this.#handoverId(watch), performance.now());
    const from = handover?.cursor ?? cursor;
    try {
      watch.follower = new Follower(journals, this.#caller.id, key, from, {
        begin: (state, ticket, missed) =>
          this.#begin(watch, state ?? handover?.state ?? null, ticket, missed),
        event: (event) => this.#send(watch, event),
        failed: (error) => this.#end(watch, error),
      });
    } catch (error) {
      quotas.releaseWatch(this.#caller);
      throw error;
    }
  }

  async #read(watch: Watch, { name, key }: Wanted): Promise<void> {
    const { definition, quotas } = this.#shared;
    const { read: rule, readKeys } = definition.topics.get(name) ?? {};
    const readers = this.#shared.readers.get(name);
    if (!rule || !readers) throw new Refusal(404, "There is no such topic");
    const start = startOf(key);
    // The other watches of the request are added meanwhile.
    const keys = await readableKeys(name, readKeys, this.#caller);
    if (!this.#watches.has(watch)) return;
    if (this.#mode === "check") return this.#finish(watch);
    quotas.takeWatch(this.#caller);
    watch.follower = new TopicFollower(
      readers,
      start,
      (message) => rule(this.#caller.user, message),
      this.#receiverOf(watch),
      keys,
    );
  }

  async #readLog(watch: Watch, wanted: Wanted, key: string): Promise<void> {
    const { definition, opening, quotas } = this.#shared;
    const route = definition.objects.get(wanted.name);
    if (!route?.read) throw new Refusal(404, "There is no such log");
    checkKey(key);
    if (!key.isWellFormed()) {
      throw new Refusal(400, "The key is no valid Unicode");
    }
    const start = logStartOf(wanted.key);
    await demand("read this log", route.read, this.#caller.user, key);
    if (!this.#watches.has(watch)) return;
    if (this.#mode === "check") return this.#finish(watch);
    quotas.takeWatch(this.#caller);
    watch.follower = new LogFollower(
      (options) => route.objects.read(key, options),
      opening,
      start,
      this.#receiverOf(watch),
    );
  }

  #receiverOf(watch: Watch): TopicReceiver {
    const { backlog, definition } = this.#shared;
    const feed = this.#feed;
    return {
      begin: (cursor) => this.#begin(watch, null, cursor, []),
      message: (texts, cursor) => {
        this.#send(watch, texts, cursor);
        backlog.count(feed);
      },
      skipped: (cursor) =>
        feed.add(this.#format.begin(watch.index, null, cursor)),
      // A topic keeps its messages, so it waits for a slow reader. The other half is for the events of objects.
      room: (length) =>
        feed.length > definition.limits.buffer / 2
          ? feed.progress()
          : backlog.room(feed, length),
      failed: (error) => this.#end(watch, error),
    };
  }

  #begin(
    watch: Watch,
    state: Texts | null,
    ticket: string,
    missed: readonly Texts[],
  ): void {
    if (watch.hasBegun && performance.now() > this.#leaseEnd) {
      return this.#lapse();
    }
    if (this.#feed.length > this.#room) return this.#overflow();
    const { index } = watch;
    const format = this.#format;
    let text: Pieces;
    try {
      text = [
        ...format.begin(index, state && this.#textOf(state), ticket),
        ...missed.flatMap((event) => format.event(index, this.#textOf(event))),
      ];
    } catch (error) {
      return this.#end(watch, error);
    }
    this.#makeRoom(watch, text);
    watch.hasBegun = true;
    this.#feed.add(text);
    this.#settle?.(null);
    if (state || missed.length > 0) this.#noteNews();
    if (this.#hasLapsed) this.#conclude(watch);
  }

  #send(watch: Watch, event: Texts, cursor?: string): void {
    // The timer is late after a stall.
    if (performance.now() > this.#leaseEnd) return this.#lapse();
    if (this.#feed.length > this.#room) return this.#overflow();
    try {
      const text = this.#format.event(watch.index, this.#textOf(event), cursor);
      // The next message of a topic waits for the reader, so this one must not count against the other watches.
      if (cursor !== undefined) this.#makeRoom(watch, text);
      this.#feed.add(text);
    } catch (error) {
      return this.#end(watch, error);
    }
    this.#noteNews();
  }

  #makeRoom(watch: Watch, text: Pieces): void {
    const length = text.reduce((sum, piece) => sum + piece.length, 0);
    this.#room += length - watch.extra;
    watch.extra = length;
  }

  #textOf({ typed, plain }: Texts): string {
    const text = this.#format.isTyped ? typed : plain;
    if (text !== null) return text;
    throw new TypeError(
      "Cannot send a state or an event with a bigint as JSON: use a string, or the typed client",
    );
  }

  #noteNews(): void {
    if (this.#mode !== "poll" || this.#hasNews) return;
    this.#hasNews = true;
    this.#after(GATHER, () => this.#lapse());
    this.#after(GATHER_STATES, () => this.close());
  }

  /** Ends the lease. A watch that has not begun still gets its state, or a short lease could never deliver one. */
  #lapse(): void {
    this.#hasLapsed = true;
    for (const watch of this.#watches) {
      if (watch.hasBegun) this.#conclude(watch);
    }
  }

  /** Ends a watch. For a reader without cursors, it ends at a state, from which the next request continues. */
  #conclude(watch: Watch): void {
    const { follower } = watch;
    if (
      this.#reader === undefined || performance.now() > this.#leaseEnd ||
      !(follower instanceof Follower)
    ) {
      reportProgress(watch);
      return this.#finish(watch);
    }
    try {
      follower.handOver((handover) => {
        const id = this.#handoverId(watch);
        if (handover) {
          this.#shared.handovers.keep(id, handover, performance.now());
        }
        this.#finish(watch);
      });
    } catch (error) {
      this.#end(watch, error);
    }
  }

  #handoverId({ index }: Watch): string {
    return `${this.#reader} ${index}`;
  }

  #giveUp(): void {
    for (const watch of this.#watches) {
      if (watch.hasBegun) continue;
      const what = watch.follower instanceof TopicFollower
        ? "The topic has not answered"
        : watch.follower instanceof LogFollower
        ? "The log has not answered"
        : watch.follower
        ? "The state has not arrived"
        : "Your rights could not be checked";
      this.#end(watch, new Refusal(503, `${what} in time: connect again`));
    }
    this.close();
  }

  #overflow(): void {
    this.#feed.clear();
    const error = tooSlow();
    for (const { index } of this.#watches) this.refuse(index, error);
    this.close(true);
  }

  #end(watch: Watch, error: unknown): void {
    if (!this.#watches.has(watch)) return;
    if (this.#settle) this.#settle({ error });
    else this.refuse(watch.index, error);
    this.#finish(watch);
  }

  #finish(watch: Watch): void {
    this.#remove(watch);
    this.#closeIfEmpty();
  }

  #closeIfEmpty(): void {
    if (this.#watches.size === 0) this.close();
  }

  #remove(watch: Watch): void {
    if (!this.#watches.delete(watch) || !watch.follower) return;
    watch.follower.stop();
    this.#shared.quotas.releaseWatch(this.#caller);
  }

  #after(delay: number, callback: () => void): void {
    if (!this.#feed.hasEnded) {
      this.#timers.push(setTimeout(callback, Math.max(0, delay)));
    }
  }
}

function reportProgress({ follower }: Watch): void {
  if (follower instanceof TopicFollower) follower.reportProgress();
}
