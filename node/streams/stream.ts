/**
 * One end of a stream, as a state machine.
 *
 * It is open once the other end has accepted it. Data waits for credit, fills chunks, and
 * counts as in flight until it is acknowledged. Each direction ends on its own, and the stream
 * has ended after both. A failure, a reset or missing answers end it at any time.
 * `../wire/stream_frames.ts` describes the frames.
 */
import { type OpenCall, openCall } from "../common/watched_promise.ts";
import type { BufferCodec, Codec } from "@devts/protocol";
import { Fifo } from "../common/fifo.ts";
import { isBufferCodec } from "../wire/bytes.ts";
import { reasonOf, StreamError, type StreamFailure } from "../errors.ts";
import type { Slab } from "../wire/slab.ts";
import {
  type Message,
  MessageReader,
  type MessageTarget,
  type ReadBudget,
} from "./stream_reader.ts";
import { iteratorOf, readableOf, writableOf } from "./stream_views.ts";
import {
  CREDIT,
  DATA,
  DATA_HEADER,
  END,
  MESSAGE_HEADER,
  numbersFrame,
  PROBE,
  RESET,
  type ResetCode,
  resetFrame,
  writeDataHeader,
  writeMessageHeader,
  YOURS,
} from "../wire/stream_frames.ts";

/** Maximum and minimum credit of a stream, in bytes. */
const WINDOW = 2_097_152;
const LEAST_WINDOW = 16_384;
/** Credit shared by all streams of a peer, in bytes. Each stream gets at least the minimum. */
const PEER_CREDIT = 16_777_216;
/**
 * Number of acknowledgements per window of unacknowledged data. Less data is acknowledged after
 * a short delay.
 */
const ACKNOWLEDGEMENTS = 4;
// Sizes of chunks, in bytes. With its headers, a large one fits in the shortest message limit
// that a node may have, 128 KiB.
const SMALL_CHUNK = 2_048;
const CHUNK = 122_880;
// Room that an encoder may need in addition to its result, in bytes.
const ENCODING_ROOM = 64;
/** Maximum size of the queue of messages whose `send` was not awaited, in bytes. */
const QUEUE = 8_388_608;

/** Idle time after which the other end is probed, in ms. */
const PROBE_IDLE_AFTER = 15_000;
/** The same while sent data is not acknowledged. */
const PROBE_WAITING_AFTER = 3_000;
/**
 * Time after which a probe is repeated, in ms. If no stream of the node got a frame in this
 * time, the stream fails instead.
 */
const ANSWER_WITHIN = 10_000;

const DONE: Promise<void> = Promise.resolve();

/**
 * One end of a stream of messages between two nodes. Messages travel in both directions.
 *
 * - **Messages** are values that the node's codec can encode, or a `Uint8Array`, which is sent
 *   without encoding. Long messages are split into chunks.
 * - **Back-pressure.** If the other end does not receive, `send` waits here once about 2 MiB
 *   are on the way.
 * - **Closing.** `close` ends one direction. The other end can still send.
 * - **Guarantees.** Messages arrive completely, once and in order, until the stream ends or
 *   fails. Both ends get a failure as a {@linkcode StreamError}: immediately if one end aborts,
 *   within 25 s if a node or the network is silent.
 * - **Iteration** receives in a loop. Leaving the loop does not close the stream, and another
 *   loop can continue.
 *
 * @example
 * ```ts ignore
 * import { createNode } from "@devts/devts";
 *
 * await using node = createNode({ cluster: "demo" });
 * node.onStream("echo", (stream) => stream.readable.pipeTo(stream.writable));
 * const stream = await node.openStream(node.id, "echo");
 * ```
 *
 * @typeParam Sent The messages that this end sends.
 * @typeParam Received The messages that this end receives.
 */
