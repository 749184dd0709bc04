/** The TLS transport, for one scheme. */
import { acceptFrom } from "./accept.ts";
import { parseHostPort, withPort } from "./address.ts";
import { byteStream, closeQuietly } from "./socket_stream.ts";
import type { Encryption } from "./encryption.ts";
import { DEFAULT_MAX_MESSAGE } from "./frame_header.ts";
import { resolveHost } from "./hosts.ts";
import { sockets } from "./runtime_sockets.ts";
import type { SocketConn } from "./socket_types.ts";
import {
  addressOf,
  connectionError,
  dialTcp,
  endsOf,
  toDial,
} from "./sockets.ts";
import { TlsAcceptor } from "./tls_acceptor.ts";
import { acceptedStream, handshake } from "./tls_handshake.ts";
import {
  type ByteStream,
  frame,
  type FrameLimits,
  type FrameOptions,
} from "./framing.ts";
import type {
  Address,
  Connection,
  ConnectOptions,
  HostAddress,
  Listener,
  Transport,
} from "./types.ts";

/** Messages over TLS over TCP, with addresses of one scheme. */
export class TlsTransport implements Transport {
  readonly schemes: readonly string[];
  readonly maxMessage: number;
  readonly #scheme: string;
  readonly #encryption: Encryption;
  readonly #limits: FrameLimits;

  constructor(
    scheme: string,
    encryption: Encryption,
    limits: FrameLimits,
  ) {
    this.schemes = [scheme];
    this.maxMessage = limits.maxMessage ?? DEFAULT_MAX_MESSAGE;
    this.#scheme = scheme;
    this.#encryption = encryption;
    this.#limits = limits;
  }

  async connect(
    address: Address,
    options: ConnectOptions = {},
  ): Promise<Connection> {
    const { hostname } = toDial(address, this.#scheme);
    const { signal } = options;
    const serverName = this.#encryption.serverName(hostname, options);
    signal?.throwIfAborted();
    const caCerts = await this.#caCerts(address);
    const socket = await dialTcp(address, this.#scheme, options);
    const local = addressOf(socket.localAddr, this.#scheme);
    const { alpn, isPrivate } = this.#encryption;
    let conn: SocketConn = socket;
    try {
      const { startTls } = await sockets();
      const secured = await startTls(socket, {
        hostname: serverName,
        caCerts,
        isPrivate,
        alpnProtocols: [alpn],
      });
      conn = secured;
      await handshake(secured, alpn, signal);
      return this.#frame(byteStream(secured), { remote: address, local });
    } catch (error) {
      closeQuietly(conn);
      signal?.throwIfAborted();
      throw connectionError("connect to", address, error);
    }
  }

  resolve(address: Address): Promise<readonly HostAddress[]> {
    return resolveHost(parseHostPort(address, this.#scheme));
  }

  check(address: Address): void {
    toDial(address, this.#scheme);
  }

  async listen(address: Address): Promise<Listener> {
    const { hostname, port } = parseHostPort(address, this.#scheme);
    const acceptor = new TlsAcceptor(address, this.#encryption, hostname);
    const bound = withPort(address, await acceptor.start(port));
    const { alpn } = this.#encryption;
    return acceptFrom(
      acceptor,
      bound,
      (conn, ended) =>
        this.#frame(
          acceptedStream(conn, alpn, {
            ended,
            handshakeEnded: acceptor.beginHandshake(conn),
          }),
          endsOf(conn, this.#scheme),
        ),
    );
  }

  async #caCerts(address: Address): Promise<string[]> {
    try {
      const { caCerts = [] } = await this.#encryption.certificates();
      return [...caCerts];
    } catch (error) {
      throw connectionError("connect to", address, error);
    }
  }

  #frame(
    stream: ByteStream,
    ends: Pick<FrameOptions, "remote" | "local">,
  ): Connection {
    return frame(stream, { ...this.#limits, ...ends, carrier: "tls" });
  }
}
