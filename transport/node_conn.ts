/** Connections of Node.js and Bun, with the methods of those of Deno. */
import type { Socket } from "node:net";
import type { SocketAddress, SocketConn, TcpConn } from "./socket_types.ts";

/** Number of received bytes from which on a connection stops reading. */
const HIGH_WATER_MARK = 64 * 1024;

/** A `read` that waits for data. */
interface PendingRead {
  readonly buffer: Uint8Array;
  readonly done: PromiseWithResolvers<number | null>;
}

/** A socket of Node.js that reads only as fast as the caller does. */
export class NodeConn<S extends Socket = Socket> implements SocketConn {
  readonly socket: S;
  #isStarted = false;
  /** Received data that nobody has read yet, and its length in bytes. */
  readonly #chunks: Uint8Array[] = [];
  #length = 0;
  #reading: PendingRead | null = null;
  #error: Error | null = null;

  constructor(socket: S) {
    this.socket = socket;
    socket.on("error", (error) => this.#fail(error));
    socket.on("close", () => this.#fail(closedError()));
  }

  read(buffer: Uint8Array): Promise<number | null> {
    if (this.#length > 0) return Promise.resolve(this.#copy(buffer));
    if (this.socket.readableEnded) return Promise.resolve(null);
    if (this.#error) return Promise.reject(this.#error);
    if (!this.#isStarted) this.#start();
    const done = Promise.withResolvers<number | null>();
    this.#reading = { buffer, done };
    return done.promise;
  }

  write(bytes: Uint8Array): Promise<number> {
    return new Promise((resolve, reject) => {
      this.socket.write(
        bytes,
        (error) => error ? reject(this.#error ?? error) : resolve(bytes.length),
      );
    });
  }

  closeWrite(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#error) return reject(this.#error);
      this.socket.once("close", () => reject(this.#error));
      this.socket.end(resolve);
    });
  }

  close(): void {
    this.socket.destroy();
    this.#chunks.length = 0;
    this.#length = 0;
    this.#fail(closedError());
  }

  /** Starts to read. Until then, another stream can take over the socket, as TLS does. */
  #start(): void {
    this.#isStarted = true;
    this.socket.on("data", (chunk: Uint8Array) => {
      if (!this.#take(chunk)) this.socket.pause();
    });
    this.socket.on("end", () => this.#settle());
    this.socket.resume();
  }

  /**
   * Takes received data whose memory will be overwritten. Copies the part that no `read` waits for.
   * Returns false if the socket should stop to read.
   */
  takeLent(chunk: Uint8Array): boolean {
    const hasRoom = this.#take(chunk);
    const rest = this.#chunks.pop();
    if (rest) this.#chunks.push(new Uint8Array(rest));
    return hasRoom;
  }

  #take(chunk: Uint8Array): boolean {
    this.#chunks.push(chunk);
    this.#length += chunk.length;
    this.#settle();
    return this.#length < HIGH_WATER_MARK;
  }

  #fail(error: Error): void {
    this.#error ??= error;
    this.#settle();
  }

  /** Ends a pending `read`, if it can be answered. */
  #settle(): void {
    const reading = this.#reading;
    if (!reading) return;
    const { buffer, done } = reading;
    if (this.#length > 0) done.resolve(this.#copy(buffer));
    else if (this.socket.readableEnded) done.resolve(null);
    else if (this.#error) done.reject(this.#error);
    else return;
    this.#reading = null;
  }

  /** Moves received data into a buffer. Returns the number of bytes. */
  #copy(buffer: Uint8Array): number {
    let at = 0;
    for (let chunk; (chunk = this.#chunks[0]) && at < buffer.length;) {
      const part = chunk.subarray(0, buffer.length - at);
      buffer.set(part, at);
      at += part.length;
      if (part.length === chunk.length) this.#chunks.shift();
      else this.#chunks[0] = chunk.subarray(part.length);
    }
    this.#length -= at;
    if (this.#length < HIGH_WATER_MARK) this.socket.resume();
    return at;
  }
}

/** A TCP connection of Node.js. */
export class NodeTcpConn extends NodeConn implements TcpConn {
  readonly localAddr: SocketAddress;
  readonly remoteAddr: SocketAddress;

  constructor(socket: Socket) {
    super(socket);
    this.localAddr = addressOf(socket.localAddress, socket.localPort);
    this.remoteAddr = addressOf(socket.remoteAddress, socket.remotePort);
  }

  setNoDelay(noDelay?: boolean): void {
    this.socket.setNoDelay(noDelay);
  }

  /**
   * Resolves to the first received byte, which can still be read. Only before the first
   * `read`. Rejects if the connection ends.
   */
  peek(): Promise<number> {
    const { socket } = this;
    return new Promise((resolve, reject) => {
      const end = () => reject(new Error("unexpected end of file"));
      const look = (): void => {
        const chunk: Uint8Array | null = socket.read();
        if (chunk === null) return; // `end` follows
        socket.off("readable", look).off("end", end).off("close", end);
        socket.unshift(chunk);
        resolve(chunk[0] ?? 0);
      };
      socket.on("readable", look).once("end", end).once("close", end);
    });
  }
}

/** Returns an address. Node.js has none for a connection that has just ended. */
export function addressOf(hostname = "0.0.0.0", port = 0): SocketAddress {
  return { hostname, port };
}

function closedError(): Error {
  return new Error("The connection is closed");
}