export interface Stream<Sent = unknown, Received = unknown>
  extends AsyncIterable<Received>, AsyncDisposable {
  /** The name with which the stream was opened. */
  readonly name: string;
  /** The id of the node at the other end. */
  readonly peer: string;
  /**
   * Sends a message. Do not write to its bytes until the promise settles.
   *
   * @example
   * ```ts ignore
   * await stream.send(new Uint8Array(65_536));
   * ```
   *
   * @returns Resolves once there is room for more, which does not mean that the message has
   * arrived. Rejects if the stream has failed or this end is closed. Also rejects with a
   * `TypeError` if the message cannot be encoded, and with a `RangeError` if it is longer than
   * the other end accepts; the stream stays usable then. If the promise is not awaited and more
   * than 8 MiB are queued, the stream fails.
   */
  send(message: Sent): Promise<void>;
  /**
   * Resolves to the next message, or to `undefined` after the other end has closed. Rejects if
   * the stream has failed, and with a `TypeError` if another `receive` is pending.
   *
   * @example
   * ```ts ignore
   * await stream.send("hello"); // the other end echoes it
   * console.log(await stream.receive()); // prints hello
   * ```
   */
  receive(): Promise<Received | undefined>;
  /**
   * Returns the memory of a received `Uint8Array` for later messages of the same length. This
   * helps programs that receive gigabytes: the garbage collector pauses them for some ms for
   * each 64 MiB that it frees.
   *
   * @example
   * ```ts ignore
   * await stream.send(new Uint8Array(65_536)); // the other end echoes it
   * const bytes = await stream.receive();
   * if (bytes instanceof Uint8Array) stream.release(bytes); // do not use them after this
   * ```
   */
  release(bytes: Uint8Array): void;
  /**
   * Closes this direction. May be called several times.
   *
   * @example
   * ```ts ignore
   * await stream.close();
   * for await (const message of stream) console.log(message);
   * await stream.closed;
   * ```
   *
   * @returns Resolves after the other node has received everything. Rejects if the stream fails
   * before.
   */
  close(): Promise<void>;
  /**
   * Ends both directions immediately. Messages that were not received are lost, and the other
   * end gets the reason. Has no effect on a stream that has ended.
   *
   * @example
   * ```ts ignore
   * stream.abort(new Error("the user has cancelled"));
   * ```
   */
  abort(reason?: unknown): void;
  /** Resolves after both directions were closed. Rejects if the stream fails. */
  readonly closed: Promise<void>;
  /**
   * The received messages as a web stream. Cancelling it aborts the stream. Do not use it
   * together with `receive`.
   */
  readonly readable: ReadableStream<Received>;
  /** A web stream that sends messages. Aborting it aborts the stream. */
  readonly writable: WritableStream<Sent>;
  /**
   * Closes this direction, then aborts the stream if the other end has not closed. Never
   * rejects.
   */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Messages of a node that are longer than the window of their stream. Together they have at most
 * the maximum length of one.
 */
export interface LongMessages {
  /** Size of those with credit that the program has not received, in bytes. */
  size: number;
  /** Streams that wait to receive one, in order. */
  readonly waiting: Set<StreamEnd>;
}

/** State shared by all streams with one node. */
export interface StreamPeer extends ReadBudget {
  /** The id of the node. */
  readonly id: string;
  /** Time of the last frame of any stream with the node, in ms. */
  heardAt: number;
  /** Number of bytes sent to the node and not acknowledged. */
  inFlight: number;
  /** Credit that the node has and the program has not freed by receiving, in bytes. */
  credit: number;
  /**
   * Long messages for which a `receive` was pending when they got credit. They never wait for
   * those that the program receives later.
   */
  readonly awaited: LongMessages;
  /** The other long messages. */
  readonly unawaited: LongMessages;
}

/** Services that a stream gets from {@linkcode Streams}. */
export interface StreamOwner {
  readonly codec: Codec;
  /** Size of the room in front of a payload, in bytes. */
  readonly headroom: number;
  /** Maximum length of a received message, in bytes. */
  readonly longest: number;
  /** Maximum number of bytes sent to one node and not acknowledged. */
  readonly inFlight: number;
  /** Returns a monotonic time in ms. */
  now(): number;
  /** Returns memory for a chunk, with one user. */
  memory(size: number): Slab;
  /** Sends a chunk. Returns false if it is lost. */
  sendChunk(to: string, message: Uint8Array, slab: Slab): boolean;
  /** Sends any other frame. */
  sendFrame(to: string, frame: Uint8Array, lane: "control" | "data"): unknown;
  /** Queues a stream that can send now. */
  ready(stream: StreamEnd): void;
  /** Flushes a stream at the end of the current task, or of this turn of the event loop. */
  soon(stream: StreamEnd): void;
  /** Acknowledges received data after a short delay. */
  acknowledge(stream: StreamEnd): void;
  /** Counts a message that is too long. */
  tooLong(): void;
  /** Removes a stream that has ended. `failure` is `null` if both directions were closed. */
  ended(stream: StreamEnd, failure: StreamFailure | null): void;
  /** Keeps the promise from ending the process if it rejects and nobody awaits it. */
  markHandled<T>(promise: Promise<T>): Promise<T>;
  /** Begins a call of the program about a stream with this name. */
  openCall(name: string): OpenCall<void>;
  /** Rejects a call. Logs a warning if the program does not await it. */
  fail(call: OpenCall<void>, error: unknown): void;
}

/** A message of which a part may be in chunks. */
interface PlacedMessage {
  readonly isBytes: boolean;
  readonly data: Uint8Array;
  /** Number of bytes of its data that are in chunks. Negative if the header is missing, too. */
  at: number;
}

/** A message that waits for room. */
type WaitingMessage = PlacedMessage & OpenCall<void>;

/** One end of a stream. */
export class StreamEnd implements Stream, MessageTarget {
  readonly name: string;
  readonly peer: string;
  /** The number chosen by the node that opened it. */
  readonly id: number;
  /** `true` if this node opened it. */
  readonly isOwn: boolean;
  /** The state shared with other streams of the peer. */
  readonly shared: StreamPeer;
  /** Time of the last frame from the other end, in ms. */
  heardAt: number;
  /** `true` while it is queued to send. */
  isReady = false;
  readonly #owner: StreamOwner;
  readonly #opened = Promise.withResolvers<Stream>();
  readonly #closed = openCall<void>();
  readonly #inPlace: BufferCodec | null;
  #isOpen: boolean;
  #hasEnded = false;
  #failure: unknown = null;
  /** `true` if the program learns of the failure, or has ended the stream itself. */
  #isNoticed = false;
  #probedAt = -1;
  // The direction in which this end sends.
  readonly #queue = new Fifo<WaitingMessage>();
  #queued = 0;
  #head: WaitingMessage | null = null;
  #chunk: Slab | null = null;
  #end = 0;
  /** `true` if the open chunk must leave although it is not full. */
  #isDue = false;
  /** `true` while the codec runs. It may call getters of the value, which must not send. */
  #isEncoding = false;
  /** `true` if the last chunk was full. */
  #isBusy = false;
  #sent = 0;
  #acknowledged = 0;
  #sendLimit = 0;
  #longest = 0;
  #closing: OpenCall<void> | null = null;
  #isEndSent = false;
  #isEndTaken = false;
  // The direction in which this end receives.
  readonly #reader: MessageReader;
  readonly #messages = new Fifo<Message>();
  #receiving: PromiseWithResolvers<unknown> | null = null;
  #received = 0;
  #acknowledgedUpTo = 0;
  #used = 0;
  #limit = 0;
  /** Size of the incoming message if it is longer than the window, otherwise 0. */
  #long = 0;
  /** The messages with which it shares a limit. */
  #share: LongMessages;
  #isRemoteClosed = false;

  /** `limits` are those of the other end, or `null` if it has not accepted yet. */
  constructor(
    owner: StreamOwner,
    options: {
      readonly name: string;
      readonly id: number;
      readonly isOwn: boolean;
      readonly shared: StreamPeer;
      readonly limits:
        | { readonly limit: number; readonly longest: number }
        | null;
    },
  ) {
    const { name, id, isOwn, shared, limits } = options;
    this.name = name;
    this.peer = shared.id;
    this.id = id;
    this.isOwn = isOwn;
    this.shared = shared;
    this.#share = shared.unawaited;
    this.heardAt = owner.now();
    this.#owner = owner;
    this.#isOpen = limits !== null;
    this.#sendLimit = limits?.limit ?? 0;
    this.#longest = limits?.longest ?? 0;
    this.#inPlace = isBufferCodec(owner.codec) ? owner.codec : null;
    this.#reader = new MessageReader(this, owner.longest, shared);
    owner.markHandled(this.#opened.promise);
    this.#raise(this.#window());
  }

  // -- Methods for the program --

  get closed(): Promise<void> {
    return this.#closed.promise;
  }

  send(message: unknown): Promise<void> {
    if (this.#failure !== null) return this.#rejected(this.#failure);
    if (this.#closing !== null) {
      return this.#rejected(this.#error("closed", "this end is closed"));
    }
    if (this.#isEncoding) {
      return this.#rejected(
        new TypeError(
          `Cannot send over ${this}: a getter in its message sends another one`,
        ),
      );
    }
    if (message instanceof Uint8Array) return this.#put(true, message);
    if (message === undefined) {
      return this.#rejected(
        new TypeError(`Cannot send undefined over ${this}`),
      );
    }
    let data: Uint8Array;
    try {
      if (this.#encodeInPlace(message)) return DONE;
      data = this.#owner.codec.encode(message);
    } catch (cause) {
      const text = `Cannot send over ${this}: ${reasonOf(cause)}`;
      return this.#rejected(new TypeError(text, { cause }));
    }
    return this.#put(false, data);
  }

  receive(): Promise<unknown> {
    if (this.#receiving !== null) {
      const error = new TypeError(
        `Cannot receive from ${this}: another receive is pending`,
      );
      return this.#owner.markHandled(Promise.reject(error));
    }
    const message = this.#messages.shift();
    if (message !== undefined) return this.#deliver(message);
    if (this.#isRemoteClosed) return Promise.resolve(undefined);
    if (this.#failure !== null) {
      return this.#owner.markHandled(Promise.reject(this.#failure));
    }
    this.#receiving = Promise.withResolvers<unknown>();
    if (this.#reader.missing > 0) this.#extendCredit();
    return this.#owner.markHandled(this.#receiving.promise);
  }

  release(bytes: Uint8Array): void {
    if (!this.#hasEnded) this.#reader.release(bytes);
  }

  close(): Promise<void> {
    if (this.#closing !== null) return this.#closing.promise;
    this.#closing = this.#owner.openCall(this.name);
    if (this.#failure !== null) this.#reject(this.#closing, this.#failure);
    else this.flush();
    return this.#closing.promise;
  }

  abort(reason?: unknown): void {
    const text = reason === undefined ? "no reason given" : reasonOf(reason);
    this.fail("aborted", `this end aborted it: ${text}`, {
      cause: reason,
      resetCode: "aborted",
      text,
    });
  }

  get readable(): ReadableStream<unknown> {
    return readableOf(this);
  }

  get writable(): WritableStream<unknown> {
    return writableOf(this);
  }

  [Symbol.asyncIterator](): AsyncIterator<unknown> {
    return iteratorOf(this);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close().catch(() => {});
    if (!this.#hasEnded) this.abort("it was disposed");
  }

  toString(): string {
    return `stream "${this.name}" with node "${this.peer}"`;
  }

  // -- Methods for `Streams` --

  /** Resolves after the other end has accepted the stream. */
  get opened(): Promise<Stream> {
    return this.#opened.promise;
  }

  /** The offset up to which this end accepts bytes. */
  get limit(): number {
    return this.#limit;
  }

  /** The offset up to which bytes have arrived, plus one after the end. */
  get received(): number {
    return this.#isRemoteClosed ? this.#received + 1 : this.#received;
  }

  /** Handles that the other end accepts the stream. */
  accepted(limit: number, longest: number): void {
    this.#longest = longest;
    this.#sendLimit = Math.max(this.#sendLimit, limit);
    if (this.#isOpen) return;
    this.#isOpen = true;
    this.#opened.resolve(this);
    this.#owner.ready(this);
  }

  /**
   * Handles an acknowledgement with new credit.
   *
   * @throws {SyntaxError} If it acknowledges bytes that were never sent.
   */
  credited(received: number, limit: number): void {
    const max = this.#isEndSent ? this.#sent + 1 : this.#sent;
    if (received > max) {
      throw this.#violation("it acknowledged bytes that were never sent");
    }
    this.#sendLimit = Math.max(this.#sendLimit, limit);
    const taken = Math.min(received, this.#sent);
    if (taken > this.#acknowledged) {
      this.shared.inFlight -= taken - this.#acknowledged;
      this.#acknowledged = taken;
    }
    if (received > this.#sent && !this.#isEndTaken) {
      this.#isEndTaken = true;
      this.#closing?.resolve();
      this.#finish();
    }
    this.#owner.ready(this);
  }

  /**
   * Handles a chunk. `frame` includes its header.
   *
   * @throws {SyntaxError} If the other end breaks the protocol.
   */
  data(offset: number, frame: Uint8Array, lent: boolean): void {
    if (!this.#isNext(offset)) return;
    const end = offset + frame.length - DATA_HEADER;
    if (end > this.#limit) {
      throw this.#violation("it sent more than its credit");
    }
    this.#received = end;
    try {
      this.#reader.take(frame, DATA_HEADER, lent);
    } catch (error) {
      if (error instanceof RangeError) this.#owner.tooLong();
      throw this.#violation(reasonOf(error));
    }
    if (this.#hasEnded) return;
    this.#extendCredit();
    const unacknowledged = this.#received - this.#acknowledgedUpTo;
    // The other end sends the last part of a long message only after all earlier bytes are
    // acknowledged.
    const isEnding = this.#long > 0 && this.#messages.size === 0 &&
      this.#limit - this.#received < CHUNK;
    if (isEnding || unacknowledged >= this.#owner.inFlight / ACKNOWLEDGEMENTS) {
      this.sendCredit();
    } else this.#owner.acknowledge(this);
  }

  /**
   * Handles the end of the received direction.
   *
   * @throws {SyntaxError} If it is within a message.
   */
  ended(offset: number): void {
    if (!this.#isNext(offset)) return;
    if (!this.#reader.isBetween) {
      throw this.#violation("it ended within a message");
    }
    this.#isRemoteClosed = true;
    this.sendCredit();
    this.#receiving?.resolve(undefined);
    this.#receiving = null;
    this.#finish();
  }

  /**
   * Answers a probe. If bytes before `offset` are missing, they are lost, and the stream fails.
   */
  probed(offset: number): void {
    if (offset > this.received) return this.#lost();
    this.sendCredit();
  }

  /** Handles that the other end has ended the stream. */
  reset(code: ResetCode, text: string): void {
    const reason = code === "unknown" ? "gone" : code;
    this.fail(reason, `${RESET_TEXTS[code]}${text === "" ? "" : `: ${text}`}`);
  }

  /** Sends the open chunk although it is not full. */
  flush(): void {
    this.#isDue = true;
    this.#owner.ready(this);
  }

  /** Returns true if it can send now. */
  get canSend(): boolean {
    if (this.#hasEnded || !this.#isOpen) return false;
    if (this.#chunk === null) {
      return this.#closing !== null && !this.#isEndSent;
    }
    return this.#isDue && this.#sendable > 0;
  }

  /** Sends a chunk, or the end of this direction. */
  sendNext(): void {
    const chunk = this.#chunk;
    if (chunk === null) return this.#sendEnd();
    const bytes = this.#sendable;
    const start = this.#owner.headroom;
    const end = start + DATA_HEADER + bytes;
    const rest = end < this.#end ? chunk.bytes.slice(end, this.#end) : null;
    writeDataHeader(
      chunk.bytes,
      start,
      this.#type(DATA),
      this.id,
      this.#sent,
    );
    this.#sent += bytes;
    this.shared.inFlight += bytes;
    this.#chunk = null;
    this.#isBusy = end === chunk.bytes.length;
    const message = chunk.bytes.subarray(0, end);
    if (!this.#owner.sendChunk(this.peer, message, chunk)) {
      return this.#lost();
    }
    if (rest !== null) this.#append(rest, 0);
    else this.#isDue = false;
    this.#refill();
  }

  /** Acknowledges all received bytes and sends the current credit. */
  sendCredit(): void {
    this.#raise(this.#window());
    this.#acknowledgedUpTo = this.#received;
    this.#sendNumbers(CREDIT, "control", this.received, this.#limit);
  }

  /** Acknowledges received bytes unless that has happened. */
  acknowledge(): void {
    if (!this.#hasEnded && this.#acknowledgedUpTo < this.#received) {
      this.sendCredit();
    }
  }

  /**
   * Probes the other end after silence, and fails the stream if its node is silent. On a slow
   * line, the answer waits behind the data of other streams.
   */
  checkAlive(now: number): void {
    if (!this.#isOpen) return;
    if (this.heardAt >= this.#probedAt) this.#probedAt = -1;
    if (this.#probedAt < 0) {
      const isWaiting = this.#acknowledged < this.#sent ||
        this.#chunk !== null || this.#isEndSent && !this.#isEndTaken;
      const patience = isWaiting ? PROBE_WAITING_AFTER : PROBE_IDLE_AFTER;
      if (now - this.heardAt >= patience) this.#probe(now);
    } else if (now - this.#probedAt >= ANSWER_WITHIN) {
      if (now - this.shared.heardAt < ANSWER_WITHIN) return this.#probe(now);
      const seconds = ANSWER_WITHIN / 1000;
      this.fail("timeout", `the other end has not answered for ${seconds} s`, {
        resetCode: "lost",
      });
    }
  }

  /**
   * Gives credit for a message that is longer than the window, once the peer's share allows it.
   */
  creditLongMessage(): void {
    const { missing } = this.#reader;
    const end = this.#received + missing;
    if (this.#hasEnded || end <= this.#limit && this.#long === 0) {
      this.#share.waiting.delete(this);
      return;
    }
    if (missing === 0 || !this.#claim()) return;
    // Later messages keep their own credit, so that they arrive while the program receives this
    // one.
    const limit = Math.min(
      this.#received + WINDOW,
      this.#window() + this.#long,
    );
    if (limit - this.#limit < Math.min(missing, WINDOW / 2)) return;
    this.#raise(limit);
    this.sendCredit();
  }

  /** Ends both directions with a failure. Has no effect on a stream that has ended. */
  fail(
    reason: StreamFailure,
    why: string,
    { cause, error = this.#error(reason, why, cause), resetCode, text = why }: {
      readonly cause?: unknown;
      readonly error?: unknown;
      readonly resetCode?: ResetCode;
      readonly text?: string;
    } = {},
  ): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#failure = error;
    this.#isNoticed = reason === "aborted" || this.#receiving !== null ||
      this.#closed.promise.isAwaited;
    if (resetCode !== undefined) {
      const frame = resetFrame(this.#type(RESET), this.id, resetCode, text);
      this.#owner.sendFrame(this.peer, frame, "control");
    }
    this.#dropSending(error);
    if (!this.#isRemoteClosed) this.#dropReceiving(error);
    this.#opened.reject(error);
    this.#owner.fail(this.#closed, error);
    this.#leave(reason);
  }

  // -- Sending --

  #put(isBytes: boolean, data: Uint8Array): Promise<void> {
    if (data.length > this.#longest) {
      return this.#rejected(
        new RangeError(
          `Cannot send ${data.length} bytes over ${this}: the maximum is ${this.#longest}; send it in parts`,
        ),
      );
    }
    const message: PlacedMessage = { isBytes, data, at: -MESSAGE_HEADER };
    if (this.#head === null && this.#place(message)) return DONE;
    if (this.#failure !== null) return this.#rejected(this.#failure);
    const waiting = { ...message, ...this.#owner.openCall(this.name) };
    if (this.#head === null) this.#head = waiting;
    else {
      this.#queue.push(waiting);
      this.#queued += data.length + MESSAGE_HEADER;
      if (this.#queued > QUEUE) {
        const why = `more than ${QUEUE} bytes are queued: await send()`;
        this.fail("overflow", why, { resetCode: "aborted" });
      }
    }
    return waiting.promise;
  }

  /**
   * Splits a message into chunks and sends the full ones. Returns false if flow control stopped
   * it.
   */
  #place(waiting: PlacedMessage): boolean {
    while (!this.#fill(waiting)) {
      if (!this.#sendFull() || this.#hasEnded) return false;
    }
    this.#leaveSoon();
    return true;
  }

  /** Copies a message into the open chunk. Returns false if there was not enough room. */
  #fill(waiting: PlacedMessage): boolean {
    const { data } = waiting;
    if (waiting.at < 0) {
      const size = MESSAGE_HEADER + data.length;
      if (this.#room(size) < MESSAGE_HEADER) return false;
      this.#writeMessageHeader(waiting.isBytes, data.length);
      waiting.at = 0;
    }
    if (waiting.at < data.length) waiting.at = this.#append(data, waiting.at);
    return waiting.at === data.length;
  }

  #encodeInPlace(value: unknown): boolean {
    const codec = this.#inPlace;
    if (codec === null || this.#head !== null) return false;
    let room = this.#room(MESSAGE_HEADER + ENCODING_ROOM);
    if (room < MESSAGE_HEADER + ENCODING_ROOM) {
      if (!this.#sendFull()) return false;
      room = this.#room(MESSAGE_HEADER + ENCODING_ROOM);
    }
    const chunk = this.#chunk;
    if (chunk === null) return false;
    const start = this.#end + MESSAGE_HEADER;
    this.#isEncoding = true;
    let end;
    try {
      end = codec.encodeInto(value, chunk.bytes, start);
    } finally {
      this.#isEncoding = false;
    }
    if (end < 0 || end > chunk.bytes.length || end - start > this.#longest) {
      return false;
    }
    this.#writeMessageHeader(false, end - start);
    this.#end = end;
    this.#leaveSoon();
    return true;
  }

  /** Returns the room in the open chunk, in bytes. Starts a chunk if there is none. */
  #room(needed: number): number {
    let chunk = this.#chunk;
    if (chunk === null) {
      const isSmall = needed <= SMALL_CHUNK && !this.#isBusy;
      const { headroom } = this.#owner;
      chunk = this.#chunk = this.#owner.memory(
        headroom + DATA_HEADER + (isSmall ? SMALL_CHUNK : CHUNK),
      );
      this.#end = headroom + DATA_HEADER;
    }
    return chunk.bytes.length - this.#end;
  }

  #writeMessageHeader(isBytes: boolean, length: number): void {
    const bytes = this.#chunk?.bytes;
    if (bytes === undefined) return;
    this.#end = writeMessageHeader(bytes, this.#end, isBytes, length);
  }

  /**
   * Copies data from an offset on, as far as there is room. Returns the offset after the last
   * copied byte.
   */
  #append(data: Uint8Array, from: number): number {
    const length = Math.min(data.length - from, this.#room(data.length));
    const part = length === data.length
      ? data
      : data.subarray(from, from + length);
    this.#chunk?.bytes.set(part, this.#end);
    this.#end += length;
    return from + length;
  }

  /** Sends a full chunk. Returns false if flow control stopped it. */
  #sendFull(): boolean {
    this.flush();
    return this.#chunk === null;
  }

  #leaveSoon(): void {
    if (!this.#isDue) this.#owner.soon(this);
  }

  /** Copies waiting messages into the next chunk. */
  #refill(): void {
    for (let next = this.#head; next !== null; next = this.#head) {
      const isWhole = this.#fill(next);
      this.#isDue = true;
      if (!isWhole) return;
      next.resolve();
      this.#head = this.#queue.shift() ?? null;
      if (this.#head) this.#queued -= this.#head.data.length + MESSAGE_HEADER;
    }
  }

  /** Number of bytes of the open chunk that the credit allows to send. */
  get #sendable(): number {
    const { headroom } = this.#owner;
    const length = this.#end - headroom - DATA_HEADER;
    const credit = this.#sendLimit - this.#sent;
    if (credit >= length) return length;
    // A chunk is only split if no acknowledgement is due that would bring more credit.
    return this.#acknowledged === this.#sent ? Math.max(0, credit) : 0;
  }

  #sendEnd(): void {
    this.#isEndSent = true;
    this.#sendNumbers(END, "data", this.#sent);
  }

  #probe(now: number): void {
    this.#probedAt = now;
    const sent = this.#isEndSent ? this.#sent + 1 : this.#sent;
    this.#sendNumbers(PROBE, "data", sent);
  }

  #type(type: number): number {
    return this.isOwn ? type : type | YOURS;
  }

  #sendNumbers(
    type: number,
    lane: "control" | "data",
    first: number,
    second?: number,
  ): void {
    const frame = numbersFrame(this.#type(type), this.id, first, second);
    this.#owner.sendFrame(this.peer, frame, lane);
  }

  // -- Receiving --

  /**
   * Returns true if a frame continues the received bytes. Otherwise some are lost, and the
   * stream fails.
   */
  #isNext(offset: number): boolean {
    if (this.#hasEnded || this.#isRemoteClosed) return false;
    if (offset === this.#received) return true;
    this.#lost();
    return false;
  }

  arrived(message: Message): void {
    const waiting = this.#receiving;
    if (waiting === null) return this.#messages.push(message);
    this.#receiving = null;
    waiting.resolve(this.#deliver(message));
  }

  #deliver(message: Message): Promise<unknown> {
    if (!this.#hasEnded) {
      this.#used += message.size;
      this.shared.credit -= message.size;
      if (this.#long > 0) this.#releaseClaim();
      this.#extendCredit();
    }
    if (message.isBytes) return Promise.resolve(message.data);
    try {
      return Promise.resolve(this.#owner.codec.decode(message.data));
    } catch (error) {
      const why = `a message is malformed: ${reasonOf(error)}`;
      this.fail("violation", why, { cause: error, resetCode: "violation" });
      return this.#rejected(this.#failure ?? error);
    }
  }

  /** Sends new credit if it is large enough to be worth a frame. */
  #extendCredit(): void {
    if (this.#hasEnded || this.#isRemoteClosed) return;
    const limit = this.#window();
    const window = limit - this.#used;
    if (limit - this.#limit >= window / 2) this.sendCredit();
    this.creditLongMessage();
    creditWaiting(this.shared.awaited);
    creditWaiting(this.shared.unawaited);
  }

  roomFor(missing: number): number {
    const credit = this.#limit - this.#received;
    return missing <= credit || this.#claim() ? missing : credit;
  }

  /** Returns true if the incoming message may be longer than the window. */
  #claim(): boolean {
    // The program has to receive earlier messages first.
    if (this.#messages.size > 0) {
      this.#share.waiting.delete(this);
      return false;
    }
    if (this.#long > 0) return true;
    const { awaited, unawaited } = this.shared;
    const share = this.#receiving === null ? unawaited : awaited;
    if (share !== this.#share) this.#share.waiting.delete(this);
    this.#share = share;
    share.waiting.add(this);
    const [first] = share.waiting;
    const { size } = this.#reader;
    const max = this.#owner.longest + MESSAGE_HEADER;
    if (first !== this || share.size + size > max) return false;
    share.waiting.delete(this);
    share.size += size;
    this.#long = size;
    return true;
  }

  /** Frees the share of a long message. */
  #releaseClaim(): void {
    this.#share.size -= this.#long;
    this.#long = 0;
    this.#share.waiting.delete(this);
    creditWaiting(this.shared.awaited);
    creditWaiting(this.shared.unawaited);
  }

  /**
   * Returns the offset up to which this end accepts bytes. It depends on the credit of all
   * streams of the peer.
   */
  #window(): number {
    const own = this.#limit - this.#used;
    const free = PEER_CREDIT - (this.shared.credit - own);
    const window = Math.max(LEAST_WINDOW, Math.min(WINDOW, free / 2));
    return this.#used + Math.floor(window);
  }

  #raise(limit: number): void {
    if (limit <= this.#limit) return;
    this.shared.credit += limit - this.#limit;
    this.#limit = limit;
  }

  // -- End --

  #lost(): void {
    this.fail("lost", "some of its data was lost", { resetCode: "lost" });
  }

  #finish(): void {
    if (this.#hasEnded || !this.#isEndTaken || !this.#isRemoteClosed) return;
    this.#hasEnded = true;
    this.#closed.resolve();
    this.#leave(null);
  }

  #leave(failure: StreamFailure | null): void {
    const { shared } = this;
    shared.inFlight -= this.#sent - this.#acknowledged;
    shared.credit -= this.#limit - this.#used;
    this.#used = this.#limit;
    this.#reader.clear();
    this.#releaseClaim();
    this.#owner.ended(this, failure);
  }

  #dropSending(error: unknown): void {
    this.#chunk?.release();
    this.#chunk = null;
    if (this.#head) this.#reject(this.#head, error);
    this.#head = null;
    for (let next = this.#queue.shift(); next; next = this.#queue.shift()) {
      this.#reject(next, error);
    }
    if (this.#closing && !this.#isEndTaken) this.#reject(this.#closing, error);
  }

  #dropReceiving(error: unknown): void {
    this.#messages.clear();
    this.#receiving?.reject(error);
    this.#receiving = null;
  }

  /** Returns the promise of a call that has failed. */
  #rejected(error: unknown): Promise<void> {
    const call = this.#owner.openCall(this.name);
    if (error === this.#failure) this.#reject(call, error);
    else this.#owner.fail(call, error);
    return call.promise;
  }

  /** Rejects a call, as the stream has failed. That is one warning if the program does not notice it. */
  #reject(call: OpenCall<void>, error: unknown): void {
    const { promise } = call;
    if (this.#isNoticed) promise.isAwaited = true;
    this.#isNoticed = true;
    this.#owner.fail(call, error);
  }

  #error(reason: StreamFailure, why: string, cause?: unknown): StreamError {
    const options = cause === undefined ? {} : { cause };
    return new StreamError(reason, `The ${this} failed: ${why}`, options);
  }

  /** Fails the stream and returns the error to throw. */
  #violation(why: string): SyntaxError {
    this.fail("violation", why, { resetCode: "violation" });
    return new SyntaxError(`Cannot continue ${this}: ${why}`);
  }
}

/** Gives credit for long messages in the order in which streams wait. */
function creditWaiting({ waiting }: LongMessages): void {
  if (waiting.size === 0) return;
  for (const stream of waiting) {
    stream.creditLongMessage();
    if (waiting.has(stream)) return;
  }
}

/** The reasons of resets in words. */
const RESET_TEXTS: Readonly<Record<ResetCode, string>> = {
  aborted: "the other end aborted it",
  unhandled: "the node does not handle streams of this name",
  limit: "the node has reached its limit of streams",
  lost: "some of its data was lost",
  unknown: "the other end does not know it any more",
  closed: "the other node was closed",
  violation: "the other end reports that this one broke the protocol",
};
