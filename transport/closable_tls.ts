/**
 * A TLS listener for which closing a connection during its handshake frees the socket.
 * `Deno.listenTls()` keeps the socket of a stalled handshake open.
 */
import { Duplex } from "node:stream";
import { setImmediate } from "node:timers";
import { createSecureContext, type SecureContext, TLSSocket } from "node:tls";
import { PARAMETERS } from "./node_trust.ts";
import { closeQuietly, writeAll } from "./socket_stream.ts";
import { sockets } from "./runtime_sockets.ts";
import type { SocketAddress, TcpConn, TlsAccepted } from "./socket_types.ts";
import { disableNagle } from "./sockets.ts";
import type { StallLimits } from "./credentials.ts";

/** Maximum number of hosts with counted handshakes. */
const MAX_HOSTS = 1_024;

/** Maximum number of bytes in one read: a TLS record. */
const PIECE = 16_384;

/** A listener for TLS connections. */
export interface TlsListening {
  readonly port: number;
  accept(): Promise<TlsAccepted>;
  /**
   * Reports that a connection from this host was closed before the end of its handshake.
   */
  abandoned?(hostname: string): void;
  /**
   * Uses another certificate from now on.
   *
   * @throws {Error} If the certificate is unusable.
   */
  renew?(certificate: Pick<TlsListenOptions, "cert" | "key">): void;
  close(): void;
}

/** Address, certificate and protocol of a listener. */
export interface TlsListenOptions {
  readonly hostname: string;
  readonly port: number;
  readonly cert: string;
  readonly key: string;
  /** The only application protocol to accept (RFC 7301). */
  readonly alpn: string;
}

/**
 * Listens with `node:tls`. In Deno, its connections have about half the throughput of
 * those of `Deno.listenTls()`.
 *
 * @throws {Error} If the address cannot be listened on.
 */
export async function listenClosable(
  { hostname, port, cert, key, alpn }: TlsListenOptions,
  stalls: Required<StallLimits>,
): Promise<TlsListening> {
  let context = createSecureContext({ ...PARAMETERS, cert, key });
  const { listen } = await sockets();
  const accepted = await wrapper();
  const listener = await listen({ hostname, port });
  const abandoned = new AbandonedHandshakes(stalls.perHost);
  return {
    port: listener.addr.port,
    accept: async () => {
      for (;;) {
        const conn = await listener.accept();
        if (!abandoned.isCrowded(conn.remoteAddr.hostname)) {
          disableNagle(conn);
          return accepted(conn, context, alpn);
        }
        conn.close();
        stalls.met("perHost");
      }
    },
    abandoned: (hostname) => abandoned.note(hostname),
    renew: (certificate) => {
      context = createSecureContext({ ...PARAMETERS, ...certificate });
    },
    close: () => listener.close(),
  };
}

/** Returns the function that encrypts an accepted connection in this runtime. */
async function wrapper(): Promise<
  (conn: TcpConn, context: SecureContext, alpn: string) => TlsAccepted
> {
  if (typeof Deno === "undefined") {
    return (await import("./node_tls.ts")).acceptNodeTls;
  }
  return (conn, context, alpn) => new ClosableTls(conn, context, alpn);
}

/** Counts the abandoned handshakes of each host in the current second. */
class AbandonedHandshakes {
  readonly #limit: number;
  readonly #counts = new Map<string, number>();
  #second = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  note(hostname: string): void {
    const count = this.#present().get(hostname) ?? 0;
    if (count > 0 || this.#counts.size < MAX_HOSTS) {
      this.#counts.set(hostname, count + 1);
    }
  }

  isCrowded(hostname: string): boolean {
    return (this.#present().get(hostname) ?? 0) >= this.#limit;
  }

  #present(): Map<string, number> {
    const second = Math.floor(performance.now() / 1_000);
    if (second !== this.#second) this.#counts.clear();
    this.#second = second;
    return this.#counts;
  }
}

/**
 * One accepted connection of Deno. It reads the socket only while a caller waits for data,
 * because `node:tls` does not apply back-pressure there.
 */
