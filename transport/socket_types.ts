/** What the transports need of the sockets of a runtime. The form is that of Deno. */

/** Address of one end of a TCP connection. */
export interface SocketAddress {
  /** IP address or host name, without brackets around IPv6. */
  readonly hostname: string;
  readonly port: number;
}

/** An open TCP or TLS connection. Its methods are those of `Deno.Conn`. */
export interface SocketConn {
  read(buffer: Uint8Array): Promise<number | null>;
  write(bytes: Uint8Array): Promise<number>;
  closeWrite(): Promise<void>;
  close(): void;
}

/** An open TCP connection. */
export interface TcpConn extends SocketConn {
  readonly localAddr: SocketAddress;
  readonly remoteAddr: SocketAddress;
  setNoDelay(noDelay?: boolean): void;
}

/** A TLS connection. Its first `read` or `write` waits for the handshake. */
export interface TlsConn extends SocketConn {
  handshake(): Promise<{ readonly alpnProtocol: string | null }>;
}

/** An accepted TLS connection before its handshake. */
export interface TlsAccepted extends TlsConn {
  readonly localAddr: SocketAddress;
  readonly remoteAddr: SocketAddress;
  /** `true` if `close` frees the socket also during the handshake. */
  readonly isClosable?: boolean;
}

/** Options of a TLS connection that this end has dialled. */
export interface StartTlsOptions {
  /** Name that the certificate of the other end must have. */
  readonly hostname: string;
  /** Certificates to trust, as PEM. */
  readonly caCerts: string[];
  /**
   * `true` to trust no other certificates. Otherwise, those that the runtime trusts are
   * valid, too. Deno always trusts them.
   */
  readonly isPrivate?: boolean;
  readonly alpnProtocols: string[];
}

/** A TCP port that accepts connections. */
export interface TcpListening {
  readonly addr: SocketAddress;
  accept(): Promise<TcpConn>;
  close(): void;
}

/** The sockets of a runtime. */
export interface Sockets {
  connect(
    to: SocketAddress & {
      readonly signal?: AbortSignal;
      /** `true` if the connection will not be passed to `startTls`. */
      readonly isPlain?: boolean;
    },
  ): Promise<TcpConn>;
  listen(at: SocketAddress): Promise<TcpListening> | TcpListening;
  /** Encrypts a connection that one of these sockets has dialled. */
  startTls(conn: TcpConn, options: StartTlsOptions): Promise<TlsConn>;
}
