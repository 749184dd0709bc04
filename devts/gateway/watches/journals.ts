/** The journals of a class of objects on one server: opens them, keeps them for a while, and bounds their memory. */
import { clearTimeout, setTimeout } from "node:timers";
import { type WatchSource, watchSourceOf } from "@devts/node/objects/internal";
import { systemClock } from "@devts/routing/clock";
import { Signer } from "./cursors.ts";
import type { ListedObjects } from "../definition.ts";
import { shuttingDown } from "../http.ts";
import { Journal, type JournalHost, type Reader } from "./journal.ts";

/** The objects of a route, without the searches, which watches do not use. */
export type WatchedObjects = Omit<ListedObjects["objects"], "find" | "count">;

/** Time for which events are kept, and a journal without readers, in ms. */
export const RETENTION = 30_000;
/** Interval at which both expire, in ms. */
const SWEEP = 5_000;
/** Maximum number of journals without readers. Beyond it, the oldest one closes. */
const MAX_IDLE = 50_000;
/** The same for those that one user has read last, unless a user may have more watches. */
export const MAX_IDLE_OF_USER = 1_000;
/** Length of all journals from which each may have only an equal part of it, in characters. */
const MAX_LENGTH = 2 ** 26;

/** The journals of a class of objects. */
export class Journals implements JournalHost {
  readonly source: WatchSource;
  readonly signer = new Signer();
  /**
   * `false` for an application's own wrapper of objects. Its events have no positions, so each watch has a journal
   * of its own, and resumes only on this server.
   */
  readonly hasPositions: boolean;
  /** Length of the events that each journal keeps, in characters. */
  maxEach = 0;
  /** Maximum number of journals without readers that one user has read last. */
  maxIdleOfUser = MAX_IDLE_OF_USER;
  readonly #watches = new Map<Journal, Disposable>();
  readonly #byKey = new Map<string, Journal>();
  readonly #byRun = new Map<string, Journal>();
  /** Those without readers, since when, and the user who has read them last. The oldest is first. */
  readonly #idle = new Map<Journal, readonly [since: number, user: string]>();
  readonly #idleByUser = new Map<string, Set<Journal>>();
  #length = 0;
  #cancelSweep: (() => void) | null = null;

  constructor(objects: WatchedObjects) {
    const source = watchSourceOf(objects);
    this.hasPositions = source !== null;
    this.source = source ?? numbered(objects);
    this.source.signal.addEventListener("abort", () => {
      for (const journal of this.#watches.keys()) {
        journal.failed(shuttingDown());
        this.#close(journal);
      }
    });
  }

  now(): number {
    return this.source.clock.now();
  }

  resized(change: number): number {
    this.#length += change;
    const part = this.#length > MAX_LENGTH
      ? MAX_LENGTH / this.#watches.size
      : Infinity;
    return Math.min(part, this.maxEach);
  }

  /** Returns the journal that is in a run. */
  inRun(id: string): Journal | undefined {
    return this.#byRun.get(id);
  }

  /** Returns the journal of a key, to which the caller adds a reader. @throws {Refusal} If the node has closed. */
  open(key: string): Journal {
    if (this.source.signal.aborted) throw shuttingDown();
    const shared = this.#byKey.get(key);
    if (shared) return shared;
    const journal = new Journal(key, this);
    const watch = this.source.watch(key, {
      start: (state, at) => {
        if (!this.#watches.has(journal)) return;
        this.#byRun.delete(journal.run?.id ?? "");
        journal.start(state, at);
        if (this.#watches.has(journal)) {
          this.#byRun.set(journal.run?.id ?? "", journal);
        }
      },
      event: (event, at) => {
        if (this.#watches.has(journal)) journal.event(event, at);
      },
      failed: (error) => {
        journal.failed(error);
        this.#close(journal);
      },
    });
    this.#watches.set(journal, watch);
    if (this.hasPositions) this.#byKey.set(key, journal);
    this.#cancelSweep ??= this.source.clock.after(SWEEP, () => this.#sweep());
    return journal;
  }

  /** Adds a reader to a journal, which stays open until the returned function is called. */
  read(journal: Journal, reader: Reader, user: string): () => void {
    journal.readers.add(reader);
    this.#endIdle(journal);
    return () => {
      if (!journal.readers.delete(reader) || journal.readers.size > 0) return;
      if (!this.#watches.has(journal)) return;
      this.#idle.set(journal, [this.now(), user]);
      const own = this.#idleByUser.getOrInsertComputed(user, () => new Set())
        .add(journal);
      const hasTooMany = own.size > this.maxIdleOfUser;
      if (!hasTooMany && this.#idle.size <= MAX_IDLE) return;
      const [oldest = journal] = hasTooMany ? own : this.#idle.keys();
      this.#close(oldest);
    };
  }

  #endIdle(journal: Journal): void {
    const [, user] = this.#idle.get(journal) ?? [];
    if (user === undefined) return;
    this.#idle.delete(journal);
    const own = this.#idleByUser.get(user);
    own?.delete(journal);
    if (own?.size === 0) this.#idleByUser.delete(user);
  }

  #sweep(): void {
    const limit = this.now() - RETENTION;
    this.#cancelSweep = this.source.clock.after(SWEEP, () => this.#sweep());
    for (const [journal, [since]] of this.#idle) {
      if (since > limit) break;
      this.#close(journal);
    }
    for (const journal of this.#watches.keys()) journal.expire(limit);
  }

  #close(journal: Journal): void {
    const watch = this.#watches.get(journal);
    if (!watch) return;
    this.#watches.delete(journal);
    this.#byKey.delete(journal.key);
    this.#byRun.delete(journal.run?.id ?? "");
    this.#endIdle(journal);
    journal.expire(Infinity);
    watch[Symbol.dispose]();
    if (this.#watches.size > 0) return;
    this.#cancelSweep?.();
    this.#cancelSweep = null;
  }
}

/** Returns a source that counts the events of each watch by itself. */
function numbered(objects: WatchedObjects): WatchSource {
  return {
    id: "",
    clock: {
      ...systemClock(),
      // No node says when these journals are of no use any more, so they must not keep the process alive.
      after(delay, callback): () => void {
        const timer = setTimeout(callback, delay).unref();
        return () => clearTimeout(timer);
      },
    },
    signal: new AbortController().signal,
    watch(key, handler): Disposable {
      let n = 0;
      // A wrapper may call back at once, before the journal has a reader.
      return objects.watch(key, {
        start: (state) =>
          queueMicrotask(() => handler.start(state, { epoch: 0, n })),
        event: (event) =>
          queueMicrotask(() => handler.event(event, { epoch: 0, n: ++n })),
      });
    },
    ask: () => Promise.resolve(""),
    answer() {},
  };
}
