import {
  alreadyReceiving,
  closedFor,
  closedLate,
  closedToSend,
  messagesOf,
  tooLongToReceive,
  tooLongToSend,
} from "./connection.ts";
import type { ServerSocket } from "./server_socket.ts";
import { handled, handledResolvers, rejected } from "./promise.ts";
import {
  type Address,
  type Connection,
  ConnectionError,
  type IncomingMessage,
  type ProgressConnection,
  type ReceiveOptions,
} from "./types.ts";

// Each binary message begins with a byte for its kind. There are no other messages.
/** A message of the user. */
const DATA = 0;
/**
 * Credit: the number of bytes that the receiver can buffer (4 bytes, big-endian). The
 * first one grants the whole window.
 */
const CREDIT = 1;

/**
 * Number of bytes that a message costs in addition to its length, which also bounds the
 * number of empty messages.
 */
const OVERHEAD = 64;
/** Minimum number of bytes in a grant after the first one. */
const CREDIT_STEP = 64 * 1024;
/**
 * Minimum for half of a window. It holds the longest message and leaves room for a grant.
 */
const MIN_HALF = CREDIT_STEP;
/** Time for a clean close before the connection is aborted, in ms. */
const CLOSE_TIMEOUT = 5_000;

/** Close code of a clean close. */
const CLEAN = 1000;
/** Close code of an aborted connection, whose queued data is dropped. */
const ABORTED = 4000;

const DONE: Promise<void> = Promise.resolve();

/** Options of {@linkcode WebSocketConnection}. */
export interface WebSocketConnectionOptions {
  readonly role: "dialer" | "acceptor";
  readonly remote: Address;
  readonly local?: Address;
  readonly maxMessage: number;
}

/** A message that waits for credit. */
interface Outgoing {
  readonly packet: Uint8Array<ArrayBuffer>;
  readonly cost: number;
  readonly left: PromiseWithResolvers<void>;
}

/** Code and kind of a socket's end. */
type CloseOf = Pick<CloseEvent, "code" | "wasClean">;

interface Waiter {
  readonly limit: number;
  resolve(message: Uint8Array | null): void;
  reject(error: ConnectionError): void;
}

/**
 * An open WebSocket as a connection.
 *
 * A WebSocket has no back-pressure: it reads whatever arrives. So each side grants the
 * other a window of bytes, and grants more when its user has read some. A window is twice
 * the longest message, so that one always fits while up to half of the window is waiting
 * to be granted again.
 */
export class WebSocketConnection implements Connection, ProgressConnection {
  readonly remote: Address;
  readonly local: Address | undefined;
  readonly carrier = "websocket";
  readonly #socket: WebSocket | ServerSocket;
  readonly #maxMessage: number;
  readonly #window: number;
  /** `true` after this end has granted its window. */
  #granted = false;

  // Receiving.
  #messages: Uint8Array[] = [];
  /** Index of the next message in `#messages`. */
  #next = 0;
  #waiter: Waiter | undefined;
  /** Number of bytes that have arrived and are not granted again. */
  #ungranted = 0;
  /** Number of those that the user has read. */
  #readBytes = 0;
  /** `true` if the other end has closed cleanly. */
  #remoteClosed = false;

  // Sending.
  #outgoing: Outgoing[] = [];
  /**
   * Maximum number of bytes in flight: the smaller of both windows, or 0 before the first
   * grant.
   */
  #sendWindow = 0;
  #inFlight = 0;
  #onEmpty: (() => void) | undefined;

  // Ending.
  #sendError: ConnectionError | undefined;
  #error: ConnectionError | undefined;
  #closed: Promise<void> | undefined;
  /** Resolves once the socket is closed. */
  readonly #socketClosed = Promise.withResolvers<void>();

  constructor(
    socket: WebSocket | ServerSocket,
    options: WebSocketConnectionOptions,
  ) {
    this.remote = options.remote;
    this.local = options.local;
    this.#socket = socket;
    this.#maxMessage = options.maxMessage;
    this.#window = windowFor(options.maxMessage);
    socket.onmessage = ({ data }: { readonly data: unknown }) =>
      this.#receiveMessage(data);
    socket.onclose = (event: CloseOf) => this.#end(event);
    // The close event follows and reports the same.
    socket.onerror = (event: Event) => event.preventDefault();
    if ("ontoolong" in socket) {
      socket.ontoolong = (length) =>
        this.#abort(
          tooLongToReceive(this.remote, length - 1, this.#maxMessage),
        );
    }
    if (options.role === "dialer") this.#grantWindow();
  }

  get arriving(): IncomingMessage | null {
    return "arriving" in this.#socket ? this.#socket.arriving : null;
  }

