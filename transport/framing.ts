/**
 * Messages over a stream of bytes: each has a header of 4 bytes with its length
 * (big-endian). TCP, TLS, Unix sockets and QUIC streams share this code for the length
 * limit, batched writes and back-pressure.
 *
 * ```ts
 * import { frame } from "@devts/transport";
 * import { assertEquals } from "@std/assert";
 *
 * // An echo: it returns the bytes that were written.
 * const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>(
 *   undefined,
 *   { highWaterMark: 1024 },
 * );
 * const reader = readable.getReader();
 * const writer = writable.getWriter();
 * await using echo = frame({
 *   async read(buffer) {
 *     const { value } = await reader.read();
 *     if (value === undefined) return null;
 *     buffer.set(value);
 *     return value.length;
 *   },
 *   async write(bytes) {
 *     await writer.write(bytes.slice());
 *     return bytes.length;
 *   },
 *   close: () => writer.close(),
 * }, { remote: "echo://here" });
 *
 * await echo.send(new TextEncoder().encode("hello"));
 * const message = await echo.receive();
 * assertEquals(new TextDecoder().decode(message ?? undefined), "hello");
 * ```
 *
 * @module
 */

import {
  alreadyReceiving,
  closedFor,
  closedLate,
  closedToSend,
  messagesOf,
  tooLongToSend,
} from "./connection.ts";
import type { ByteStream } from "./byte_stream.ts";
import { GOODBYE, HEADER, LENGTH_PREFIX } from "./frame_header.ts";
import { FrameReader } from "./frame_reader.ts";
import { FrameWriter } from "./frame_writer.ts";
import { handled, rejected } from "./promise.ts";
import {
  type Address,
  ConnectionError,
  type Framing,
  type IncomingMessage,
  type InPlaceConnection,
  type ProgressConnection,
  type ReceiveOptions,
} from "./types.ts";

export type { ByteStream } from "./byte_stream.ts";

/** Limits of a framed connection. */
export interface FrameLimits {
  /**
   * Maximum length of a message in bytes, for sending and receiving: 1 to 2^32 - 2. The
   * `limit` of a `receive` can only lower it.
   *
   * @default {1 MiB}
   */
  readonly maxMessage?: number;
  /**
   * Number of queued bytes from which on `send` waits; 1 or more.
   *
   * @default {1 MiB}
   */
  readonly highWaterMark?: number;
}

/** Options of {@linkcode frame}. */
export interface FrameOptions extends FrameLimits {
  /** Address of the other end, for {@linkcode Connection.remote} and for error messages. */
  readonly remote: Address;
  /**
   * Address of this end, for {@linkcode Connection.local}.
   *
   * @default {unknown}
   */
  readonly local?: Address;
  /**
   * Kind of channel, for {@linkcode Connection.carrier}.
   *
   * @default {unknown}
   */
  readonly carrier?: string;
  /**
   * `true` if a clean close sends a goodbye, and any other end of the stream is an error.
   * Needed for streams on which a broken connection looks like a clean end (QUIC). Both
   * ends must agree.
   *
   * @default {false}
   */
  readonly goodbye?: boolean;
}

const MIB = 1024 * 1024;
/** Time for a clean close before the stream is aborted, in ms. */
const CLOSE_TIMEOUT = 5_000;

/**
 * Creates an {@linkcode InPlaceConnection} over a stream of bytes, which it then owns.
 *
 * - Messages that are queued during a write leave together in the next one. The first
 *   message of a quiet connection leaves at once.
 * - `send` copies the message, so the caller can reuse its memory at once. Below the
 *   high-water mark it returns a shared resolved promise. A sender that ignores the
 *   promises above it queues without bound.
 * - A message over the limit is refused when its header arrives. A message of more than
 *   256 KiB within the limit is read into a buffer of the announced size, whose memory
 *   the operating system provides as bytes arrive.
 * - It reads the stream only while `receive` is pending, which gives back-pressure.
 *
 * @param stream The stream of bytes.
 * @param options Address of the other end, and limits.
 * @throws {RangeError} If a limit is out of range.
 */
export function frame(
  stream: ByteStream,
  options: FrameOptions,
): InPlaceConnection & ProgressConnection {
  return new FramedConnection(stream, options);
}

class FramedConnection implements InPlaceConnection, ProgressConnection {
  readonly remote: Address;
  readonly local: Address | undefined;
  readonly carrier: string | undefined;
  readonly framing: Framing = LENGTH_PREFIX;
  readonly #stream: ByteStream;
  readonly #maxMessage: number;
  readonly #goodbye: boolean;
  readonly #reader: FrameReader;
  readonly #writer: FrameWriter;
  readonly #over = (): boolean =>
    this.#error !== undefined || this.#closed !== undefined;
  #receiving = false;
  /** Error of `send` after sending has ended. */
  #sendError: ConnectionError | undefined;
  /** Error that ended the connection, if it did not end cleanly. */
  #error: ConnectionError | undefined;
  #closed: Promise<void> | undefined;
  #finished = false;
  #aborted: (() => void) | undefined;

