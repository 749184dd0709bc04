/** Keeps the latest value of each key of a compacted topic in memory. */
import { isSameData } from "../../work/same_data.ts";
import type { Scope } from "@devts/node";
import {
  freeze,
  isPromise,
  outsideRequest,
  reasonOf,
} from "@devts/node/internal";
import { ObjectError, TimeoutError } from "@devts/node/objects";
import { pause } from "@devts/routing/clock";
import { visitRecords } from "../batch.ts";
import { TOPIC_FULL, TopicError } from "../errors.ts";
import type { Page } from "../messages.ts";
import type { TopicView, ViewChange } from "../types.ts";
import { checkPage, suffixOf } from "./cursor.ts";
import type { MessageEncoder } from "./encoder.ts";
import type { Feed, Heard } from "./feed.ts";
import type { TopicOutbox } from "./topic_outbox.ts";
import { type Entry, Table } from "./view_table.ts";

/** Pause before a read that has failed is repeated, in ms. */
const RETRY = 500;
/** Part of `maxBytes` from which a view is reported. */
const NEARLY_FULL = 0.75;

/** The dependencies of a {@linkcode View}. */
export interface ViewContext {
  readonly scope: Pick<
    Scope,
    "clock" | "name" | "signal" | "logger" | "forProgram"
  >;
  readonly feed: Feed;
  readonly encoder: MessageEncoder;
  readonly outbox: TopicOutbox | null;
  /** Time limit of `sync`, in ms. */
  readonly timeout: number;
  /** Reports that views wait for the topic. */
  warnOfOutage(reason: string): void;
}

/** A call of `sync`, with the end of the topic in the first read that has begun after it. */
interface Sync extends PromiseWithResolvers<void> {
  end: number | null;
}

/** A view. One loop reads for it, so pages apply in order. */
export class View<V> implements TopicView<V> {
  readonly #context: ViewContext;
  readonly #maxBytes: number;
  readonly #what: string;
  /** The table that the application sees, and the one that is read into. They differ while the view loads. */
  #shown = new Table<V>();
  #table = new Table<V>();
  readonly #syncs = new Set<Sync>();
  readonly #listeners = new Set<(change: ViewChange<V>) => unknown>();
  /** Aborts with the error of later calls. */
  readonly #stop = new AbortController();
  #wake: (() => void) | null = null;
  #hasWarned = false;

  private constructor(context: ViewContext, maxBytes: number) {
    this.#context = context;
    this.#maxBytes = maxBytes;
    this.#what = `Cannot keep a view of "${context.scope.name}": `;
  }

