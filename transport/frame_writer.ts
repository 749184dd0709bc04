import { HEADER, writeLength } from "./frame_header.ts";
import { handledResolvers } from "./promise.ts";
import type { ByteStream } from "./byte_stream.ts";
import type { ConnectionError } from "./types.ts";

const KIB = 1024;
/** Maximum size of the copy buffer that stays allocated while the connection is quiet. */
const SMALL_WRITE = 2 * KIB;
/** Maximum size of the copy buffer, except for a longer message. */
const LARGE_WRITE = 256 * KIB;
/** Maximum number of bytes in one write. */
const MAX_WRITE = 1024 * KIB;
/**
 * Minimum length of a frame that is sent from where it is. A shorter one is copied next
 * to others, unless it is adjacent to them already.
 */
const WORTH_A_WRITE = 4 * KIB;

/** Minimum length of a frame for which the writer waits for further frames, in bytes. */
const BULK = 32 * KIB;

const DONE: Promise<void> = Promise.resolve();
const EMPTY = new Uint8Array(0);

/** Adjacent bytes that leave in one write. */
interface WriteSpan {
  readonly buffer: ArrayBufferLike;
  start: number;
  end: number;
}

/** A caller to notify once `at` bytes have been written in total. */
interface Waiting {
  readonly at: number;
  readonly done: () => void;
}

/**
 * Writes messages to a stream of bytes, one write at a time. Messages that are adjacent
 * in memory leave in one write.
 */
export class FrameWriter {
  readonly #stream: ByteStream;
  readonly #highWaterMark: number;
  /** Called once, with the error, if a write fails. */
  readonly #broken: (error: unknown) => void;
  readonly #queue: WriteSpan[] = [];
  /** Frames to report as written, in the order of their last byte. */
  readonly #waiting: Waiting[] = [];
  /** Number of bytes queued since the start. */
  #pushed = 0;
  /** Number of bytes that are queued or being written. */
  #queued = 0;
  #writing: Promise<void> | undefined;
  #room: PromiseWithResolvers<void> | undefined;
  #ended = false;
  // Messages are copied into #copies up to #copied.
  #copies: Uint8Array<ArrayBuffer> = EMPTY;
  #copied = 0;
  /** The previous copy buffer, and whether all of it has been written. */
  #former: Uint8Array<ArrayBuffer> = EMPTY;
  #formerLeft = false;
  /** `true` if a write since the last pause was larger than the small buffer. */
  #busy = false;

  constructor(
    stream: ByteStream,
    highWaterMark: number,
    broken: (error: unknown) => void,
  ) {
    this.#stream = stream;
    this.#highWaterMark = highWaterMark;
    this.#broken = broken;
  }

  /** Queues a copy of a message. */
  send(message: Uint8Array): Promise<void> {
    const start = this.#makeRoom(HEADER + message.length);
    writeLength(this.#copies, start, message.length);
    this.#copies.set(message, start + HEADER);
    return this.#push(
      this.#copies.buffer,
      start,
      HEADER + message.length,
    );
  }

  /**
   * Queues a message that has its header already. The caller does not change it until
   * `done` is called.
   */
  sendFrame(frame: Uint8Array, done?: () => void): Promise<void> {
    const { buffer, byteOffset, length } = frame;
    if (length >= WORTH_A_WRITE || this.#isNext(buffer, byteOffset)) {
      if (done) this.#waiting.push({ at: this.#pushed + length, done });
      return this.#push(buffer, byteOffset, length);
    }
    const start = this.#makeRoom(length);
    this.#copies.set(frame, start);
    const room = this.#push(this.#copies.buffer, start, length);
    done?.();
    return room;
  }

  /** Resolves once the queue is empty. Never rejects. */
  get flushed(): Promise<void> {
    return this.#writing ?? DONE;
  }

  /** Drops the queue. Callers that wait for room get the error. */
  end(error: ConnectionError): void {
    this.#ended = true;
    this.#room?.reject(error);
    this.#room = undefined;
    this.#queue.length = this.#waiting.length = 0;
    this.#queued = 0;
    this.#copies = this.#former = EMPTY;
  }

