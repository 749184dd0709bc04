/**
 * Sends the messages of one channel to its subscriber on another node: one batch at a time, while
 * further messages are queued.
 *
 * If a batch does not arrive, or the queue is full, all later messages are dropped. So the
 * subscriber may get only the beginning of a text, but never a text with a gap.
 */

/**
 * Sends messages to the subscriber of the channel. Resolves to false if there is none. Rejects if
 * the messages did not arrive.
 */
export type SendTexts = (texts: readonly string[]) => Promise<boolean>;

/** Maximum length of the queued messages, in UTF-16 units. */
const MAX_QUEUED = 16 * 1024 * 1024;
/** Maximum length of the messages that are sent together. Longer ones are split. */
const MAX_BATCH = 64 * 1024;
/** Maximum number of messages that are sent together. */
const MAX_BATCH_COUNT = 1_024;
/** Time without a message after which a new outbox may replace this one, in ms. */
const MAX_IDLE = 10_000;

/** Queues and sends the messages of one channel. */
export class Outbox {
  readonly #send: SendTexts;
  readonly #onFailure: () => void;
  #texts: string[] = [];
  #length = 0;
  #isSending = false;
  #isClosed = false;
  #hasFailed = false;
  /** Time of the last message that was queued, or dropped after a failure, in ms. */
  #lastAt = 0;

  /** `onFailure` is called once if the subscriber misses a message. */
  constructor(send: SendTexts, onFailure: () => void) {
    this.#send = send;
    this.#onFailure = onFailure;
  }

  /** Returns true if a new outbox can replace this one without a gap or a change of the order. */
  isReplaceable(now: number): boolean {
    return !this.#isSending && now - this.#lastAt > MAX_IDLE;
  }

  /** Queues a message. */
  push(text: string, now: number): void {
    if (!this.#isClosed || this.#hasFailed) this.#lastAt = now;
    if (this.#isClosed) return;
    this.#length += text.length;
    if (this.#length > MAX_QUEUED) return this.#fail();
    for (const part of partsOf(text)) this.#texts.push(part);
    if (!this.#isSending) this.#run();
  }

  /** Drops all queued and later messages. */
  close(): void {
    this.#isClosed = true;
    this.#texts = [];
  }

  async #run(): Promise<void> {
    this.#isSending = true;
    try {
      while (this.#texts.length > 0) {
        if (!await this.#send(this.#take())) this.close();
      }
    } catch {
      this.#fail();
    }
    this.#isSending = false;
  }

  /** Removes the next messages from the queue. */
  #take(): string[] {
    let length = 0;
    const end = this.#texts.findIndex((text, index) =>
      index === MAX_BATCH_COUNT || (length += text.length) > MAX_BATCH
    );
    const taken = this.#texts.splice(0, end < 0 ? this.#texts.length : end);
    for (const text of taken) this.#length -= text.length;
    return taken;
  }

  #fail(): void {
    if (this.#isClosed) return;
    this.#hasFailed = true;
    this.close();
    this.#onFailure();
  }
}

/** Splits a long message between characters. */
function partsOf(text: string): readonly string[] {
  if (text.length <= MAX_BATCH) return [text];
  return text.match(/[^]{1,65535}(?![\uDC00-\uDFFF])/g) ?? [];
}
