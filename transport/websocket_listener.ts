/** A listener for WebSockets that a web server receives. */
import type { Socket } from "node:net";
import { Backlog } from "./backlog.ts";
import { isAllowedPage } from "./origins.ts";
import type { ServerSocket } from "./server_socket.ts";
import { answersAt, isFor, isNodeSocket } from "./shared_server.ts";
import { longestPacket, WebSocketConnection } from "./websocket_connection.ts";
import type { SocketServer, UpgradeOwner } from "./websocket_server.ts";
import type { Address, Connection, ListeningNode } from "./types.ts";
import type {
  NodeRequest,
  RemoteAddress,
  WebSocketListener,
} from "./websocket_types.ts";

/** Subprotocol, by which other uses of WebSocket are refused. */
export const PROTOCOL = "devts.1";
/** Maximum number of connections that are opening or wait to be accepted. */
const BACKLOG = 128;
/** Address of a remote end that is not known (RFC 6761 §6.4). */
const UNKNOWN = "ws://unknown.invalid";

/** Options of {@linkcode UpgradingListener}. */
export interface UpgradingListenerOptions {
  readonly maxMessage: number;
  /** Origins of pages that may connect to a node that lets in everybody. */
  readonly origins: readonly string[];
}

/** Returns the value of a header by its name in lower case, or an empty string. */
type Headers = (name: string) => string;

/** Accepts upgraded sockets, and reserves their places for the server. */
export class UpgradingListener implements WebSocketListener, UpgradeOwner {
  readonly address: Address;
  readonly handleUpgrade: WebSocketListener["handleUpgrade"];
  readonly protocol = PROTOCOL;
  readonly limit: number;
  readonly backlog = new Backlog(BACKLOG);
  /** The web server that closes with this listener, unless the program has its own. */
  server: SocketServer | undefined;
  readonly #options: UpgradingListenerOptions;
  /** The node that accepts the connections. Without one, nobody authenticates them. */
  #node: ListeningNode = { authenticates: false, refused: () => {} };
  #closed: Promise<void> | undefined;

  constructor(address: Address, options: UpgradingListenerOptions) {
    this.address = address;
    this.limit = longestPacket(options.maxMessage);
    this.#options = options;
    this.handleUpgrade = (...args) => this.#handle(...args);
    answersAt(this.handleUpgrade, new URL(address).pathname);
  }

  attach(node: ListeningNode): void {
    this.#node = node;
  }

  upgrade(
    request: Request,
    remote: Address | RemoteAddress = UNKNOWN,
  ): Response {
    if (typeof Deno === "undefined") {
      throw new TypeError(
        `Cannot accept connections on "${this.address}": only Deno can upgrade a request; use server.on("upgrade", listener.handleUpgrade)`,
      );
    }
    const header: Headers = (name) => request.headers.get(name) ?? "";
    if (!offersProtocol(header)) return refusal(400, "Not a node");
    if (!this.admits(header)) return refusal(403, "Not for this site");
    if (!this.backlog.hasRoom) return refusal(503, "No place is free");
    try {
      const upgraded = Deno.upgradeWebSocket(request, { protocol: PROTOCOL });
      this.#await(upgraded.socket, textOf(remote));
      return upgraded.response;
    } catch {
      return refusal(400, "Not a WebSocket");
    }
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  [Symbol.asyncIterator](): AsyncIterator<Connection> {
    return this.backlog[Symbol.asyncIterator]();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Creates the connection of an open socket in its reserved place. */
  async take(
    socket: WebSocket | ServerSocket,
    ends: { readonly remote: Address; readonly local?: Address },
  ): Promise<void> {
    const connection = new WebSocketConnection(socket, {
      role: "acceptor",
      ...ends,
      maxMessage: this.#options.maxMessage,
    });
    if (this.backlog.fill(connection)) return;
    await connection.close(new Error("Nobody listens"));
  }

  /** Returns true if the page that sends a request may connect. */
  admits(header: Headers): boolean {
    const origin = header("origin");
    const { authenticates, refused } = this.#node;
    const { origins } = this.#options;
    if (
      authenticates ||
      isAllowedPage(origin, header("host"), this.address, origins)
    ) return true;
    refused(
      new Error(
        `a page of "${origin}" may not connect to a node without a secret or keys; if it is yours, add it to the option \`origins\` of the WebSocket`,
      ),
    );
    return false;
  }

  #handle(
    { headers, url }: NodeRequest,
    socket: object,
    head: Uint8Array,
    remote?: Address | RemoteAddress,
  ): void {
    if (!isNodeSocket(socket)) {
      throw new TypeError(
        `Cannot accept a connection on "${this.address}": the second argument is no socket of node:http`,
      );
    }
    // An error that nobody handles would end the process.
    socket.on("error", () => {});
    const header: Headers = (name) => String(headers[name] ?? "");
    const isForNode = offersProtocol(header);
    if (!isFor(this.handleUpgrade, socket, url, isForNode)) return;
    this.#upgradeNode(header, socket, head, remote)
      .catch(() => socket.destroy()); // The client has left.
  }

  async #upgradeNode(
    header: Headers,
    socket: Socket,
    head: Uint8Array,
    remote?: Address | RemoteAddress,
  ): Promise<void> {
    const { NodeTcpConn } = await import("./node_conn.ts");
    const { upgrade } = await import("./websocket_server.ts");
    const request = {
      header,
      rest: head,
      ...(remote !== undefined && { remote: textOf(remote) }),
    };
    await upgrade(new NodeTcpConn(socket), request, this);
  }

  #await(socket: WebSocket, remote: Address): void {
    socket.binaryType = "arraybuffer";
    // Reserve no place before: Deno reports nothing if the client leaves before the reply.
    socket.onopen = () => {
      if (this.backlog.reserve()) this.take(socket, { remote });
      else socket.close();
    };
    socket.onerror = (event) => event.preventDefault();
  }

  async #close(): Promise<void> {
    const reason = new Error("Nobody listens");
    const untaken = this.backlog.close();
    await Promise.all([
      this.server?.close(),
      ...untaken.map((connection) => connection.close(reason)),
    ]);
  }
}

/** Returns true if a request offers the protocol of nodes. */
function offersProtocol(header: Headers): boolean {
  return header("sec-websocket-protocol").split(",")
    .some((name) => name.trim() === PROTOCOL);
}

function refusal(status: number, text: string): Response {
  return new Response(text, { status });
}

/** Returns the address of a client in the form of a transport. */
function textOf(remote: Address | RemoteAddress): Address {
  if (typeof remote === "string") return remote;
  const { hostname, port } = remote;
  return `ws://${hostname.includes(":") ? `[${hostname}]` : hostname}:${port}`;
}
