/** Iterates over the entries of a log. It is no generator, whose `return()` would wait for the next entry. */
import type { Codec } from "@devts/protocol";
import type { Clock } from "@devts/routing";
import { unpack, type Wire } from "../../wire/carried_bytes.ts";
import { LogError, ObjectError } from "../api/errors.ts";
import { decodeEntry, isPage, type Page, type Place } from "./layout.ts";
import type { LogEntry } from "./types.ts";

/** Pause before a read that has failed is repeated, in ms. */
const RETRY = 500;
/** Length of the unread entries from which a reader takes no further ones unasked, in bytes. */
const MAX_UNREAD = 262_144;
const DONE = { done: true, value: undefined } as const;

/** The log of one key, as a node reads it. */
export interface LogSource {
  /** Starts the message of an error. */
  readonly cannot: string;
  readonly codec: Codec;
  readonly clock: Clock;
  /** Aborts when the objects close. */
  readonly signal: AbortSignal;
  /** Functions that are called then. Thousands of listeners would slow the signal down. */
  readonly waiting: Set<() => void>;
  /** Resolves to a page that shows all commits before the call. */
  page(from: Place): Promise<Page>;
  /** Calls back with the page of each commit, and without one if some may be missing. */
  follow(handler: (page?: unknown) => void): Disposable;
  /** Reports that readers wait for the owner. */
  warnOfOutage(error: unknown): void;
}

/** The checked options of a reader. */
export interface ReaderRules {
  readonly from: Place;
  /** Generation of the entry before that; `null` if any will do. */
  readonly before: number | null;
  readonly follow: boolean;
  readonly signal: AbortSignal | undefined;
}

/** Returns the cursor of a position, after an entry of a generation. */
function cursorOf(position: number, generation: number): string {
  return `${position}-${generation.toString(36)}`;
}

/** Reverses {@linkcode cursorOf}. Returns `null` for anything else. */
export function parseCursor(
  cursor: unknown,
): Pick<ReaderRules, "from" | "before"> | null {
  const [, position, generation] = typeof cursor === "string" &&
      /^(\d{1,15})-([0-9a-z]{1,10})$/.exec(cursor) || [];
  if (!position || !generation) return null;
  return { from: Number(position), before: parseInt(generation, 36) };
}

/** A reader. It holds about one page, and decodes an entry when it is asked for. */
export class LogReader<T> implements AsyncIterableIterator<LogEntry<T>> {
  readonly #source: LogSource;
  readonly #rules: ReaderRules;
  /** The unread entries, of which `#taken` were read, and their length in bytes. */
  #entries: Wire[] = [];
  #taken = 0;
  #length = 0;
  /** The place after those, and the generation of the entry before it. */
  #next: Place;
  #before: number | null;
  /** The cursor at which the reader has begun; `null` before the first page. */
  #origin: string | null = null;
  /** The position at which it ends. */
  #last = Infinity;
  /** `true` if the log may have entries at `#next`. */
  #isBehind = true;
  #isReading = false;
  #watch: Disposable | null = null;
  /** The last call that has to wait. */
  #pending: Promise<unknown> | null = null;
  #wake: (() => void) | null = null;
  #isDone = false;

  constructor(source: LogSource, rules: ReaderRules) {
    this.#source = source;
    this.#rules = rules;
    this.#next = rules.from;
    this.#before = rules.before;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<LogEntry<T>, undefined>> {
    const isReady = (): boolean => this.#taken < this.#entries.length;
    const take = (): IteratorResult<LogEntry<T>, undefined> =>
      this.#isDone ? DONE : { done: false, value: this.#take() };
    if (this.#pending || this.#isOver || !isReady()) {
      return this.#inTurn(isReady, take);
    }
    return new Promise((resolve) => resolve(take()));
  }

  return(): Promise<IteratorResult<LogEntry<T>, undefined>> {
    this.#end();
    return Promise.resolve(DONE);
  }

  /** Resolves to the cursor at which the reader begins; `null` if it has ended before. For the gateway. */
  origin(): Promise<string | null> {
    return this.#inTurn(() => this.#origin !== null, () => this.#origin);
  }

