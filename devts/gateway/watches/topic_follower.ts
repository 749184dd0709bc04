/**
 * One reader of a topic in one request. It passes on each message that its user may see, once and in order: from
 * the shared tail if that has its cursor, and otherwise from the topic.
 */
import { propertiesOf } from "@devts/node/internal";
import { AsyncResource } from "node:async_hooks";
import { AFTER } from "../../client/names.ts";
import type { From, Message, ReadMessage } from "../../topics/types.ts";
import { Refusal } from "../errors.ts";
import type { IdleReader } from "./idle_readers.ts";
import type { Texts } from "./texts.ts";
import { pause } from "./time_slice.ts";
import { messageTexts, type Tail, type TopicReaders } from "./topic_tail.ts";

/** Number of older messages after which a reader lets another one read the topic. */
const SLICE = 2_000;

/** Where a reader begins. */
export type Start = From | { readonly after: string };

/** Receives the messages of a reader. */
export interface TopicReceiver {
  /** Gets the cursor at which the reader begins. */
  begin(cursor: string): void;
  message(texts: Texts, cursor: string): void;
  /** Gets the cursor after messages that the user may not see. */
  skipped(cursor: string): void;
  /** Returns `null` if there is room for a message of some length, and otherwise a promise after which to ask again. */
  room(length: number): Promise<void> | null;
  /** Gets the error that has ended the reader. */
  failed(error: unknown): void;
}

/** @throws {Refusal} If a text names no place in a topic. */
export function startOf(text: string): Start {
  if (text === "start" || text === "end") return text;
  if (text.startsWith(AFTER)) return { after: text.slice(AFTER.length) };
  if (/^\d{1,15}$/.test(text)) return Number(text);
  // In a query, the plus of an offset becomes a space. Without a zone, a time would be that of the server.
  const time = text.replace(/ (?=\d\d:?\d\d$)/, "+");
  const isTime = /^\d{4}-\d\d-\d\d(?:[T ][\d:.]{5,18}(?:Z|[+-]\d\d:?\d\d))?$/i
    .test(time);
  if (isTime && Date.parse(time) >= 0) return new Date(time);
  throw new Refusal(
    400,
    "from must be start, end, a position, or a time with its zone, such as 2031-01-31T09:00:00Z",
  );
}

