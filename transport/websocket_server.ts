/** WebSockets of a server: of its own web server on one path, or of one that uses `node:http`. */
import { closeQuietly, writeAll } from "./socket_stream.ts";
import { PendingHandshakes } from "./pending_handshakes.ts";
import { AcceptBackoff } from "./accept_backoff.ts";
import type { Backlog } from "./backlog.ts";
import { DescriptorReserve } from "./descriptor_reserve.ts";
import type { TcpConn, TcpListening } from "./socket_types.ts";
import { ServerSocket } from "./server_socket.ts";
import { disableNagle, endsOf } from "./sockets.ts";
import type { Address } from "./types.ts";

/** Maximum length of a request in bytes. */
const MAX_REQUEST = 8_192;
/** Time for a request to arrive, in ms. */
const REQUEST_TIMEOUT = 5_000;
/** Maximum number of requests that are arriving. */
const MAX_REQUESTS = 64;
/** Suffix for the key in the server's answer (RFC 6455 §4.2.2). */
const KEY_SUFFIX = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/** The listener for which WebSockets are accepted. */
export interface UpgradeOwner {
  readonly protocol: string;
  /** Maximum length of a message in bytes. */
  readonly limit: number;
  readonly backlog: Backlog;
  /** Returns true if the page that sends a request may connect. */
  admits(header: (name: string) => string): boolean;
  /**
   * Puts an open socket into its reserved place. The server then starts it. If the listener has
   * closed, it closes the socket, and resolves after that.
   */
  take(
    socket: ServerSocket,
    ends: { readonly remote: Address; readonly local?: Address },
  ): Promise<void>;
}

/** A request for a WebSocket. */
interface UpgradeRequest {
  /** Returns a header by its name in lower case, or `""`. */
  readonly header: (name: string) => string;
  /** The bytes that arrived behind the request. */
  readonly rest: Uint8Array;
  /** Address of the client, in place of the two ends of the socket. */
  readonly remote?: Address;
}

/** Accepts WebSockets of one path and protocol, and refuses all other requests. */
export class SocketServer {
  readonly #pathname: string;
  readonly #owner: UpgradeOwner;
  readonly #listener: TcpListening;
  readonly #reserve = new DescriptorReserve();
  readonly #pause = new AcceptBackoff();
  /** Connections whose request is arriving. */
  readonly #pending = new PendingHandshakes<TcpConn>(
    MAX_REQUESTS,
    closeQuietly,
  );
  /** Requests that are arriving or being answered. Never reject. */
  readonly #answers = new Set<Promise<void>>();
  readonly #serving: Promise<void>;
  #closed = false;

  constructor(listener: TcpListening, pathname: string, owner: UpgradeOwner) {
    this.#pathname = pathname;
    this.#owner = owner;
    this.#listener = listener;
    this.#serving = this.#serve();
  }

  /** Stops accepting, and waits for the requests that have arrived. Open sockets stay open. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#listener.close();
    this.#pause.end();
    this.#pending.closeAll();
    await Promise.all([this.#serving, ...this.#answers]);
  }

  async #serve(): Promise<void> {
    while (!this.#closed) {
      if (this.#reserve.isFull(performance.now())) {
        await this.#pause.begin();
        continue;
      }
      try {
        const conn = await this.#listener.accept();
        // Many clients may come at once. They wait in line, and those that have begun finish first.
        while (!this.#closed && !this.#hasRoom()) await this.#pause.begin();
        if (this.#closed) closeQuietly(conn);
        else this.#take(conn);
      } catch (error) {
        this.#reserve.failed(error, performance.now());
        if (!this.#closed) await this.#pause.begin();
      }
    }
  }

  #take(conn: TcpConn): void {
    const release = this.#reserve.hold();
    this.#pending.add(conn, performance.now());
    const answer = this.#answer(conn, release).catch(() => {
      this.#pending.delete(conn);
      closeQuietly(conn);
      release();
    }).finally(() => this.#answers.delete(answer));
    this.#answers.add(answer);
  }

  #hasRoom(): boolean {
    return !this.#pending.isFull ||
      this.#pending.closeOldest(performance.now());
  }

  async #answer(conn: TcpConn, release: () => void): Promise<void> {
    disableNagle(conn);
    const timer = setTimeout(() => closeQuietly(conn), REQUEST_TIMEOUT);
    const { head, rest } = await requestOf(conn).finally(() => {
      clearTimeout(timer);
      this.#pending.delete(conn);
      this.#pause.end();
    });
    const request = parse(head);
    if (request?.pathname === this.#pathname) {
      await upgrade(conn, { ...request, rest }, this.#owner, release);
    } else {
      await refuse(conn, 404, "Nothing is here");
      release();
    }
  }
}

/**
 * Answers a request for a WebSocket, and passes on the open socket.
 *
 * @param ended Called once the connection has ended.
 */