  #push(buffer: ArrayBufferLike, start: number, length: number): Promise<void> {
    const end = start + length;
    const last = this.#queue.at(-1);
    if (last?.buffer === buffer && last.end === start) last.end = end;
    else this.#queue.push({ buffer, start, end });
    this.#pushed += length;
    this.#queued += length;
    this.#writing ??= this.#write(length >= BULK);
    if (this.#queued < this.#highWaterMark) return DONE;
    this.#room ??= handledResolvers();
    return this.#room.promise;
  }

  #isNext(buffer: ArrayBufferLike, start: number): boolean {
    const last = this.#queue.at(-1);
    return last === undefined || last.buffer === buffer && last.end === start;
  }

  /** Reserves space in the copy buffer. Returns its offset. */
  #makeRoom(needed: number): number {
    if (this.#copies.length - this.#copied < needed) this.#turnOver(needed);
    const start = this.#copied;
    this.#copied += needed;
    return start;
  }

  /** Continues in another copy buffer while this one is being written. */
  #turnOver(needed: number): void {
    const next = this.#formerLeft && this.#former.length >= needed
      ? this.#former
      : this.#newBuffer(needed);
    this.#former = this.#copies;
    this.#formerLeft = !this.#isQueued(this.#copies.buffer);
    this.#copies = next;
    this.#copied = 0;
  }

  #newBuffer(needed: number): Uint8Array<ArrayBuffer> {
    if (needed <= SMALL_WRITE && this.#copies.length === 0) {
      return new Uint8Array(SMALL_WRITE);
    }
    const doubled = Math.min(LARGE_WRITE, 2 * this.#copies.length);
    return new Uint8Array(Math.max(needed, doubled));
  }

  #isQueued(buffer: ArrayBufferLike): boolean {
    return this.#queue.some((run) => run.buffer === buffer);
  }

  /**
   * Writes until the queue is empty. Never rejects.
   *
   * @param isBulk `true` to wait for a microtask, so that frames which the caller queues next can
   * leave in the first write, too.
   */
  async #write(isBulk: boolean): Promise<void> {
    try {
      if (isBulk) await null;
      for (let run = this.#queue[0]; run !== undefined; run = this.#queue[0]) {
        await this.#writeSome(run);
        if (this.#ended) break;
      }
    } catch (error) {
      if (!this.#ended) this.#broken(error);
    }
    this.#pause();
    this.#writing = undefined;
  }

  async #writeSome(run: WriteSpan): Promise<void> {
    const { buffer, start } = run;
    const length = Math.min(run.end - start, MAX_WRITE);
    if (length > SMALL_WRITE) this.#busy = true;
    const written = await this.#stream.write(
      new Uint8Array(buffer, start, length),
    );
    if (this.#ended) return;
    run.start += written;
    this.#queued -= written;
    if (run.start === run.end) this.#finish(run);
    this.#reportWritten();
    if (this.#queued < this.#highWaterMark) this.#resolveRoom();
  }

  #finish({ buffer }: WriteSpan): void {
    this.#queue.shift();
    if (buffer === this.#former.buffer) {
      this.#formerLeft = !this.#isQueued(buffer);
    }
  }

  /**
   * Keeps only a small buffer for a quiet connection. A large one is released after a
   * period in which it was not needed: allocating one costs as much as filling it.
   */
  #pause(): void {
    this.#copied = 0;
    if (!this.#busy || this.#copies.length > LARGE_WRITE) {
      this.#former = EMPTY;
      if (this.#copies.length > SMALL_WRITE) this.#copies = EMPTY;
    }
    this.#busy = false;
  }

  #reportWritten(): void {
    const left = this.#pushed - this.#queued;
    for (let next = this.#waiting[0]; next; next = this.#waiting[0]) {
      if (next.at > left) return;
      this.#waiting.shift();
      next.done();
    }
  }

  #resolveRoom(): void {
    this.#room?.resolve();
    this.#room = undefined;
  }
}
