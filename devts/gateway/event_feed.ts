/** Server-sent events that wait for their reader. */
import type { Feed } from "./http.ts";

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
  /** Starts with a comment, as web servers send the headers with the first part. */
  #unread = COMMENT;
  #wake: (() => void) | null = null;
  #emptied: PromiseWithResolvers<void> | null = null;
  #padding: ReturnType<typeof setTimeout> | undefined;
  #hasEnded = false;

  /** `isPadded` is true to push messages through a proxy that ignores the header above. */
  constructor(onCancel: () => void, isPadded: boolean) {
    this.#onCancel = onCancel;
    this.#isPadded = isPadded;
  }

  /** Number of characters that wait. */
  get length(): number {
    return this.#unread.length;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Adds whole messages. */
  add(text: string): void {
    if (this.#hasEnded || text === "") return;
    this.#append(text);
    if (!this.#isPadded) return;
    this.#padding ??= setTimeout(() => {
      this.#padding = undefined;
      if (this.#unread.length < PADDING.length) this.#append(PADDING);
    }, PAD_AFTER);
  }

  /** Shows proxies and the client that the connection works. */
  heartbeat(): void {
    if (this.#unread === "") this.#append(COMMENT);
  }

  /** Drops the unread events. */
  clear(): void {
    this.#unread = "";
    this.#emptied?.resolve();
    this.#emptied = null;
  }

  /** Resolves once the reader has taken the unread events, or the feed has ended. */
  emptied(): Promise<void> {
    return (this.#emptied ??= Promise.withResolvers()).promise;
  }

  /** Ends the feed after the unread events. `isOverflow` is true if its reader is too slow to wait for. */
  end(isOverflow = false): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    clearTimeout(this.#padding);
    this.#emptied?.resolve();
    this.#wake?.();
    this.onEnd?.(isOverflow);
  }

  cancel(): void {
    this.end();
    this.clear();
    this.#onCancel();
  }

  async read(): Promise<string | null> {
    while (this.#unread === "" && !this.#hasEnded) {
      await new Promise<void>((wake) => this.#wake = wake);
      this.#wake = null;
    }
    const text = this.#unread;
    this.clear();
    return text === "" ? null : text;
  }

  #append(text: string): void {
    this.#unread += text;
    this.#wake?.();
  }
}
