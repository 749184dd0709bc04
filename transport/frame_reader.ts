/**
 * Splits a stream of bytes into messages. Bytes that have arrived but are not read yet
 * are in one buffer. The buffer is reused, unless the caller keeps views of it.
 */
import { tooLongToReceive } from "./connection.ts";
import { gaveMemory } from "./given_memory.ts";
import { GOODBYE_LENGTH, HEADER, readLength } from "./frame_header.ts";
import type { ByteStream } from "./byte_stream.ts";
import {
  type Address,
  ConnectionError,
  EncryptedError,
  type IncomingMessage,
} from "./types.ts";

const KIB = 1024;
/** Size of the read buffer while the connection is quiet. */
const SMALL_READ = 2 * KIB;
/** Size of the read buffer while reads fill it. */
const LARGE_READ = 256 * KIB;
/** Minimum free space at the end of a large buffer for another read. */
const SMALLEST_READ = 64 * KIB;
const EMPTY = new Uint8Array(0);

/** Reads the messages of a stream. */
export class FrameReader {
  readonly #stream: ByteStream;
  readonly #remote: Address;
  /** `true` if the stream must end with a goodbye; any other end is an error. */
  readonly #goodbye: boolean;
  #buffer = EMPTY;
  #start = 0;
  #end = 0;
  #small = EMPTY;
  #large: WeakRef<Uint8Array<ArrayBuffer>> | undefined;
  /**
   * `true` if the last read returned many bytes, so that more are likely to be available.
   */
  #flowing = false;
  /** `true` if the last message is a view of the buffer. */
  #lent = false;
  /** `true` if the caller keeps views of the buffer, whose content must not change then. */
  #kept = false;
  #ended = false;
  /** Number of messages read so far. */
  #taken = 0;
  /**
   * Number of bytes that have arrived of a large message, which has a buffer of its own.
   */
  #arrived = 0;

  constructor(stream: ByteStream, remote: Address, goodbye: boolean) {
    this.#stream = stream;
    this.#remote = remote;
    this.#goodbye = goodbye;
  }

