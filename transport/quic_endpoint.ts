import { Backlog } from "./backlog.ts";
import { type Encryption, ownCertificate } from "./encryption.ts";
import { isIp } from "./hosts.ts";
import { PendingHandshakes } from "./pending_handshakes.ts";
import { handled } from "./promise.ts";
import { QuicSession } from "./quic_session.ts";
import type { QuicStream } from "./quic_stream.ts";
import { addressOf } from "./sockets.ts";
import { frame, type FrameLimits } from "./framing.ts";
import {
  type Address,
  type Connection,
  ConnectionError,
  type Listener,
} from "./types.ts";

/** URL scheme of QUIC addresses. */
export const SCHEME = "quic";
/** Time for the handshake of a session and its first stream, in ms. */
const OPENING_TIMEOUT = 5_000;
/**
 * Maximum number of sessions in that phase: QUIC needs a few seconds to close an
 * abandoned one.
 */
const MAX_PENDING = 64;
/** Maximum number of connections per listener that are opening or wait to be accepted. */
const BACKLOG = 128;

/** Options that a {@linkcode QuicEndpoint} gets from its transport. */
export interface QuicEndpointContext {
  readonly encryption: Encryption;
  /** Timeouts and limits of accepted sessions. */
  readonly session: Deno.QuicTransportOptions;
  readonly limits: FrameLimits;
  /** The endpoints of the transport. Each removes itself when it closes. */
  readonly ports: Map<Address, QuicEndpoint>;
}

/** Close code for abandoned sessions; it gives no reason. */
const GIVEN_UP: Deno.QuicCloseInfo = { closeCode: 1, reason: "" };

/** An accepted session that is in its handshake or has no stream yet. */
class PendingSession {
  /** Rejects if the session is abandoned. */
  readonly givenUp: Promise<never>;
  /** `true` until the first stream opens. */
  isSilent = true;
  readonly #conn: Deno.QuicConn;
  readonly #backlog: Backlog;
  readonly #all: PendingHandshakes<PendingSession>;
  readonly #timer: ReturnType<typeof setTimeout>;
  readonly #reject: (reason: unknown) => void;

  constructor(
    conn: Deno.QuicConn,
    backlog: Backlog,
    all: PendingHandshakes<PendingSession>,
  ) {
    const { promise, reject } = Promise.withResolvers<never>();
    this.givenUp = handled(promise);
    this.#reject = reject;
    this.#conn = conn;
    this.#backlog = backlog;
    this.#all = all;
    this.#timer = setTimeout(() => this.giveUp(), OPENING_TIMEOUT);
    all.add(this, performance.now());
  }

  /**
   * Handles a new stream. Returns true if it is the first one, which uses the session's
   * place in the backlog.
   */
  spoke(): boolean {
    this.isSilent = false;
    return this.#leave();
  }

  /** Handles the end of the session. */
  left(): void {
    if (this.#leave()) this.#backlog.release();
  }

  /** Closes the session and frees its place at once. */
  giveUp(): void {
    this.left();
    this.#conn.close(GIVEN_UP);
    this.#reject(new Error("it opened no stream in time"));
  }

  #leave(): boolean {
    clearTimeout(this.#timer);
    return this.#all.delete(this);
  }
}

/** Certificate and key of a listener. */
type ServerCertificate = ReturnType<typeof ownCertificate>;

/**
 * A UDP port that listens and dials. After its listener has closed, it stays open while
 * sessions use it, since closing the endpoint would close them. Meanwhile it refuses new
 * connections, and the transport can listen on it again. (If the QUIC listener were
 * stopped instead, clients would get no answer, and a pending `incoming()` would never
 * settle.)
 */
export class QuicEndpoint {
  readonly #endpoint: Deno.QuicEndpoint;
  readonly #context: QuicEndpointContext;
  #backlog: Backlog | undefined;
  #certificate: ServerCertificate | undefined;
  /** Listener of the runtime that uses that certificate. */
  #listener: Deno.QuicListener | undefined;
  #changes: Disposable | undefined;
  readonly #pending = new PendingHandshakes<PendingSession>(
    MAX_PENDING,
    (pending) => pending.giveUp(),
  );
  /** Number of sessions that are open or opening. */
  #users = 0;
  #closed = false;

  /**
   * @throws {Error} If the port is in use or not permitted.
   */
  constructor(hostname: string, port: number, context: QuicEndpointContext) {
    this.#endpoint = new Deno.QuicEndpoint({ hostname, port });
    this.#context = context;
  }