  get #isOver(): boolean {
    const { follow, signal } = this.#rules;
    return this.#isDone || signal?.aborted === true ||
      follow && this.#source.signal.aborted;
  }

  /** After earlier calls, reads until a condition holds or the reader ends, and then calls `use`. */
  #inTurn<V>(isReady: () => boolean, use: () => V): Promise<V> {
    const run = async (): Promise<V> => {
      try {
        while (!this.#isOver && !isReady()) {
          if (Number(this.#next) >= this.#last) this.#end();
          else if (this.#isBehind) await this.#read();
          else await this.#waitForNews();
        }
        if (!this.#isDone) this.#rules.signal?.throwIfAborted();
        if (this.#isOver) this.#end();
        return use();
      } catch (error) {
        this.#end();
        throw error;
      }
    };
    const result = this.#pending?.then(run) ?? run();
    const settled = (): void => {
      if (this.#pending === pending) this.#pending = null;
    };
    const pending: Promise<void> = this.#pending = result.then(
      settled,
      settled,
    );
    return result;
  }

  #take(): LogEntry<T> {
    const position = Number(this.#next) - this.#entries.length + this.#taken;
    const packed = this.#entries[this.#taken++];
    if (this.#taken === this.#entries.length) {
      this.#entries = [];
      this.#taken = this.#length = 0;
    }
    // Decoded bytes are views, and other readers share the page.
    const bytes = new Uint8Array(unpack(packed));
    const [generation, data] = decodeEntry(this.#source.codec, bytes);
    const cursor = cursorOf(position + 1, generation);
    // The class names the type, as for the rows of a store.
    return { position, data: data as T, cursor };
  }

  async #read(): Promise<void> {
    const { follow } = this.#rules;
    this.#isBehind = false;
    this.#isReading = true;
    const reading = this.#source.page(this.#next);
    const page = await this.#until<Page>((done) => void done(reading))
      .catch((error) => this.#failed(error));
    this.#isReading = false;
    if (!page) return;
    const before = this.#beforeOf(page);
    const isSame = before !== null && (this.#before ?? before) === before;
    const hasShrunk = this.#last !== Infinity && page.end < this.#last;
    if (!isSame || hasShrunk) throw this.#errorOf(page);
    if (this.#origin === null && !follow) this.#last = page.end;
    this.#origin ??= cursorOf(page.from, before);
    this.#before = before;
    this.#add(page);
  }

  /** Returns the generation of the entry before a page; `null` if the log does not have that place. */
  #beforeOf({ entries: [first], from, end, last }: Page): number | null {
    if (first === undefined) return from === end ? last : null;
    return decodeEntry(this.#source.codec, unpack(first))[2] ?? null;
  }

  #add({ entries, from, end, last }: Page): void {
    const count = Math.min(entries.length, this.#last - from);
    for (const entry of entries.slice(0, count)) {
      this.#entries.push(entry);
      this.#length += entry.length;
    }
    this.#next = from + count;
    const newest = entries[count - 1];
    if (this.#next < end) this.#isBehind = true;
    if (this.#next === end) this.#before = last;
    else if (newest !== undefined) {
      this.#before = decodeEntry(this.#source.codec, unpack(newest))[0];
    }
  }

  #errorOf({ from, start, end }: Page): LogError {
    const { cannot } = this.#source;
    if (from < start) {
      return new LogError(
        "trimmed",
        `${cannot}position ${from} was trimmed, and the log starts at ${start}; begin again`,
      );
    }
    const why = from > end
      ? `it ends at position ${end}, before ${from}`
      : `it has other entries before position ${from} than the cursor has seen`;
    return new LogError(
      "diverged",
      `${cannot}${why}, as after store.clear() or a restore; discard what was read, and begin again`,
    );
  }

  async #failed(error: unknown): Promise<null> {
    const reason = this.#rules.follow && error instanceof ObjectError &&
      error.reason;
    if (reason === "closed") this.#end();
    if (this.#isOver) return null;
    if (reason !== "timeout" && reason !== "full") throw error;
    this.#source.warnOfOutage(error);
    this.#isBehind = true;
    return await this.#until<null>((done) =>
      this.#source.clock.after(RETRY, () => done(null))
    );
  }

  async #waitForNews(): Promise<void> {
    this.#watch ??= this.#source.follow((page) => this.#heard(page));
    await this.#until<null>(() => {});
  }

  /** Takes a page that continues at this reader's place. After any other, the reader asks. */
  #heard(page: unknown): void {
    // An iterator that nobody reads any more must not hold a watch.
    if (this.#isOver) return this.#unwatch();
    const isCurrent = !this.#isReading && !this.#isBehind && isPage(page);
    if (isCurrent && page.end === this.#next && page.last === this.#before) {
      return;
    }
    const isNext = isCurrent && this.#length < MAX_UNREAD &&
      page.from === this.#next && this.#beforeOf(page) === this.#before;
    if (isNext) this.#add(page);
    else this.#isBehind = true;
    if (!this.#isReading) this.#wake?.();
  }

  /** Waits for something, or resolves to `null` once the reader is woken. `begin` may return what cancels it. */
  #until<V>(
    begin: (done: (value: V | Promise<V>) => void) => (() => unknown) | void,
  ): Promise<V | null> {
    const { follow, signal } = this.#rules;
    const { waiting } = this.#source;
    const { promise, resolve, reject } = Promise.withResolvers<V | null>();
    const wake = this.#wake = (): void => resolve(null);
    const cancel = begin((value) =>
      Promise.resolve(value).then(resolve, reject)
    );
    if (follow) waiting.add(wake);
    signal?.addEventListener("abort", wake);
    return promise.finally(() => {
      waiting.delete(wake);
      signal?.removeEventListener("abort", wake);
      cancel?.();
    });
  }

  #end(): void {
    this.#isDone = true;
    this.#entries = [];
    this.#unwatch();
    this.#wake?.();
  }

  #unwatch(): void {
    this.#watch?.[Symbol.dispose]();
    this.#watch = null;
  }
}