class ClosableTls implements TlsAccepted {
  readonly remoteAddr: SocketAddress;
  readonly localAddr: SocketAddress;
  readonly isClosable = true;
  readonly #conn: TcpConn;
  readonly #context: SecureContext;
  readonly #alpn: string;
  #sealed: Duplex | null = null;
  #tls: TLSSocket | null = null;
  /** Decrypted bytes that the caller has not read yet. */
  #rest: Uint8Array | null = null;
  #isSecure = false;
  #ended = false;
  #error: Error | null = null;

  constructor(conn: TcpConn, context: SecureContext, alpn: string) {
    this.#conn = conn;
    this.#context = context;
    this.#alpn = alpn;
    this.remoteAddr = conn.remoteAddr;
    this.localAddr = conn.localAddr;
  }

  async handshake(): Promise<{ readonly alpnProtocol: string | null }> {
    if (this.#error) throw this.#error;
    const sealed = this.#sealed = sealedBy(this.#conn);
    const tls = this.#tls = new TLSSocket(sealed, {
      isServer: true,
      secureContext: this.#context,
      ALPNProtocols: [this.#alpn],
    });
    tls.allowHalfOpen = true;
    tls.on("secure", () => this.#isSecure = true);
    const fail = (error: Error): void => void (this.#error ??= error);
    sealed.on("error", fail);
    // Damaged data causes only the second event.
    tls.on("error", fail).on("_tlsError", fail);
    while (!this.#isSecure) await this.#pull();
    return { alpnProtocol: tls.alpnProtocol || null };
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    for (;;) {
      this.#rest ??= this.#tls?.read() ?? null;
      if (this.#rest) return this.#take(this.#rest, buffer);
      if (this.#ended) return null;
      await this.#pull();
    }
  }

  write(bytes: Uint8Array): Promise<number> {
    return new Promise((resolve, reject) => {
      if (this.#error || !this.#tls) return reject(this.#error);
      this.#tls.write(
        bytes,
        (error) => error ? reject(error) : resolve(bytes.length),
      );
    });
  }

  closeWrite(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#error || !this.#tls) return reject(this.#error);
      this.#tls.end(() => resolve());
    });
  }

  close(): void {
    this.#error ??= new Deno.errors.BadResource("The connection is closed");
    this.#tls?.destroy();
    this.#sealed?.destroy();
    closeQuietly(this.#conn);
  }

  /** Reads and decrypts the next bytes of the socket. */
  async #pull(): Promise<void> {
    if (this.#error) throw this.#error;
    const piece = new Uint8Array(PIECE);
    const length = await this.#conn.read(piece);
    this.#ended = length === null;
    if (this.#ended) {
      await turn(); // in which `node:tls` reports an end that has arrived before
      // TLS has a message for the end (RFC 8446, 6.1). Without it, the connection was cut.
      if (!this.#tls?.readableEnded) {
        const words = "unexpected end of file";
        throw this.#error ??= new Deno.errors.UnexpectedEof(words);
      }
    }
    this.#sealed?.push(length === null ? null : piece.subarray(0, length));
    await turn();
    if (this.#error && !this.#tls?.readableLength) throw this.#error;
  }

  #take(rest: Uint8Array, buffer: Uint8Array): number {
    const taken = Math.min(rest.length, buffer.length);
    buffer.set(rest.subarray(0, taken));
    this.#rest = taken < rest.length ? rest.subarray(taken) : null;
    return taken;
  }
}

/**
 * Wraps a socket in the duplex stream that `node:tls` expects. The caller pushes the
 * bytes that it reads.
 */
function sealedBy(conn: TcpConn): Duplex {
  return new Duplex({
    allowHalfOpen: true,
    read() {},
    write(bytes: Uint8Array, _, done) {
      writeAll(conn, bytes).then(() => done(), done);
    },
    final(done) {
      conn.closeWrite().then(() => done(), done);
    },
    destroy(error, done) {
      closeQuietly(conn);
      done(error);
    },
  });
}

/** Waits one turn of the event loop, in which Node's streams process new data. */
function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