  get number(): number {
    return this.#endpoint.addr.port;
  }

  /** Returns true if this endpoint can dial the host. */
  reaches(hostname: string): boolean {
    return reaches(this.#endpoint.addr.hostname, hostname, Deno.build.os);
  }

  /** Dials a session from this endpoint. */
  async use(
    dial: (endpoint: Deno.QuicEndpoint) => Promise<QuicSession>,
  ): Promise<QuicSession> {
    this.#users++;
    try {
      const session = await dial(this.#endpoint);
      session.closed.then(() => this.#leave());
      return session;
    } catch (error) {
      this.#leave();
      throw error;
    }
  }

  /**
   * @throws {ConnectionError} If the endpoint has a listener already.
   */
  async listen(address: Address): Promise<Listener> {
    if (this.#backlog !== undefined) {
      throw new ConnectionError(
        `Cannot listen on "${address}": the address is in use`,
      );
    }
    // Reserved before the first `await`, so that no other caller starts to listen
    // meanwhile.
    const backlog = new Backlog(BACKLOG);
    this.#backlog = backlog;
    const { encryption } = this.#context;
    try {
      const certificates = await encryption.certificates();
      this.#listenWith(ownCertificate(certificates, address));
    } catch (error) {
      await this.unlisten();
      throw error;
    }
    this.#changes = encryption.onChange(() => this.#changeCertificate(address));
    return new QuicListener(address, this, backlog);
  }

  /** Refuses new connections from now on. Closes the endpoint once nobody uses it. */
  async unlisten(): Promise<void> {
    const untaken = this.#backlog?.close() ?? [];
    this.#backlog = undefined;
    this.#changes?.[Symbol.dispose]();
    const reason = new Error("Nobody listens");
    await Promise.all(untaken.map((connection) => connection.close(reason)));
    this.#closeUnlessUsed();
  }

  /** Loads the current certificate. Never rejects. */
  async #changeCertificate(address: Address): Promise<void> {
    try {
      const certificates = await this.#context.encryption.certificates();
      if (this.#backlog !== undefined) {
        this.#listenWith(ownCertificate(certificates, address));
      }
    } catch {
      // Keep the previous certificate. The code that changed it reports the error.
    }
  }

  /** Starts a listener with this certificate, which replaces the previous one. */
  #listenWith({ cert, key }: ServerCertificate): void {
    if (this.#certificate?.cert === cert && this.#certificate.key === key) {
      return;
    }
    const { encryption, session } = this.#context;
    const listener = this.#endpoint.listen({
      ...session,
      cert,
      key,
      alpnProtocols: [encryption.alpn],
    });
    this.#certificate = { cert, key };
    this.#listener = listener;
    this.#accept(listener);
  }

  /**
   * Accepts sessions. Never rejects. A replaced listener accepts one more, because its
   * pending call cannot be cancelled.
   */
  async #accept(listener: Deno.QuicListener): Promise<void> {
    while (listener === this.#listener) {
      let incoming: Deno.QuicIncoming;
      try {
        // Unlike `accept()`, this does not reject when the handshake of one client fails.
        incoming = await listener.incoming();
      } catch {
        return;
      }
      // Reading a property of `incoming` would consume it.
      this.#admit(incoming, listener === this.#listener);
    }
  }

  #admit(incoming: Deno.QuicIncoming, isCurrent: boolean): void {
    const backlog = this.#backlog;
    if (backlog === undefined) return drop(incoming, "refuse");
    if (!this.#hasRoom(backlog)) {
      // A real client repeats its first packet after a second. Nothing is sent back,
      // since the source address may be spoofed.
      return drop(incoming, this.#pending.size > 0 ? "ignore" : "refuse");
    }
    this.#users++;
    this.#serve(incoming, backlog, isCurrent).then(() => this.#leave());
  }

  /** Reserves a place. If all are taken, the oldest pending session makes room. */
  #hasRoom(backlog: Backlog): boolean {
    if (!this.#pending.isFull && backlog.reserve()) return true;
    return this.#pending.closeOldest(performance.now()) && backlog.reserve();
  }

  /** Accepts a session. If that fails, frees its place and returns `null`. */
  async #open(
    incoming: Deno.QuicIncoming,
    backlog: Backlog,
    isCurrent: boolean,
  ): Promise<Deno.QuicConn | null> {
    const { encryption, session } = this.#context;
    try {
      // With options, a session that came to a replaced listener would get that
      // listener's certificate.
      if (!isCurrent) return await incoming.accept();
      // Without waiting for the handshake, so that the session can be closed if it
      // stalls.
      return incoming.accept({
        ...session,
        alpnProtocols: [encryption.alpn],
        zeroRtt: true,
      });
    } catch (error) {
      encryption.refused(error);
      backlog.release();
      return null;
    }
  }

  /** Serves a session until it has ended. Never rejects. */
  async #serve(
    incoming: Deno.QuicIncoming,
    backlog: Backlog,
    isCurrent: boolean,
  ): Promise<void> {
    const conn = await this.#open(incoming, backlog, isCurrent);
    if (conn === null) return;
    const session = new QuicSession(conn);
    const pending = new PendingSession(conn, backlog, this.#pending);
    try {
      // If the handshake fails, this resolves too, and there are no streams.
      await Promise.race([conn.handshake, pending.givenUp]);
      for await (const opened of conn.incomingBidirectionalStreams) {
        // The first stream uses the place that was reserved for the session.
        const place = pending.spoke() ? backlog : this.#reserve();
        if (place === undefined) giveUp(opened);
        else this.#take(session.adopt(opened), conn, place);
      }
    } catch (error) {
      // An idle timeout counts as a normal end.
      if (pending.isSilent) this.#context.encryption.refused(error);
    }
    pending.left();
    await session.closed;
  }

  #reserve(): Backlog | undefined {
    return this.#backlog?.reserve() ? this.#backlog : undefined;
  }

  #take(stream: QuicStream, conn: Deno.QuicConn, place: Backlog): void {
    const remote = addressOf(conn.remoteAddr, SCHEME);
    const connection = connectionOf(stream, remote, this.#context.limits);
    if (!place.fill(connection)) connection.close(new Error("Nobody listens"));
  }

  #leave(): void {
    this.#users--;
    this.#closeUnlessUsed();
  }

  #closeUnlessUsed(): void {
    if (this.#backlog !== undefined || this.#users > 0 || this.#closed) return;
    this.#closed = true;
    const { ports } = this.#context;
    for (const [address, port] of ports) {
      if (port === this) ports.delete(address);
    }
    this.#endpoint.close();
  }
}

