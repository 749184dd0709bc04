import type { ByteStream } from "./framing.ts";

/** Maximum number of bytes that are read ahead of the receiver. */
const READ_AHEAD = 1024 * 1024;
/** Time without a `read` call after which reading ahead begins, in ms. */
const READ_AHEAD_DELAY = 20;
/** Maximum number of bytes in one read. */
const LARGE = 64 * 1024;
/** The same while the stream is quiet, which it is after 16 short reads in a row. */
const SMALL = 4 * 1024;
const QUIET_READS = 16;
/** Time for an aborted stream to end before the whole session is closed, in ms. */
const ABORT_TIMEOUT = 5_000;

/** A pending `read` call. */
interface Waiting {
  readonly target: Uint8Array;
  readonly resolve: (read: number | null) => void;
  readonly reject: (error: unknown) => void;
}

/** The part of a QUIC session that its streams use. */
export interface StreamSession {
  /** `true` if it has no other stream. */
  readonly alone: boolean;
  /** Resolves once it is closed. Never rejects. */
  readonly closed: Promise<void>;
  /** Removes a stream that has ended, and closes the session after the last one. */
  release(stream: QuicStream): void;
  /** Closes the session and all of its streams at once. */
  abort(): void;
}

/**
 * A QUIC stream as a stream of bytes. Its `close` delivers queued data.
 *
 * Closing a QUIC connection discards data that is still on its way, and ending a stream
 * does not confirm that its data has arrived. The closing side therefore ends its half of
 * the stream, waits until the other side has ended its half too, and only then releases
 * the session. The other side ends its half as soon as it has read the end of the first.
 * To notice that end, it reads ahead if the receiver is slow, so that a slow receiver
 * does not delay a sender that is done.
 *
 * An aborted stream ends in the same way as a complete one. The protocol above has to
 * distinguish them.
 */
export class QuicStream implements ByteStream {
  readonly #session: StreamSession;
  readonly #reader: ReadableStreamBYOBReader;
  readonly #writer: WritableStreamDefaultWriter<Uint8Array>;
  /** Bytes that have arrived and are not read yet. The first chunk begins at `#start`. */
  readonly #chunks: Uint8Array<ArrayBuffer>[] = [];
  #start = 0;
  #buffered = 0;
  /** The pending read of the runtime, at most one. Never rejects. */
  #reading: Promise<void> | undefined;
  /** Maximum size of the next read, and a buffer that it can reuse. */
  #size = SMALL;
  #quiet = 0;
  #spare: ArrayBuffer | undefined;
  #waiting: Waiting | undefined;
  #readAheadTimer: ReturnType<typeof setTimeout> | undefined;
  /** `true` if the other side has ended its half, or the stream broke. */
  #inputEnded = false;
  /** Error that ended the other half, if there was one. */
  #error: unknown;
  #closing = false;
  #released = false;

  constructor(session: StreamSession, stream: Deno.QuicBidirectionalStream) {
    this.#session = session;
    this.#reader = stream.readable.getReader({ mode: "byob" });
    this.#writer = stream.writable.getWriter();
    // The promises that fail are handled where they matter: in a pending write, read or
    // close.
    this.#writer.closed.catch(() => {});
    this.#writer.ready.catch(() => {});
    this.#reader.closed.catch(() => {});
    this.#startReadAheadTimer();
  }

  /** Returns true if one of the two ends has closed it. */
  get ending(): boolean {
    return this.#closing || this.#inputEnded;
  }

