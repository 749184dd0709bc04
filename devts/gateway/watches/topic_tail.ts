/** The newest messages of a topic. All its readers on a server share them, and one read of the topic. */
import { propertiesOf, Slots } from "@devts/node/internal";
import type { Message, ReadMessage, Topic } from "../../topics/types.ts";
import { BusyError } from "../errors.ts";
import { shuttingDown } from "../http.ts";
import { IdleReaders } from "./idle_readers.ts";
import { readerTexts, type Texts } from "./texts.ts";

/** Time for which a tail outlasts its last reader, whose next request is due soon, in ms. */
const LINGER = 30_000;
/** Maximum number of readers that read older messages at the same time. Each holds a page of them. */
export const MAX_REPLAYS = 16;
/** The same for those that look up where they begin. A topic takes 1,000 calls at a time, of all servers and publishers. */
const MAX_LOOKUPS = 32;

/** What the gateway reads of a topic. */
export type ReadableTopic = Pick<Topic<unknown>, "read" | "cursorAt">;

/** A place in the tail. */
export interface Link {
  readonly cursor: string;
  /** The message after it; `null` until there is one, and once the tail has dropped it. */
  next: {
    readonly message: ReadMessage<unknown>;
    readonly texts: Texts;
    readonly link: Link;
  } | null;
}

/** Returns a message as clients get it. Its id may have the prefix of another user. */
export function messageTexts(
  { position, time, key, data }: Message<unknown>,
): Texts {
  return readerTexts({ position, time, key, data });
}

/** The readers of one topic, in one gateway. */
export class TopicReaders {
  readonly topic: ReadableTopic;
  /** `true` once the node of the topic has closed. */
  isClosed = false;
  readonly replays: Slots = new Slots(MAX_REPLAYS);
  readonly lookups: Slots = new Slots(MAX_LOOKUPS);
  readonly #maxLength: number;
  #tail: Tail | null = null;

  /** `maxLength` limits the messages in the tail, in characters. */
  constructor(topic: ReadableTopic, maxLength: number) {
    this.topic = topic;
    this.#maxLength = maxLength;
  }

  /** Returns the tail, which lasts at least until the signal aborts or the read fails. */
  tail(signal: AbortSignal): Tail {
    if (!this.#tail || this.#tail.hasEnded) {
      this.#tail = new Tail(
        this.topic,
        this.#maxLength,
        () => this.isClosed = true,
      );
    }
    this.#tail.keep(signal);
    return this.#tail;
  }
}

/** One read of a topic, from its end on. */
export class Tail {
  /** The place after the newest message; `null` until the topic has answered. */
  last: Link | null = null;
  hasEnded = false;
  /** The readers at `last`. */
  readonly idle: IdleReaders = new IdleReaders();
  /** The places by their cursors, the oldest first. */
  readonly #links = new Map<string, Link>();
  readonly #abort = new AbortController();
  #length = 0;
  #readers = 0;
  #linger: ReturnType<typeof setTimeout> | undefined;
  #error: unknown;
  /** The readers that wait for `last` to change, as it is not their place yet. */
  #waiting = new Set<() => void>();

  constructor(topic: ReadableTopic, maxLength: number, closed: () => void) {
    this.#read(topic, maxLength).catch((error: unknown) => error).then(
      (error) => {
        const isClosed = error === undefined ||
          propertiesOf(error).reason === "closed";
        if (isClosed) closed();
        // Whether the cursor of a reader is still valid, its next request shows.
        this.#error = isClosed ? shuttingDown() : new BusyError(error);
        this.hasEnded = true;
        clearTimeout(this.#linger);
        this.#links.clear();
        if (this.last) this.idle.wakeAll(this.last.cursor);
        this.#wake();
      },
    );
  }

  /** Counts a reader until its signal aborts. */
  keep(signal: AbortSignal): void {
    this.#readers++;
    clearTimeout(this.#linger);
    signal.addEventListener("abort", () => {
      if (--this.#readers > 0 || this.hasEnded) return;
      this.#linger = setTimeout(() => {
        this.hasEnded = true;
        this.#abort.abort();
      }, LINGER);
    });
  }

  /** Returns the place of a cursor, if the tail has all messages after it. */
  find(cursor: string): Link | undefined {
    return this.#links.get(cursor);
  }

  /**
   * Resolves once `last` is another place, or the signal has aborted.
   *
   * @throws If the read has failed, or the node has closed.
   */
  async passed(last: Link | null, signal: AbortSignal): Promise<void> {
    if (this.last === last && !this.hasEnded && !signal.aborted) {
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          this.#waiting.delete(wake);
          signal.removeEventListener("abort", wake);
          resolve();
        };
        this.#waiting.add(wake);
        signal.addEventListener("abort", wake);
      });
    }
    this.throwIfEnded();
  }

  /** @throws If the read has failed, or the node has closed. */
  throwIfEnded(): void {
    if (this.hasEnded) throw this.#error;
  }

  async #read(topic: ReadableTopic, maxLength: number): Promise<void> {
    const after = await topic.cursorAt("end");
    let last = this.#add({ cursor: after, next: null });
    for await (
      const message of topic.read({ after, signal: this.#abort.signal })
    ) {
      const link = { cursor: message.cursor, next: null };
      const texts = messageTexts(message);
      last.next = { message, texts, link };
      this.#length += texts.typed.length;
      const { cursor } = last;
      last = this.#add(link);
      for (const oldest of this.#links.values()) {
        if (this.#length <= maxLength || oldest.next?.link === link) break;
        this.#length -= oldest.next?.texts.typed.length ?? 0;
        this.#links.delete(oldest.cursor);
        oldest.next = null;
      }
      await this.idle.offer(cursor, message, texts);
    }
  }

  #add(link: Link): Link {
    this.#links.set(link.cursor, this.last = link);
    this.#wake();
    return link;
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = new Set();
    for (const wake of waiting) wake();
  }
}