class QuicListener implements Listener {
  readonly address: Address;
  readonly #endpoint: QuicEndpoint;
  readonly #backlog: Backlog;
  #closed: Promise<void> | undefined;

  constructor(address: Address, port: QuicEndpoint, backlog: Backlog) {
    this.address = address;
    this.#endpoint = port;
    this.#backlog = backlog;
  }

  close(): Promise<void> {
    this.#closed ??= this.#endpoint.unlisten();
    return this.#closed;
  }

  [Symbol.asyncIterator](): AsyncIterator<Connection> {
    return this.#backlog[Symbol.asyncIterator]();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Returns the connection that a stream carries. */
export function connectionOf(
  stream: QuicStream,
  remote: Address,
  limits: FrameLimits,
): Connection {
  return frame(stream, { ...limits, remote, carrier: SCHEME, goodbye: true });
}

/**
 * Returns true if a socket that is bound to an IP address can dial a host. A name may
 * have addresses of both families, so it needs a dual-stack socket. A socket bound to
 * `::` is dual-stack, except on Windows.
 */
export function reaches(from: string, hostname: string, os: string): boolean {
  if (from === "::" && os !== "windows") return true;
  if (!isIp(hostname)) return false;
  if (hostname.includes(":") !== from.includes(":")) return false;
  return from === "0.0.0.0" || from === "::" ||
    isLoopback(from) === isLoopback(hostname);
}

/** Returns the IP address to bind a socket to that only has to dial this host. */
export function anyAddressFor(hostname: string): "::" | "0.0.0.0" {
  return /^[\d.]+$/.test(hostname) ? "0.0.0.0" : "::";
}

function isLoopback(hostname: string): boolean {
  return hostname === "::1" || hostname.startsWith("127.");
}

function drop(incoming: Deno.QuicIncoming, how: "refuse" | "ignore"): void {
  try {
    incoming[how]();
  } catch {
    // Already closed.
  }
}

function giveUp({ readable, writable }: Deno.QuicBidirectionalStream): void {
  readable.cancel().catch(() => {});
  writable.abort().catch(() => {});
}