  read(target: Uint8Array): Promise<number | null> {
    return new Promise((resolve, reject) => {
      this.#waiting = { target, resolve, reject };
      if (!this.#answer()) this.#readMore();
    });
  }

  async write(bytes: Uint8Array): Promise<number> {
    await this.#writer.write(bytes);
    return bytes.length;
  }

  async close(reason?: Error): Promise<void> {
    this.#closing = true;
    clearTimeout(this.#readAheadTimer);
    this.#answer();
    if (reason !== undefined) return await this.#abort();
    await this.#writer.close().catch(() => {});
    while (!this.#inputEnded) await this.#readMore();
    await this.#release();
  }

  /** Drops the queued data, but leaves the other streams of the session open. */
  async #abort(): Promise<void> {
    if (this.#session.alone) {
      this.#session.abort();
    } else {
      // If the other end does not read, the stream cannot end.
      const timer = setTimeout(() => this.#session.abort(), ABORT_TIMEOUT);
      await Promise.allSettled([this.#reader.cancel(), this.#writer.abort()]);
      clearTimeout(timer);
    }
    await this.#release();
  }

  async #release(): Promise<void> {
    if (this.#released) return;
    this.#released = true;
    const last = this.#session.alone;
    this.#session.release(this);
    if (last) await this.#session.closed;
  }

  /** Starts the timer after which reading ahead begins. */
  #startReadAheadTimer(): void {
    if (this.#inputEnded || this.#closing) return;
    this.#readAheadTimer ??= setTimeout(() => {
      this.#readAheadTimer = undefined;
      if (this.#waiting === undefined) this.#readAhead();
    }, READ_AHEAD_DELAY);
  }

  async #readAhead(): Promise<void> {
    while (!this.#inputEnded && this.#buffered <= READ_AHEAD - LARGE) {
      await this.#readMore();
    }
  }

  /** Reads once. Resolves when there is data or the stream has ended. Never rejects. */
  #readMore(): Promise<void> {
    return this.#reading ??= this.#reader.read(this.#buffer())
      .then(this.#onRead, this.#onReadError);
  }

  readonly #onRead = (
    { value, done }: ReadableStreamReadResult<Uint8Array<ArrayBuffer>>,
  ): void => {
    this.#reading = undefined;
    if (done) this.#end();
    else this.#append(value);
    this.#answer();
  };

  readonly #onReadError = (error: unknown): void => {
    this.#reading = undefined;
    this.#error = error;
    this.#end();
    this.#answer();
  };

  /** Settles the pending `read` if possible. Returns true if it did. */
  #answer(): boolean {
    const waiting = this.#waiting;
    if (waiting === undefined) return false;
    if (this.#buffered > 0) waiting.resolve(this.#take(waiting.target));
    else if (this.#closing) waiting.resolve(null);
    else if (this.#error !== undefined) waiting.reject(this.#error);
    else if (this.#inputEnded) waiting.resolve(null);
    else return false;
    this.#waiting = undefined;
    return true;
  }

  #end(): void {
    this.#inputEnded = true;
    clearTimeout(this.#readAheadTimer);
    // Confirms that everything has arrived. A side that has closed has done so already.
    if (this.#error !== undefined || this.#closing) return;
    this.#writer.abort().catch(() => {});
  }

  #buffer(): Uint8Array<ArrayBuffer> {
    const spare = this.#spare;
    this.#spare = undefined;
    return spare?.byteLength === this.#size
      ? new Uint8Array(spare)
      : new Uint8Array(this.#size);
  }

  #append(bytes: Uint8Array<ArrayBuffer>): void {
    this.#quiet = bytes.length < SMALL ? this.#quiet + 1 : 0;
    if (bytes.length === this.#size) this.#size = LARGE;
    else if (this.#quiet >= QUIET_READS) this.#size = SMALL;
    // After this side has closed, nobody reads what still arrives.
    if (this.#closing) {
      this.#spare = bytes.buffer;
      return;
    }
    this.#buffered += bytes.length;
    // Copies a short chunk that has to wait, so that it does not hold a large buffer.
    const waits = this.#chunks.length > 0 &&
      bytes.length < bytes.buffer.byteLength / 2;
    this.#chunks.push(waits ? bytes.slice() : bytes);
    if (waits) this.#spare = bytes.buffer;
  }

  #take(target: Uint8Array): number {
    let size = 0;
    for (let chunk = this.#chunks[0]; chunk; chunk = this.#chunks[0]) {
      const end = Math.min(chunk.length, this.#start + target.length - size);
      const part = chunk.subarray(this.#start, end);
      target.set(part, size);
      size += part.length;
      this.#start = end;
      if (end < chunk.length) break;
      this.#start = 0;
      this.#chunks.shift();
      this.#spare = chunk.buffer;
      if (size === target.length) break;
    }
    this.#buffered -= size;
    this.#startReadAheadTimer();
    return size;
  }
}