  /** Resolves to a view that has all that was published before. */
  static async open<V>(
    context: ViewContext,
    maxBytes: number,
  ): Promise<View<V>> {
    const view = new View<V>(context, maxBytes);
    await context.outbox?.flush();
    const loaded = view.#catchUp(newSync());
    outsideRequest(() => view.#follow());
    try {
      await loaded;
    } catch (error) {
      view[Symbol.dispose]();
      throw error;
    }
    return view;
  }

  get size(): number {
    return this.#entries.size;
  }

  get bytes(): number {
    return this.#current.bytes;
  }

  get cursor(): string {
    const { position, before } = this.#current;
    return position + suffixOf(before ?? 0);
  }

  get(key: string): V | undefined {
    return this.#entries.get(key)?.value;
  }

  has(key: string): boolean {
    return this.#entries.has(key);
  }

  keys(): MapIterator<string> {
    return this.#entries.keys();
  }

  values(): MapIterator<V> {
    return this.#entries.values().map(({ value }) => value);
  }

  entries(): MapIterator<[string, V]> {
    return this.#entries.entries().map((
      [key, { value }],
    ): [string, V] => [key, value]);
  }

  [Symbol.iterator](): MapIterator<[string, V]> {
    return this.entries();
  }

  forEach(
    visit: (value: V, key: string, map: ReadonlyMap<string, V>) => void,
    thisArg?: unknown,
  ): void {
    for (const [key, value] of this) visit.call(thisArg, value, key, this);
  }

  onChange(listener: (change: ViewChange<V>) => unknown): Disposable {
    if (typeof listener !== "function") {
      throw new TypeError(`${this.#what}pass a function to onChange()`);
    }
    // The same function may listen twice.
    const own = (change: ViewChange<V>): unknown => listener(change);
    this.#listeners.add(own);
    return { [Symbol.dispose]: () => void this.#listeners.delete(own) };
  }

  sync(): Promise<void> {
    return this.#context.scope.forProgram(this.#syncInTime());
  }

  [Symbol.dispose](): void {
    this.#end(new TypeError(`${this.#what}it was disposed`));
  }

  /** @throws {Error} If the view has ended. It would otherwise answer with old values for ever. */
  get #current(): Table<V> {
    this.#stop.signal.throwIfAborted();
    if (this.#context.scope.signal.aborted) {
      throw new TypeError(`${this.#what}its node has closed`);
    }
    return this.#shown;
  }

  get #entries(): ReadonlyMap<string, Entry<V>> {
    return this.#current.entries;
  }

  async #syncInTime(): Promise<void> {
    const { scope: { clock }, timeout } = this.#context;
    const sync = newSync();
    const done = new AbortController();
    this.#sync(sync).catch(sync.reject);
    pause(clock, timeout, done.signal).then(() => {
      if (done.signal.aborted) return;
      const why =
        `it has not caught up within ${timeout} ms; call sync() again, or raise timeout`;
      this.#reject([sync], new TimeoutError(this.#what + why));
    });
    await sync.promise.finally(() => done.abort());
  }

  async #sync(sync: Sync): Promise<void> {
    const { outbox } = this.#context;
    this.#stop.signal.throwIfAborted();
    if (outbox && !await outbox.flush()) {
      throw new TopicError(
        "full",
        `${this.#what}messages wait in the outbox, as ${TOPIC_FULL}`,
      );
    }
    await this.#catchUp(sync);
  }

  #catchUp(sync: Sync): Promise<void> {
    this.#stop.signal.throwIfAborted();
    this.#syncs.add(sync);
    this.#wake?.();
    return sync.promise;
  }

  async #follow(): Promise<void> {
    const { feed } = this.#context;
    const { signal } = this.#stop;
    feed.follow();
    while (!signal.aborted) {
      const table = this.#table;
      // A read that is under way may lack what was published before a call of `sync`.
      const syncs = [...this.#syncs];
      const place = table.before === null ? "start" : table.position;
      const read = await feed.read(place, table.before)
        .catch((error) => this.#retryLater(syncs, error));
      if (!read || signal.aborted) continue;
      const [page, heard] = read;
      try {
        this.#take(page, syncs);
      } catch (error) {
        return this.#fail(error);
      }
      if (this.#table === table && table.position >= page.end) {
        await this.#waitForNews(heard);
      }
    }
  }

  async #retryLater(syncs: readonly Sync[], error: unknown): Promise<void> {
    const { scope, warnOfOutage } = this.#context;
    const isClosed = error instanceof ObjectError && error.reason === "closed";
    if (isClosed || scope.signal.aborted) return this.#end(error);
    this.#reject(syncs, error);
    if (syncs.length === 0) warnOfOutage(reasonOf(error));
    await pause(scope.clock, RETRY, scope.signal);
  }

  #take(page: Page, syncs: readonly Sync[]): void {
    const table = this.#table;
    if (page.before !== (table.before ?? page.before)) {
      // Compaction or a restore has passed the cursor, so a deletion may be missing.
      this.#table = new Table();
      for (const sync of this.#syncs) sync.end = null;
      return;
    }
    table.before = checkPage(this.#what, page, table.before);
    table.position = page.from;
    table.firstEnd = Math.min(table.firstEnd, page.end);
    let changes = this.#apply(page, table);
    // A restore may have lowered the end.
    for (const one of syncs) one.end = Math.min(one.end ?? Infinity, page.end);
    if (table !== this.#shown) {
      if (table.position < table.firstEnd) return;
      this.#checkSize(table);
      if (!table.finish()) {
        this.#table = new Table(table.sizes());
        return;
      }
      const isHeard = this.#listeners.size > 0;
      changes = isHeard ? differences(this.#shown, table) : [];
      this.#shown = table;
    } else if (table.position >= page.end) this.#checkSize(table);
    // Later messages may delete the excess.
    else if (table.bytes > this.#maxBytes) this.#table = new Table();
    for (const change of changes) this.#notify(change);
    for (const sync of this.#syncs) {
      if (sync.end === null || sync.end > table.position) continue;
      this.#syncs.delete(sync);
      sync.resolve();
    }
  }

  /** Applies a whole page, so that the application never sees a part of a commit. Returns the changes to report. */
  #apply(page: Page, table: Table<V>): ViewChange<V>[] {
    const { encoder } = this.#context;
    const isHeard = table === this.#shown && this.#listeners.size > 0;
    const room = table === this.#shown ? Infinity : this.#maxBytes;
    const changes: ViewChange<V>[] = [];
    // The position is always between two batches.
    const after = visitRecords(page.bytes, ({ key, data, trace }) => {
      if (key === "") return;
      // A value with bytes would otherwise keep the whole page in memory.
      const own = { data: new Uint8Array(data), trace };
      const value = encoder.decode<V | undefined>(own);
      freeze(value);
      const previous = table.set(key, value, data.length, room);
      if (isHeard && (value !== undefined || previous !== undefined)) {
        changes.push({ key, value, previous });
      }
    });
    if (after) [table.position, table.before] = after;
    return changes;
  }

  #checkSize({ bytes }: Table<V>): void {
    const max = this.#maxBytes;
    const advice = "raise maxBytes of view(), or delete keys";
    if (bytes > max) {
      throw new TopicError(
        "full",
        `${this.#what}it takes more than ${max} bytes; ${advice}`,
      );
    }
    if (this.#hasWarned || bytes < NEARLY_FULL * max) return;
    this.#hasWarned = true;
    this.#context.scope.logger.warn(
      `a view takes ${bytes} of ${max} bytes, and fails above that; ${advice}`,
    );
  }

  #notify(change: ViewChange<V>): void {
    const report = (error: unknown): void =>
      void this.#context.scope.logger.error(
        `a listener of a view has failed: ${reasonOf(error)}`,
      );
    for (const listener of this.#listeners) {
      try {
        const result = listener(change);
        if (isPromise(result)) result.catch(report);
      } catch (error) {
        report(error);
      }
    }
  }

  /** Resolves once a read may find something, or is needed. */
  async #waitForNews(heard: Heard): Promise<void> {
    const { feed, scope } = this.#context;
    const isDue = (): boolean =>
      this.#syncs.size > 0 || this.#stop.signal.aborted ||
      feed.hasNews(this.#table.position, heard);
    while (!scope.signal.aborted && !isDue()) {
      const { promise, resolve } = Promise.withResolvers<void>();
      feed.waiting.add(this.#wake = resolve);
      await promise;
      feed.waiting.delete(resolve);
    }
  }

  #reject(syncs: Iterable<Sync>, error: unknown): void {
    for (const sync of syncs) {
      this.#syncs.delete(sync);
      sync.reject(error);
    }
  }

  #fail(error: unknown): void {
    const isOpen = this.#shown.before !== null;
    const failure = error instanceof TopicError
      ? error
      : new Error(this.#what + reasonOf(error), { cause: error });
    if (isOpen) this.#context.scope.logger.error(failure.message);
    this.#shown = this.#table = new Table();
    this.#end(failure);
  }

  #end(error: unknown): void {
    this.#stop.abort(error);
    this.#reject(this.#syncs, error);
    this.#listeners.clear();
    this.#wake?.();
  }
}

function newSync(): Sync {
  return { ...Promise.withResolvers<void>(), end: null };
}

function differences<V>(
  { entries: before }: Table<V>,
  { entries: after }: Table<V>,
): ViewChange<V>[] {
  const changes: ViewChange<V>[] = [];
  for (const [key, { value: previous }] of before) {
    if (!after.has(key)) changes.push({ key, value: undefined, previous });
  }
  for (const [key, { value }] of after) {
    const previous = before.get(key)?.value;
    if (!isSameData(previous, value)) {
      changes.push({ key, value, previous });
    }
  }
  return changes;
}