/** Follows a topic for a user. It never calls its receiver from the constructor. */
export class TopicFollower implements IdleReader {
  readonly keys: ReadonlySet<string> | null;
  readonly #readers: TopicReaders;
  readonly #maySee: (message: Message<unknown>) => unknown;
  readonly #receiver: TopicReceiver;
  readonly #abort = new AbortController();
  /** The place after the last message that it has looked at, and the last one that the client knows. */
  #cursor = "";
  #reported = "";
  /** Ends the wait for the rule, which may hang. */
  #interrupt: ((answer: false) => void) | undefined;
  /** Set while it waits at the end of a tail. With keys, its place is then that end, and `#cursor` lags. */
  #asleep: {
    readonly tail: Tail;
    readonly resolve: (delivery?: Promise<void>) => void;
  } | null = null;

  /** Unless `keys` is `null`, a message must have one of them. It must also pass `maySee`. */
  constructor(
    readers: TopicReaders,
    start: Start,
    maySee: (message: Message<unknown>) => unknown,
    receiver: TopicReceiver,
    keys: ReadonlySet<string> | null = null,
  ) {
    this.keys = keys;
    this.#readers = readers;
    // The tail calls it, in the async context of another user's request.
    this.#maySee = AsyncResource.bind(maySee);
    this.#receiver = receiver;
    this.#run(start).catch((error) => {
      if (this.#abort.signal.aborted) return;
      this.reportProgress();
      receiver.failed(refusalOf(error));
    });
  }

  /** Lets the client's next request begin after the messages that its user may not see. */
  reportProgress(): void {
    const last = this.keys && this.#asleep?.tail.last;
    if (last) this.#cursor = last.cursor;
    if (this.#reported === this.#cursor) return;
    this.#receiver.skipped(this.#reported = this.#cursor);
  }

  stop(): void {
    this.#abort.abort();
    this.#interrupt?.(false);
    this.#resume();
  }

  offer(after: string, message: ReadMessage<unknown>, texts: Texts): void {
    // It has caught up with this message by itself, while the tail paused.
    if (this.#cursor !== after) return;
    const delivery = this.#pass(message, texts);
    if (!delivery) return;
    if (this.#asleep) this.#resume(delivery);
    // The rule has ended the answer.
    else delivery.catch(() => {});
  }

  wake(cursor: string): void {
    this.#cursor = cursor;
    this.#resume();
  }

  async #run(start: Start): Promise<void> {
    const { signal } = this.#abort;
    const tail = this.#readers.tail(signal);
    await tail.passed(null, signal);
    const cursor = await this.#cursorAt(start, tail);
    if (signal.aborted) return;
    this.#receiver.begin(this.#reported = this.#cursor = cursor);
    while (!signal.aborted) {
      const link = tail.find(this.#cursor);
      if (!link) await this.#replay(tail);
      else if (!link.next) await this.#sleep(tail);
      else await this.#passInTurn(link.next.message, link.next.texts);
    }
  }

  async #cursorAt(start: Start, tail: Tail): Promise<string> {
    const after = typeof start === "object" && "after" in start && start.after;
    if (after && tail.find(after)) return after;
    const { lookups, topic } = this.#readers;
    try {
      return await lookups.run(() => topic.cursorAt(start), this.#abort.signal);
    } catch (error) {
      if (after === false || !(error instanceof TypeError)) throw error;
      throw new Refusal(
        400,
        "The cursor is malformed: send the id of an event unchanged",
      );
    }
  }

  /** Passes on some messages that are older than the tail. */
  async #replay(tail: Tail): Promise<void> {
    const { signal } = this.#abort;
    const { last } = tail;
    // A reader that waits for room must hold neither a slot nor a page.
    const room = (): Promise<void> | null => this.#receiver.room(Infinity);
    const full = room();
    if (full) return await full;
    let isAtEnd = false;
    await this.#readers.replays.run(async () => {
      if (room()) return;
      const options = { after: this.#cursor, follow: false };
      let count = 0;
      for await (const message of this.#readers.topic.read(options)) {
        await this.#passInTurn(message, null);
        if (++count >= SLICE || room() || tail.find(this.#cursor)) return;
      }
      isAtEnd = true;
    }, signal);
    // It is ahead of the tail.
    if (isAtEnd) await tail.passed(last, signal);
  }

  /** Waits at the end of the tail, until a message may be for its user. */
  async #sleep(tail: Tail): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#asleep = { tail, resolve };
      tail.idle.add(this);
    });
    tail.throwIfEnded();
  }

  /** Ends the sleep. The reader continues once `delivery` has ended. */
  #resume(delivery?: Promise<void>): void {
    this.#asleep?.tail.idle.delete(this);
    this.#asleep?.resolve(delivery);
    this.#asleep = null;
  }

  async #passInTurn(
    message: ReadMessage<unknown>,
    texts: Texts | null,
  ): Promise<void> {
    const busy = pause();
    if (busy) await busy;
    this.#abort.signal.throwIfAborted();
    const delivery = this.#pass(message, texts);
    if (delivery) await delivery;
  }

  /** Returns `null` if it has skipped the message at once. `texts` are those of the tail. */
  #pass(
    message: ReadMessage<unknown>,
    texts: Texts | null,
  ): Promise<void> | null {
    let verdict: unknown;
    try {
      verdict = this.keys?.has(message.key) !== false && this.#maySee(message);
    } catch (error) {
      return Promise.reject(error);
    }
    if (verdict) return this.#deliver(message, texts, verdict);
    this.#cursor = message.cursor;
    return null;
  }

  /** Sends a message if the verdict becomes `true`. The texts of the tail cost nothing, so they can wait for room. */
  async #deliver(
    message: ReadMessage<unknown>,
    texts: Texts | null,
    verdict: unknown,
  ): Promise<void> {
    const { cursor } = message;
    const { signal } = this.#abort;
    const isVisible = await new Promise((resolve, reject) => {
      this.#interrupt = resolve;
      Promise.resolve(verdict).then(resolve, reject);
    }) === true;
    // No other reader may run between the last check and the message.
    while (isVisible && texts && !signal.aborted) {
      const full = this.#receiver.room(texts.typed.length);
      if (!full) break;
      await full;
    }
    signal.throwIfAborted();
    // The receiver may end the answer instead, and report the cursor before this message.
    if (isVisible) {
      this.#receiver.message(texts ?? messageTexts(message), cursor);
    }
    this.#cursor = cursor;
    if (isVisible) this.#reported = cursor;
  }
}

/** Returns the refusal for a place that the topic does not have, and other errors unchanged. */
function refusalOf(error: unknown): unknown {
  const { name, reason } = propertiesOf(error);
  if (name !== "TopicError" || reason !== "trimmed" && reason !== "diverged") {
    return error;
  }
  const why = reason === "trimmed"
    ? "Messages after this place were deleted"
    : "The topic has no such place, as after a restore";
  return new Refusal(
    410,
    `${why}: load the present state, and read from the end`,
    reason,
  );
}