  /** Progress of the next message. Valid only during a read. */
  get arriving(): IncomingMessage | null {
    const bytes = this.#arrived + this.#end - this.#start;
    return bytes === 0 ? null : { message: this.#taken, bytes };
  }

  /** Returns the next message if all of it has arrived. */
  next(limit: number, lend: boolean): Uint8Array | undefined {
    const size = this.#announced();
    if (size === undefined || size > limit || !this.#has(size)) {
      return undefined;
    }
    return this.#take(size, lend);
  }

  /**
   * Reads the next message. Returns `null` if the stream has ended, or if `over` returns
   * true because the caller no longer wants it.
   *
   * @throws {ConnectionError} If the message is too long, or the stream ends within it.
   */
  async read(
    limit: number,
    lend: boolean,
    over: () => boolean,
  ): Promise<Uint8Array | null> {
    while (!this.#ended) {
      const size = this.#announced();
      if (size !== undefined) {
        if (size === GOODBYE_LENGTH && this.#goodbye) break;
        if (size > limit) throw tooLong(this.#remote, size, limit);
        if (this.#has(size)) return this.#take(size, lend);
        if (HEADER + size > LARGE_READ) {
          return await this.#readLarge(size, over);
        }
      }
      // Wait two microtasks, so that a caller who replies to the last message sends that
      // reply before the next read begins.
      await null;
      await null;
      if (over()) return null;
      this.#makeRoom(HEADER + (size ?? 0));
      const target = this.#buffer.subarray(this.#end);
      const read = await this.#stream.read(target);
      if (over()) return null;
      if (read !== null) {
        this.#filled(read, target.length);
        continue;
      }
      if (this.#end > this.#start) throw cutShort(this.#remote);
      if (this.#goodbye) throw cutOff(this.#remote);
      break;
    }
    this.#ended = true;
    return null;
  }

  /** Keeps the last lent message unchanged, with all views of it. */
  keep(): void {
    if (this.#lent) this.#kept = true;
  }

  /** Releases all buffers. */
  clear(): void {
    this.#buffer = this.#small = EMPTY;
    this.#large = undefined;
    this.#start = this.#end = 0;
  }

  /** Returns the length in the next header, or `undefined` if that has not arrived. */
  #announced(): number | undefined {
    const start = this.#start;
    if (this.#end - start < HEADER) return undefined;
    return readLength(this.#buffer, start);
  }

  #has(size: number): boolean {
    return this.#end - this.#start >= HEADER + size;
  }

  /**
   * Returns the next message, which has arrived: a view if `lend` is true, or else a
   * copy.
   */
  #take(size: number, lend: boolean): Uint8Array {
    const start = this.#start + HEADER;
    const end = start + size;
    this.#taken++;
    this.#start = end;
    this.#lent = lend;
    const message = this.#buffer.subarray(start, end);
    // Unlike `slice`, this does not fill the new memory with zeros first.
    if (lend) return message;
    gaveMemory(size);
    return new Uint8Array(message);
  }

  /** Reads a message that does not fit a read buffer directly into memory of its own. */
  async #readLarge(
    size: number,
    over: () => boolean,
  ): Promise<Uint8Array | null> {
    const message = new Uint8Array(size);
    gaveMemory(size);
    const arrived = this.#buffer.subarray(this.#start + HEADER, this.#end);
    message.set(arrived);
    let length = arrived.length;
    this.#start = this.#end;
    this.#lent = false;
    while (length < size) {
      this.#arrived = HEADER + length;
      const read = await this.#stream.read(message.subarray(length));
      if (over()) return null;
      if (read === null) throw cutShort(this.#remote);
      length += read;
    }
    this.#arrived = 0;
    this.#taken++;
    return message;
  }

  /** Accounts for a read of `read` bytes into `room` bytes of free space. */
  #filled(read: number, room: number): void {
    this.#end += read;
    this.#flowing = read === room || read > SMALL_READ;
  }

  /**
   * Chooses the small or the large buffer by the traffic, and moves the unread bytes to
   * its start. Leaves room for `needed` bytes in all. A quiet connection waits with the
   * small buffer.
   */
  #makeRoom(needed: number): void {
    const there = this.#end - this.#start;
    const large = this.#flowing || Math.max(needed, there + 1) > SMALL_READ;
    const fits = large || this.#buffer === this.#small;
    if (this.#kept && fits && this.#hasRoom(needed)) return;
    if (this.#kept) this.#detachBuffer();
    const buffer = large ? this.#largeBuffer() : this.#smallBuffer();
    if (buffer !== this.#buffer) {
      buffer.set(this.#buffer.subarray(this.#start, this.#end));
      this.#buffer = buffer;
    } else if (this.#start > 0) {
      buffer.copyWithin(0, this.#start, this.#end);
    }
    this.#start = 0;
    this.#end = there;
  }

  /** Returns true if a buffer with kept views has enough free space at its end. */
  #hasRoom(needed: number): boolean {
    const { length } = this.#buffer;
    return length - this.#end >= Math.min(SMALLEST_READ, length >>> 2) &&
      length - this.#start >= needed;
  }

  /** Leaves the buffer to the holders of its views. */
  #detachBuffer(): void {
    this.#kept = false;
    gaveMemory(this.#buffer.length);
    if (this.#buffer === this.#small) this.#small = EMPTY;
    else this.#large = undefined;
  }

  #smallBuffer(): Uint8Array<ArrayBuffer> {
    if (this.#small.length === 0) this.#small = new Uint8Array(SMALL_READ);
    return this.#small;
  }

  /** Returns the large buffer. It can be garbage-collected while it is not in use. */
  #largeBuffer(): Uint8Array<ArrayBuffer> {
    const known = this.#large?.deref();
    if (known !== undefined) return known;
    const buffer = new Uint8Array(LARGE_READ);
    this.#large = new WeakRef(buffer);
    return buffer;
  }
}

function tooLong(
  remote: Address,
  size: number,
  limit: number,
): ConnectionError {
  return isTls(size)
    ? encrypted(remote)
    : tooLongToReceive(remote, size, limit);
}

function encrypted(remote: Address): ConnectionError {
  const message = "it encrypts, and this end does not";
  return new ConnectionError(`Cannot receive from "${remote}": ${message}`, {
    cause: new EncryptedError(message),
  });
}

function cutShort(remote: Address): ConnectionError {
  return new ConnectionError(
    `Cannot receive from "${remote}": the connection ended within a message`,
  );
}

/**
 * Returns true if the bytes in place of a length begin a TLS alert or handshake (RFC 8446
 * §5.1).
 */
function isTls(size: number): boolean {
  return size >>> 16 === 0x1503 || size >>> 16 === 0x1603;
}

function cutOff(remote: Address): ConnectionError {
  return new ConnectionError(
    `Cannot receive from "${remote}": the connection ended without a goodbye`,
  );
}
