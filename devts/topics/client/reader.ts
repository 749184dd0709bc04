/** Iterates over the messages of a topic. It is no generator, whose `return()` would wait for the next message. */
import type { Scope } from "@devts/node";
import { type Reader, reasonOf } from "@devts/node/internal";
import { ObjectError } from "@devts/node/objects";
import {
  type Batch,
  bodyOf,
  endOf,
  readBatches,
  readerOf,
  readRecord,
} from "../batch.ts";
import type { ReadMessage } from "../types.ts";
import { cannotRead, checkPage, type Cursor, suffixOf } from "./cursor.ts";
import type { MessageEncoder } from "./encoder.ts";
import type { Feed, Heard, Read } from "./feed.ts";
import type { TopicOutbox } from "./topic_outbox.ts";

/** Pause before a read that has failed is repeated, in ms. */
const RETRY = 500;
const DONE = { done: true, value: undefined } as const;

/** The dependencies of a {@linkcode TopicReader}. */
export interface ReaderContext {
  readonly scope: Pick<Scope, "clock" | "name" | "signal">;
  readonly feed: Feed;
  readonly encoder: MessageEncoder;
  readonly outbox: TopicOutbox | null;
  /** Reports that readers wait for the topic. */
  warnOfOutage(reason: string): void;
}

/** The options of a reader. */
export interface ReaderRules {
  readonly cursor: Cursor;
  readonly follow: boolean;
  readonly signal: AbortSignal | undefined;
}

/** A reader. It holds one page, and decodes a message when it is asked for. */
export class TopicReader<T> implements AsyncIterableIterator<ReadMessage<T>> {
  readonly #context: ReaderContext;
  readonly #rules: ReaderRules;
  /** Position of the next message, and the generation of the one before; `null` before the first page. */
  #position = 0;
  #before: number | null = null;
  /** The end of the topic when the last page was read, and the position at which this reader ends. */
  #end = 0;
  #last = Infinity;
  #heard: Heard = [0, 0];
  /** The further batches of the page, the last one first. */
  #batches: Batch[] = [];
  #batch:
    | { records: Reader; time: number; suffix: string; end: number }
    | null = null;
  /** The last call of `next` that has to wait. */
  #pending: Promise<unknown> | null = null;
  #interrupt: (() => void) | null = null;
  #isDone = false;

  constructor(context: ReaderContext, rules: ReaderRules) {
    this.#context = context;
    this.#rules = rules;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<ReadMessage<T>, undefined>> {
    // With a message at hand, the call ends before any other can begin.
    if (!this.#pending && !this.#isOver && this.#hasMessage()) {
      return this.#next();
    }
    const next = this.#pending?.then(() => this.#next()) ?? this.#next();
    const settled = (): void => {
      if (this.#pending === pending) this.#pending = null;
    };
    const pending: Promise<void> = this.#pending = next.then(settled, settled);
    return next;
  }

  return(): Promise<IteratorResult<ReadMessage<T>, undefined>> {
    this.#isDone = true;
    this.#interrupt?.();
    return Promise.resolve(DONE);
  }

  get #isOver(): boolean {
    const { follow, signal } = this.#rules;
    return this.#isDone || this.#position >= this.#last ||
      signal?.aborted === true || follow && this.#context.scope.signal.aborted;
  }

  async #next(): Promise<IteratorResult<ReadMessage<T>, undefined>> {
    try {
      while (!this.#isOver) {
        if (this.#hasMessage()) return { done: false, value: this.#take() };
        if (this.#mayFindMore()) await this.#readPage();
        else await this.#waitForNews();
      }
      if (!this.#isDone) this.#rules.signal?.throwIfAborted();
    } catch (error) {
      this.#isDone = true;
      throw error;
    }
    return await this.return();
  }

  /** Moves on to the next batch if necessary. */
  #hasMessage(): boolean {
    while (!this.#batch || this.#batch.records.done) {
      // Compaction may have removed the last messages of the batch.
      if (this.#batch) this.#position = this.#batch.end;
      const batch = this.#batches.pop();
      this.#batch = null;
      if (!batch) return false;
      const records = readerOf(bodyOf(batch));
      for (let at = batch.first; at < this.#position && !records.done; at++) {
        readRecord(records);
      }
      const { time, generation } = batch;
      const suffix = suffixOf(generation);
      this.#batch = { records, time, suffix, end: endOf(batch) };
      this.#before = generation;
    }
    return true;
  }

  #take(): ReadMessage<T> {
    if (!this.#batch) throw new TypeError("The reader has no message");
    const { records, time, suffix } = this.#batch;
    const record = readRecord(records);
    const { key, id } = record;
    const data = this.#context.encoder.decode<T>(record);
    const position = this.#position++;
    return { position, time, key, id, data, cursor: this.#position + suffix };
  }

  #mayFindMore(): boolean {
    return this.#before === null || this.#position < this.#end ||
      !this.#rules.follow ||
      this.#context.feed.hasNews(this.#position, this.#heard);
  }

  async #readPage(): Promise<void> {
    const { scope, feed } = this.#context;
    const { follow, cursor } = this.#rules;
    const isFirst = this.#before === null;
    if (follow) feed.follow();
    const reading = isFirst
      ? this.#first()
      : feed.readShared(this.#position, this.#before);
    let read: Read | null;
    try {
      read = await this.#interruptible<Read>((done) => void done(reading));
    } catch (error) {
      return await this.#failed(error);
    }
    if (!read) return;
    const [page, heard] = read;
    const what = cannotRead(scope.name);
    this.#before = checkPage(what, page, this.#before ?? cursor.before);
    this.#batches = readBatches(page.bytes)
      .filter((batch) => endOf(batch) > page.from).reverse();
    this.#position = page.from;
    this.#end = page.end;
    this.#heard = heard;
    if (isFirst && !follow) this.#last = page.end;
  }

  /** Reads the first page. It knows of all that was published before. */
  async #first(): Promise<Read> {
    const { feed, outbox } = this.#context;
    if (outbox) await outbox.flush();
    const { place, before } = this.#rules.cursor;
    return await feed.read(place, before);
  }

  async #failed(error: unknown): Promise<void> {
    const { scope: { clock }, warnOfOutage } = this.#context;
    const reason = this.#rules.follow && error instanceof ObjectError &&
      error.reason;
    if (reason === "closed") this.#isDone = true;
    if (this.#isOver) return;
    if (reason !== "timeout" && reason !== "full") throw error;
    warnOfOutage(reasonOf(error));
    await this.#interruptible<null>((done) =>
      clock.after(RETRY, () => done(null))
    );
  }

  async #waitForNews(): Promise<void> {
    const { waiting } = this.#context.feed;
    await this.#interruptible<null>((done) => {
      const wake = (): void => done(null);
      waiting.add(wake);
      return () => waiting.delete(wake);
    });
  }

  /** Waits for something, or resolves to `null` once the reader ends. `begin` may return what cancels it. */
  #interruptible<V>(
    begin: (done: (value: V | Promise<V>) => void) => (() => unknown) | void,
  ): Promise<V | null> {
    const { signal } = this.#rules;
    const { promise, resolve, reject } = Promise.withResolvers<V | null>();
    const interrupt = this.#interrupt = (): void => resolve(null);
    const cancel = begin((value) =>
      Promise.resolve(value).then(resolve, reject)
    );
    signal?.addEventListener("abort", interrupt);
    return promise.finally(() => {
      signal?.removeEventListener("abort", interrupt);
      cancel?.();
    });
  }
}