export async function upgrade(
  conn: TcpConn,
  { header, rest, remote }: UpgradeRequest,
  owner: UpgradeOwner,
  ended: () => void = () => {},
): Promise<void> {
  const { protocol, limit, backlog } = owner;
  const list = (name: string): string[] =>
    header(name).split(",").map((each) => each.trim());
  const key = header("sec-websocket-key");
  const isUpgrade = header("upgrade").toLowerCase() === "websocket" &&
    header("sec-websocket-version") === "13" &&
    list("connection").some((each) => each.toLowerCase() === "upgrade");
  const refusal: [number, string] | null =
    !list("sec-websocket-protocol").includes(protocol)
      ? [400, "Not a node"]
      : !isUpgrade || key === ""
      ? [400, "Not a WebSocket"]
      : !owner.admits(header)
      ? [403, "Not for this site"]
      : !backlog.reserve()
      ? [503, "No place is free"]
      : null;
  if (refusal) {
    await refuse(conn, ...refusal);
    return ended();
  }
  try {
    await write(
      conn,
      "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n" +
        `Connection: Upgrade\r\nSec-WebSocket-Accept: ${await acceptOf(
          key,
        )}\r\n` +
        `Sec-WebSocket-Protocol: ${protocol}\r\n\r\n`,
    );
  } catch (error) {
    backlog.release();
    throw error;
  }
  const socket = new ServerSocket(conn, limit);
  socket.released.then(ended);
  const ends = remote === undefined ? endsOf(conn, "ws") : { remote };
  const taken = owner.take(socket, ends);
  socket.start(rest);
  await taken;
}

async function refuse(
  conn: TcpConn,
  status: number,
  text: string,
): Promise<void> {
  await write(
    conn,
    `HTTP/1.1 ${status} ${text}\r\nContent-Length: ${text.length}\r\n` +
      `Content-Type: text/plain\r\nConnection: close\r\n\r\n${text}`,
  );
  await conn.closeWrite();
  closeQuietly(conn);
}

/** Reads the head of a request, and the bytes that arrived behind it. */
async function requestOf(
  conn: TcpConn,
): Promise<{ readonly head: string; readonly rest: Uint8Array }> {
  const buffer = new Uint8Array(MAX_REQUEST);
  for (let end = 0; end < MAX_REQUEST;) {
    const count = await conn.read(buffer.subarray(end));
    if (count === null) throw new Error("The client has closed the connection");
    end += count;
    const text = latin1.decode(buffer.subarray(0, end));
    const at = text.indexOf("\r\n\r\n");
    if (at >= 0) {
      return { head: text.slice(0, at), rest: buffer.slice(at + 4, end) };
    }
  }
  throw new Error("The request is too long");
}

const latin1 = new TextDecoder("latin1");

/** Returns the path and the headers of a request, or `null` if it is malformed. */
function parse(head: string) {
  const [line = "", ...lines] = head.split("\r\n");
  const [, target] = /^GET (\S+) HTTP\/1\.1$/.exec(line) ?? [];
  const url = target === undefined ? null : URL.parse(target, "http://host");
  if (url === null) return null;
  const headers = new Map(lines.map((text) => {
    const colon = text.indexOf(":");
    const name = text.slice(0, colon).toLowerCase();
    return [`h:${name}`, text.slice(colon + 1).trim()] as const;
  }));
  return {
    pathname: url.pathname,
    header: (name: string): string => headers.get(`h:${name}`) ?? "",
  };
}

async function acceptOf(key: string): Promise<string> {
  const text = new TextEncoder().encode(key + KEY_SUFFIX);
  const hash = await crypto.subtle.digest("SHA-1", text);
  return new Uint8Array(hash).toBase64();
}

async function write(conn: TcpConn, text: string): Promise<void> {
  await writeAll(conn, new TextEncoder().encode(text));
}
