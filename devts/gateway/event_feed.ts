/** Server-sent events that wait for their reader. */
import type { Feed } from "./http.ts";

export const FEED_HEADERS: Readonly<Record<string, string>> = {
  "content-type": "text/event-stream",
  "cache-control": "no-store, no-transform",
  // nginx would hold events back until its buffer is full.
  "x-accel-buffering": "no",
};

const COMMENT = ":\n\n";

/** The unread events of a connection. */
export class EventFeed implements Feed {
  onOverflow?: () => void;
  readonly #onEnd: () => void;
  /** Starts with a comment, as web servers send the headers with the first part. */
  #unread = COMMENT;
  #wake: (() => void) | null = null;
  #hasEnded = false;

  constructor(onEnd: () => void) {
    this.#onEnd = onEnd;
  }

  /** Number of characters that wait. */
  get length(): number {
    return this.#unread.length;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Adds an event. `data` is JSON, so it has no line break. */
  add(event: string, data: string): void {
    this.#append(`event: ${event}\ndata: ${data}\n\n`);
  }

  /** Shows proxies and the client that the connection works. */
  heartbeat(): void {
    if (this.#unread === "") this.#append(COMMENT);
  }

  /** Drops the unread events. */
  clear(): void {
    this.#unread = "";
  }

  /** Ends the feed after the unread events. */
  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#wake?.();
    this.#onEnd();
  }

  cancel(): void {
    this.clear();
    this.end();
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
    if (this.#hasEnded) return;
    this.#unread += text;
    this.#wake?.();
  }
}