  constructor(stream: ByteStream, options: FrameOptions) {
    const { remote, maxMessage = MIB, highWaterMark = MIB } = options;
    checkRange("maxMessage", maxMessage, 2 ** 32 - 2);
    checkRange("highWaterMark", highWaterMark, Number.MAX_SAFE_INTEGER);
    this.remote = remote;
    this.local = options.local;
    this.carrier = options.carrier;
    this.#stream = stream;
    this.#maxMessage = maxMessage;
    this.#goodbye = options.goodbye ?? false;
    this.#reader = new FrameReader(stream, remote, this.#goodbye);
    // Receiving continues: messages that the other end has sent before may still arrive.
    this.#writer = new FrameWriter(
      stream,
      highWaterMark,
      (error) => this.#endSending(asBroken(remote, error)),
    );
  }

  get arriving(): IncomingMessage | null {
    return this.#receiving ? this.#reader.arriving : null;
  }

  send(message: Uint8Array): Promise<void> {
    return this.#refusal(message.length) ?? this.#writer.send(message);
  }

  sendFrame(frame: Uint8Array, done?: () => void): Promise<void> {
    return this.#refusal(frame.length - HEADER) ??
      this.#writer.sendFrame(frame, done);
  }

  receive(options?: ReceiveOptions): Promise<Uint8Array | null> {
    return this.#take(options, false);
  }

  borrow(options?: ReceiveOptions): Promise<Uint8Array | null> {
    return this.#take(options, true);
  }

  keep(): void {
    this.#reader.keep();
  }

  close(reason?: Error): Promise<void> {
    if (reason !== undefined && !this.#finished) {
      this.#abort(closedFor(this.remote, reason));
    }
    this.#closed ??= this.#finish();
    return this.#closed;
  }

  [Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    return messagesOf(this);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #refusal(length: number): Promise<never> | undefined {
    if (this.#sendError !== undefined) return rejected(this.#sendError);
    if (length <= this.#maxMessage) return undefined;
    return rejected(tooLongToSend(this.remote, length, this.#maxMessage));
  }

  #take(
    options: ReceiveOptions | undefined,
    lend: boolean,
  ): Promise<Uint8Array | null> {
    if (this.#receiving) return rejected(alreadyReceiving(this.remote));
    if (this.#error !== undefined) return rejected(this.#error);
    if (this.#closed !== undefined) return Promise.resolve(null);
    const limit = Math.min(options?.limit ?? Infinity, this.#maxMessage);
    const message = this.#reader.next(limit, lend);
    if (message !== undefined) return Promise.resolve(message);
    return handled(this.#receive(limit, lend));
  }

  async #receive(limit: number, lend: boolean): Promise<Uint8Array | null> {
    this.#receiving = true;
    try {
      const message = await this.#reader.read(limit, lend, this.#over);
      if (this.#error !== undefined) throw this.#error;
      return message;
    } catch (error) {
      // These take precedence over the error of a stream that was closed during a read.
      if (this.#error !== undefined) throw this.#error;
      if (this.#closed !== undefined) return null;
      throw this.#abort(asBroken(this.remote, error));
    } finally {
      this.#receiving = false;
    }
  }

  // -- Ending --

  /** Flushes the queue and closes the stream, in bounded time. Never rejects. */
  async #finish(): Promise<void> {
    if (this.#goodbye && this.#sendError === undefined) {
      this.#writer.sendFrame(GOODBYE);
    }
    this.#sendError ??= closedToSend(this.remote);
    const aborted = new Promise<void>((resolve) => this.#aborted = resolve);
    const timer = setTimeout(
      () => this.#abort(closedLate(this.remote)),
      CLOSE_TIMEOUT,
    );
    await Promise.race([this.#flushAndClose(), aborted]);
    clearTimeout(timer);
    this.#finished = true;
  }

  async #flushAndClose(): Promise<void> {
    await this.#writer.flushed;
    if (this.#error !== undefined) return;
    try {
      await this.#stream.close();
    } catch {
      // Already closed.
    }
  }

  #endSending(error: ConnectionError): void {
    this.#sendError ??= error;
    this.#writer.end(error);
  }

  /** Ends both directions at once and closes the stream. */
  #abort(error: ConnectionError): ConnectionError {
    if (this.#error !== undefined) return this.#error;
    this.#error = error;
    this.#sendError = undefined;
    this.#endSending(error);
    this.#reader.clear();
    const freed = closeWithin(this.#stream, error);
    this.#closed ??= freed;
    this.#aborted?.();
    return error;
  }
}

/** Closes a stream at once. Waits at most 5 s for it. */
async function closeWithin(stream: ByteStream, reason: Error): Promise<void> {
  const { promise: late, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, CLOSE_TIMEOUT);
  try {
    await Promise.race([stream.close(reason), late]);
  } catch {
    // Already closed.
  } finally {
    clearTimeout(timer);
  }
}

function checkRange(name: string, value: number, max: number): void {
  if (Number.isInteger(value) && value >= 1 && value <= max) return;
  throw new RangeError(
    `Cannot frame a stream with ${name} ${value}: it must be an integer from 1 to ${max}`,
  );
}

function asBroken(remote: Address, error: unknown): ConnectionError {
  if (error instanceof ConnectionError) return error;
  const detail = error instanceof Error ? error.message : String(error);
  return new ConnectionError(`The connection to "${remote}" broke: ${detail}`, {
    cause: error,
  });
}
