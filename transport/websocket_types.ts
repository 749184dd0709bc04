/** Types of the listener for WebSockets that a web server receives. */
import type { Address, Listener } from "./types.ts";

/** The address of a client, as `Deno.serve` passes it to a handler in `info.remoteAddr`. */
export interface RemoteAddress {
  /** IP address, without brackets. */
  readonly hostname: string;
  /** Port of the client. */
  readonly port: number;
}

/** The part of a request of `node:http` that a {@linkcode WebSocketListener} reads. */
export interface NodeRequest {
  /** Path of the request. */
  readonly url?: string | undefined;
  /** Headers by their names in lower case. */
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
}

/** A listener that gets its connections from a web server. */
export interface WebSocketListener extends Listener {
  /**
   * Answers a request to open a WebSocket. Iterating over the listener returns the
   * connection once it is open.
   *
   * Refuses a request that is not for such a WebSocket (400), one of a page of another site
   * (403, see {@linkcode WebSocketOptions.origins}), and all requests if the listener is
   * closed or too many connections wait to be accepted (503).
   *
   * @param request The request that the web server received.
   * @param remote Address of the client, to which the limits per address apply.
   * @returns The response that the web server must send.
   * @throws {TypeError} If the runtime is not Deno. Use {@linkcode handleUpgrade} there.
   */
  upgrade(request: Request, remote?: Address | RemoteAddress): Response;
  /**
   * Answers a request to open a WebSocket that a server of `node:http` or `node:https` has
   * received: `server.on("upgrade", listener.handleUpgrade)`. It refuses what `upgrade`
   * does, and buffers no more of a message than its limit. Works in Node.js, Bun and Deno.
   *
   * If the server has other listeners of `upgrade`, such as Socket.IO, requests for other
   * paths and protocols are left to them.
   *
   * @param request The request.
   * @param socket The socket of the request.
   * @param head The bytes that arrived behind the request.
   * @param remote Address of the client, if the socket is that of a proxy.
   */
  readonly handleUpgrade: (
    request: NodeRequest,
    socket: object,
    head: Uint8Array,
    remote?: Address | RemoteAddress,
  ) => void;
}