  send(message: Uint8Array): Promise<void> {
    if (this.#sendError !== undefined) return rejected(this.#sendError);
    if (message.length > this.#maxMessage) {
      return rejected(
        tooLongToSend(this.remote, message.length, this.#maxMessage),
      );
    }
    const packet = new Uint8Array(1 + message.length);
    packet[0] = DATA;
    packet.set(message, 1);
    const cost = message.length + OVERHEAD;
    if (this.#outgoing.length === 0 && this.#hasRoom(cost)) {
      this.#dispatch(packet, cost);
      return DONE;
    }
    const left = handledResolvers();
    this.#outgoing.push({ packet, cost, left });
    return left.promise;
  }

  receive(options?: ReceiveOptions): Promise<Uint8Array | null> {
    if (this.#waiter !== undefined) {
      return rejected(alreadyReceiving(this.remote));
    }
    const limit = Math.min(options?.limit ?? Infinity, this.#maxMessage);
    const message = this.#shift();
    if (message !== undefined) {
      const error = this.#take(message, limit);
      return error === undefined ? Promise.resolve(message) : rejected(error);
    }
    if (this.#error !== undefined) return rejected(this.#error);
    if (this.#remoteClosed || this.#closed !== undefined) {
      return Promise.resolve(null);
    }
    return handled(
      new Promise((resolve, reject) => {
        this.#waiter = { limit, resolve, reject };
      }),
    );
  }

  close(reason?: Error): Promise<void> {
    if (reason !== undefined && !this.#remoteClosed) {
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

  // -- Receiving --

  #receiveMessage(data: unknown): void {
    // This side has closed and discards what still arrives.
    if (this.#error !== undefined) return;
    if (!(data instanceof ArrayBuffer)) return this.#abortFor("sent text");
    const packet = new Uint8Array(data);
    switch (packet[0]) {
      case DATA:
        return this.#receiveData(packet.subarray(1));
      case CREDIT:
        return this.#receiveCredit(packet);
      default:
        return this.#abortFor("sent a message of unknown kind");
    }
  }

  #receiveData(message: Uint8Array): void {
    if (message.length > this.#maxMessage) {
      this.#abort(
        tooLongToReceive(this.remote, message.length, this.#maxMessage),
      );
      return;
    }
    this.#ungranted += message.length + OVERHEAD;
    if (this.#ungranted > this.#window) {
      return this.#abortFor("sent more than its credit");
    }
    // Grant the bytes again although nobody reads them, so that the other end can flush
    // its queue.
    if (this.#closed !== undefined) return this.#giveRoom(message.length);
    const waiter = this.#waiter;
    if (waiter === undefined) {
      this.#messages.push(message);
      return;
    }
    this.#waiter = undefined;
    const error = this.#take(message, waiter.limit);
    if (error === undefined) waiter.resolve(message);
    else waiter.reject(error);
  }

  #shift(): Uint8Array | undefined {
    const message = this.#messages[this.#next];
    if (message === undefined) return undefined;
    this.#next++;
    // Release read messages also if the queue never becomes empty.
    if (this.#next >= this.#messages.length / 2) {
      this.#messages = this.#messages.slice(this.#next);
      this.#next = 0;
    }
    return message;
  }

  #clear(): void {
    for (let message; (message = this.#shift()) !== undefined;) {
      this.#giveRoom(message.length);
    }
  }

  /**
   * Accounts for a message that the user reads. Returns an error if it is too long for
   * that.
   */
  #take(message: Uint8Array, limit: number): ConnectionError | undefined {
    if (message.length > limit) {
      return this.#abort(
        tooLongToReceive(this.remote, message.length, limit),
      );
    }
    this.#giveRoom(message.length);
    return undefined;
  }

  #giveRoom(length: number): void {
    this.#readBytes += length + OVERHEAD;
    if (this.#readBytes < CREDIT_STEP) return;
    this.#grant(this.#readBytes);
    this.#ungranted -= this.#readBytes;
    this.#readBytes = 0;
  }

  // -- Sending --

  #receiveCredit(packet: Uint8Array<ArrayBuffer>): void {
    if (packet.length !== 5) return this.#abortFor("sent malformed credit");
    const credit = new DataView(packet.buffer).getUint32(1);
    if (this.#sendWindow === 0) {
      if (credit < 2 * MIN_HALF) {
        return this.#abortFor("granted a window that is too small");
      }
      this.#sendWindow = Math.min(credit, this.#window);
      // The reply of the acceptor acknowledges the grant. Without it, Nagle's algorithm
      // would delay the next message of the dialer.
      if (!this.#granted) this.#grantWindow();
    } else {
      if (credit > this.#inFlight) {
        return this.#abortFor("granted more than was in flight");
      }
      this.#inFlight -= credit;
    }
    this.#dispatchQueued();
  }

  /**
   * Returns the credit that a message uses. A message longer than half of the window
   * exceeds the limit of the other end. It counts as one that fits, so that the other end
   * can refuse it.
   */
  #charge(cost: number): number {
    return Math.min(cost, this.#sendWindow / 2);
  }

  #hasRoom(cost: number): boolean {
    if (this.#sendWindow === 0) return false;
    return this.#inFlight + this.#charge(cost) <= this.#sendWindow;
  }

  #dispatchQueued(): void {
    let count = 0;
    for (const { packet, cost, left } of this.#outgoing) {
      if (!this.#hasRoom(cost)) break;
      this.#dispatch(packet, cost);
      left.resolve();
      count++;
    }
    this.#outgoing.splice(0, count);
    if (this.#outgoing.length === 0) this.#onEmpty?.();
  }

  #dispatch(packet: Uint8Array<ArrayBuffer>, cost: number): void {
    this.#inFlight += this.#charge(cost);
    this.#write(packet);
  }

  #grantWindow(): void {
    this.#granted = true;
    this.#grant(this.#window);
  }

  #grant(credit: number): void {
    const packet = new Uint8Array(5);
    packet[0] = CREDIT;
    new DataView(packet.buffer).setUint32(1, credit);
    this.#write(packet);
  }

  #write(packet: Uint8Array<ArrayBuffer>): void {
    if (this.#socket.readyState !== WebSocket.OPEN) return;
    // At most one window is in flight. A longer queue means that the other end grants
    // credit for data that it has not read.
    if (this.#socket.bufferedAmount > 2 * this.#window) {
      return this.#abortFor("granted credit for data that it has not read");
    }
    this.#socket.send(packet);
  }

  // -- Ending --

  /** Flushes the queue and closes the socket, in bounded time. Never rejects. */
  async #finish(): Promise<void> {
    this.#sendError ??= closedToSend(this.remote);
    this.#clear();
    this.#endReceiving();
    const late = Promise.withResolvers<void>();
    const timer = setTimeout(() => {
      this.#abort(closedLate(this.remote));
      late.resolve();
    }, CLOSE_TIMEOUT);
    await Promise.race([
      this.#flush(),
      this.#socketClosed.promise,
      late.promise,
    ]);
    this.#closeSocket(CLEAN);
    await Promise.race([this.#socketClosed.promise, late.promise]);
    clearTimeout(timer);
    await this.#release();
  }

  #release(): Promise<void> {
    return "released" in this.#socket ? this.#socket.released : DONE;
  }

  #flush(): Promise<void> {
    if (this.#outgoing.length === 0) return DONE;
    return new Promise((resolve) => this.#onEmpty = resolve);
  }

  /** Handles the end of the socket, whichever end closed it. */
  #end(event: CloseOf): void {
    const inOrder = event.wasClean && event.code === CLEAN;
    const error = new ConnectionError(
      inOrder
        ? `Cannot send to "${this.remote}": the other end has closed`
        : `The connection to "${this.remote}" broke: its socket closed with code ${event.code}`,
    );
    if (inOrder) this.#remoteClosed = true;
    else this.#error ??= error;
    this.#sendError ??= error;
    this.#drop(error);
    this.#endReceiving();
    this.#socketClosed.resolve();
    this.#release();
  }

  /** Ends both directions at once. */
  #abort(error: ConnectionError): ConnectionError {
    if (this.#error !== undefined) return this.#error;
    this.#error = error;
    this.#sendError = error;
    this.#closeSocket(ABORTED);
    this.#drop(error);
    this.#clear();
    this.#endReceiving();
    return error;
  }

  #abortFor(how: string): void {
    this.#abort(
      new ConnectionError(
        `The connection to "${this.remote}" broke: the other end ${how}`,
      ),
    );
  }

  /** Drops the queue. */
  #drop(error: ConnectionError): void {
    for (const { left } of this.#outgoing.splice(0)) left.reject(error);
    this.#onEmpty?.();
  }

  #endReceiving(): void {
    const waiter = this.#waiter;
    this.#waiter = undefined;
    if (this.#error === undefined) waiter?.resolve(null);
    else waiter?.reject(this.#error);
  }

  #closeSocket(code: number): void {
    if (this.#socket.readyState === WebSocket.OPEN) this.#socket.close(code);
  }
}

/** Returns the maximum length of a WebSocket message, for user messages of this length. */
export function longestPacket(maxMessage: number): number {
  return 1 + Math.max(maxMessage, 4);
}

function windowFor(maxMessage: number): number {
  return 2 * Math.max(MIN_HALF, maxMessage + OVERHEAD);
}
