/** TCP sockets for Node.js and Bun, in the form that Deno gives them. */
import type { Server, Socket } from "node:net";
import { addressOf, NodeTcpConn } from "./node_conn.ts";
import type {
  SocketAddress,
  Sockets,
  TcpConn,
  TcpListening,
} from "./socket_types.ts";

// An import would keep a bundled page from loading, as browsers have no such module.
const net = process.getBuiltinModule("node:net");

/** Maximum number of accepted connections that wait for `accept`. */
const BACKLOG = 128;
/** Number of descriptors that no accepted connection may use, so that the node can dial. */
const RESERVE = 16;
/**
 * Memory into which all dialled sockets without TLS read. Each passes its data on before another
 * one reads. Other sockets allocate memory for each piece of data, which takes a third more
 * processor time: accepted ones cannot have the option `onread` of `node:net`.
 */
const readBuffer = new Uint8Array(64 * 1024);

/** The TCP sockets of `node:net`. */
export const nodeSockets: Sockets = {
  connect: ({ hostname, port, signal, isPlain = false }) => {
    const { promise, resolve, reject } = Promise.withResolvers<TcpConn>();
    let conn: NodeTcpConn | undefined;
    const onread = {
      buffer: readBuffer,
      callback: (length: number, buffer: Uint8Array) =>
        conn?.takeLent(buffer.subarray(0, length)) ?? false,
    };
    const to = { host: hostname, port, allowHalfOpen: true };
    const socket = net.connect(isPlain ? { ...to, onread } : to);
    // Nothing is read before `conn` exists.
    socket.pause();
    const abort = () => socket.destroy(new Error("The dial was aborted"));
    signal?.addEventListener("abort", abort);
    socket.once("error", (error) => reject(causeOf(error)));
    socket.once(
      "connect",
      () => resolve(conn = new NodeTcpConn(socket)),
    );
    return promise.finally(() => signal?.removeEventListener("abort", abort));
  },
  listen: ({ hostname, port }) => {
    const { promise, resolve, reject } = Promise.withResolvers<TcpListening>();
    const server = net.createServer({
      allowHalfOpen: true,
      pauseOnConnect: true,
    });
    const listening = new NodeListening(server);
    // It stays: a connection that could not be accepted must not end the process.
    server.on("error", reject);
    // Without `exclusive`, the workers of `node:cluster` would share the port.
    const address = { host: hostname, port, exclusive: true };
    server.listen(address, () => resolve(listening));
    return promise;
  },
  startTls: async (conn, options) => {
    const { startNodeTls } = await import("./node_tls.ts");
    return startNodeTls(conn, options);
  },
};

/** Returns the first cause if several addresses of a host have been tried. */
function causeOf(error: Error): Error {
  if (!(error instanceof AggregateError)) return error;
  const [first] = error.errors;
  return first instanceof Error ? first : error;
}

/** Accepted connections, which wait in a bounded queue: `node:net` accepts all at once. */
class NodeListening implements TcpListening {
  readonly #server: Server;
  readonly #waiting: TcpConn[] = [];
  #taker: PromiseWithResolvers<TcpConn> | null = null;
  #isClosed = false;

  constructor(server: Server) {
    this.#server = server;
    server.on("connection", (socket) => this.#take(socket));
  }

  get addr(): SocketAddress {
    const address = this.#server.address();
    if (typeof address !== "object") return addressOf();
    return addressOf(address?.address, address?.port);
  }

  accept(): Promise<TcpConn> {
    const conn = this.#waiting.shift();
    if (conn) return Promise.resolve(conn);
    if (this.#isClosed) return Promise.reject(new Error("Listener is closed"));
    return (this.#taker = Promise.withResolvers()).promise;
  }

  close(): void {
    this.#isClosed = true;
    this.#server.close();
    for (const conn of this.#waiting.splice(0)) conn.close();
    this.#taker?.reject(new Error("Listener is closed"));
    this.#taker = null;
  }

  #take(socket: Socket): void {
    if (this.#waiting.length >= BACKLOG || isInReserve(socket)) {
      return void socket.destroy();
    }
    const conn = new NodeTcpConn(socket);
    if (this.#taker) this.#taker.resolve(conn);
    else this.#waiting.push(conn);
    this.#taker = null;
  }
}

/**
 * Returns true if a connection has one of the last descriptors of the process. `node:net`
 * does not report that none is left. But the system gives out the lowest free number, so
 * that a high one shows it early.
 */
function isInReserve(socket: Socket): boolean {
  const handle: unknown = Reflect.get(socket, "_handle");
  if (typeof handle !== "object" || handle === null) return false;
  const descriptor = "fd" in handle ? Number(handle.fd) : 0; // -1 on Windows
  return descriptor >= maxDescriptors() - RESERVE;
}

let maximum: number | undefined;

/** Returns the maximum number of descriptors of this process. Only Linux reports it. */
function maxDescriptors(): number {
  return maximum ??= readMaximum();
}

function readMaximum(): number {
  try {
    const { readFileSync } = process.getBuiltinModule("node:fs");
    const limits = readFileSync("/proc/self/limits", "utf8");
    return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? Infinity);
  } catch {
    return Infinity;
  }
}
