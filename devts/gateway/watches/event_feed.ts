/** Server-sent events that wait for their reader. */
import type { Pieces } from "./formats.ts";
import type { Feed } from "../http.ts";
import { FeedText } from "./feed_text.ts";

export const FEED_HEADERS: Readonly<Record<string, string>> = {
  "content-type": "text/event-stream",
  "cache-control": "no-store, no-transform",
  // nginx would hold events back until its buffer is full.
  "x-accel-buffering": "no",
};

const COMMENT = ":\n\n";
/** A comment that fills a buffer of nginx, and the time that it follows the last messages by, in ms. */
const PADDING = `:${" ".repeat(4_096)}\n\n`;
const PAD_AFTER = 250;

/** The unread events of an answer. */
export class EventFeed implements Feed {
  onEnd?: (isOverflow: boolean) => void;
  readonly #onCancel: () => void;
  readonly #isPadded: boolean;
  #unread = new FeedText();
  /** The messages that the reader is taking. */
  #taking = new FeedText();
  #wake: (() => void) | null = null;
  #progress: PromiseWithResolvers<void> | null = null;
  #padding: ReturnType<typeof setTimeout> | undefined;
  #hasEnded = false;

  /** `isPadded` is true to push messages through a proxy that ignores the header above. */
  constructor(onCancel: () => void, isPadded: boolean) {
    this.#onCancel = onCancel;
    this.#isPadded = isPadded;
    // Web servers send the headers with the first part.
    this.#unread.append(COMMENT);
  }

  /** Number of characters that wait. */
  get length(): number {
    return this.#unread.length;
  }

  /** The same, with the messages that the reader is taking. */
  get held(): number {
    return this.#unread.length + this.#taking.length;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Adds whole messages. */
  add(text: string | Pieces): void {
    if (this.#hasEnded || text === "") return;
    if (typeof text === "string") this.#append(text);
    else for (const piece of text) this.#append(piece);
    if (!this.#isPadded) return;
    this.#padding ??= setTimeout(() => {
      this.#padding = undefined;
      if (this.#unread.length < PADDING.length) this.#append(PADDING);
    }, PAD_AFTER);
  }

  /** Shows proxies and the client that the connection works. */
  heartbeat(): void {
    if (this.#unread.length === 0) this.#append(COMMENT);
  }

  /** Drops the unread events. */
  clear(): void {
    this.#unread = new FeedText();
  }

  /** Resolves once the reader asks for another part, or has left. */
  progress(): Promise<void> {
    return (this.#progress ??= Promise.withResolvers()).promise;
  }

  /** Ends the feed after the unread events. `isOverflow` is true if its reader is too slow to wait for. */
  end(isOverflow = false): void {
    if (this.#hasEnded && !isOverflow) return;
    this.#hasEnded = true;
    clearTimeout(this.#padding);
    this.#wake?.();
    this.onEnd?.(isOverflow);
  }

  /** Ends the feed at once, even within a message. */
  cancel(isOverflow = false): void {
    this.clear();
    this.#taking = new FeedText();
    this.end(isOverflow);
    this.#noteProgress();
    this.#onCancel();
  }

  async read(): Promise<string | null> {
    if (this.#taking.isTaken) this.#taking = new FeedText();
    this.#noteProgress();
    while (this.held === 0 && !this.#hasEnded) {
      await new Promise<void>((wake) => this.#wake = wake);
      this.#wake = null;
    }
    if (this.#taking.length === 0) {
      this.#taking = this.#unread;
      this.clear();
      this.#noteProgress();
    }
    return this.#taking.take() || null;
  }

  #noteProgress(): void {
    this.#progress?.resolve();
    this.#progress = null;
  }

  #append(text: string): void {
    this.#unread.append(text);
    this.#wake?.();
  }
}
