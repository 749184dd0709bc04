/**
 * Messages over QUIC, which encrypts and connects quickly. It needs an unstable API of
 * Deno: enable it with `deno run --unstable-net`, or with `"unstable": ["net"]` in
 * `deno.json`.
 *
 * ```ts
 * import { quic } from "@devts/transport/quic";
 * import { assertEquals } from "@std/assert";
 *
 * async function echo(cert: string, key: string): Promise<void> {
 *   const transport = quic({ cert, key });
 *   await using listener = await transport.listen("quic://127.0.0.1:0");
 *   for await (const connection of listener) {
 *     const message = await connection.receive();
 *     if (message !== null) await connection.send(message);
 *     await connection.close();
 *   }
 * }
 *
 * assertEquals(quic().schemes, ["quic"]);
 * assertEquals(typeof echo, "function");
 * ```
 *
 * @module
 */

import { type HostPort, parseHostPort, withPort } from "./address.ts";
import { DEFAULT_MAX_MESSAGE } from "./frame_header.ts";
import {
  byCertificates,
  byCredentials,
  type Encryption,
} from "./encryption.ts";
import { hostToDial, resolveHost } from "./hosts.ts";
import {
  anyAddressFor,
  connectionOf,
  QuicEndpoint,
  type QuicEndpointContext,
  SCHEME,
} from "./quic_endpoint.ts";
import { QuicSession } from "./quic_session.ts";
import type { QuicStream } from "./quic_stream.ts";
import { connectionError, toDial } from "./sockets.ts";
import type {
  CertificateOptions,
  Credentials,
  SecurableTransport,
} from "./credentials.ts";
import type { FrameLimits } from "./framing.ts";
import {
  type Address,
  type Connection,
  ConnectionError,
  type ConnectOptions,
  type HostAddress,
  type Listener,
  type Transport,
} from "./types.ts";

/** Options of {@linkcode quic}: certificates, and the limits of its connections. */
export interface QuicOptions extends FrameLimits, CertificateOptions {
  /**
   * Time without a packet after which the other end counts as dead, in ms; 1 or more. It
   * is detected after three quarters of that at the earliest. The lower value of both
   * ends applies. A quiet connection sends a packet each quarter of this time. An attempt
   * to connect takes at most 3 s less, within 1.5 s to 10 s, so that a node redials a
   * dead peer in vain before it declares it dead.
   *
   * @default {15 s}
   */
  readonly idleTimeout?: number;
}

const IDLE_TIMEOUT = 15_000;
/** Maximum time for an attempt to connect, in ms. The runtime accepts no signal. */
const DIAL_TIMEOUT = 10_000;
const SHORTEST_DIAL = 1_500;
/** Time by which an attempt to connect is shorter than the idle timeout, in ms. */
const SOONER = 3_000;
/**
 * Maximum number of connections in one session. After that, dialling opens another
 * session.
 */
const STREAMS = 8;

/**
 * Creates a QUIC transport, with addresses such as `"quic://127.0.0.1:7946"`.
 *
 * - A connection is a stream that the dialer opens. The other side sees it with its first
 *   message. Up to 8 connections to one address share a QUIC session, without blocking
 *   each other.
 * - The certificate of the accepting end must have the name `serverName`, or else the
 *   host of the address. The dialer is not authenticated here, but by the handshake of
 *   the nodes. A secured transport uses its credentials instead of `cert`, `key` and
 *   `caCerts`.
 * - If a process ends without closing its connections, peers notice it only after
 *   `idleTimeout`. Close them when the process is asked to end.
 * - The transport dials from a port on which it listens, if that can reach the address.
 *   Otherwise it uses one more socket, which it keeps.
 * - A closed listener refuses new connections. Its port becomes free after its accepted
 *   connections have ended and the runtime has garbage-collected the endpoint. Until
 *   then, the same transport can listen on it again.
 *
 * @example A node with a secret, which creates the certificates
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { createSecret } from "@devts/devts/protocol/secret";
 * import { quic } from "@devts/devts/transport/quic";
 *
 * async function start(): Promise<void> {
 *   const secret = createSecret(); // the same for all nodes
 *   const node = createNode({ cluster: "demo", secret, transport: quic() });
 *   await node.start({ listen: "quic://127.0.0.1:7946" });
 * }
 * console.log(typeof start); // needs --unstable-net
 * ```
 *
 * @param options Certificates and limits.
 * @throws {TypeError} If the runtime has no QUIC.
 * @throws {RangeError} If `idleTimeout` is out of range.
 */
export function quic(options: QuicOptions = {}): SecurableTransport {
  if (typeof Deno === "undefined") {
    throw new TypeError(
      "Cannot use QUIC: only Deno has it; use tcp(), which every runtime but browsers has",
    );
  }
  if (Deno.QuicEndpoint === undefined) {
    throw new TypeError(
      'Cannot use QUIC: the unstable API "net" of Deno is off; run with "--unstable-net", or add "unstable": ["net"] to deno.json',
    );
  }
  const { idleTimeout = IDLE_TIMEOUT } = options;
  if (!Number.isSafeInteger(idleTimeout) || idleTimeout < 1) {
    throw new RangeError(
      `Cannot use QUIC with idleTimeout ${idleTimeout}: it must be an integer of 1 or more ms`,
    );
  }
  return new SecurableQuicTransport(options, idleTimeout);
}

class QuicTransport implements Transport {
  readonly schemes: readonly string[] = [SCHEME];
  readonly maxMessage: number;
  readonly #encryption: Encryption;
  readonly #timing: Deno.QuicTransportOptions;
  readonly #dialTimeout: number;
  readonly #ports = new Map<Address, QuicEndpoint>();
  readonly #context: QuicEndpointContext;
  /** Sessions that can carry another connection, open or opening, by their target. */
  readonly #sessions = new Map<string, Promise<QuicSession>>();
  // These stay open after their last session, since the socket of a closed endpoint is
  // only released by the garbage collector, and the next dial would need another one.
  readonly #dialling = new Map<string, Deno.QuicEndpoint>();

  constructor(encryption: Encryption, limits: FrameLimits, idle: number) {
    this.#encryption = encryption;
    this.maxMessage = limits.maxMessage ?? DEFAULT_MAX_MESSAGE;
    this.#dialTimeout = Math.min(
      DIAL_TIMEOUT,
      Math.max(SHORTEST_DIAL, idle - SOONER),
    );
    // QUIC restarts its idle timer when this end sends its first packet after receiving
    // one (RFC 9000 §10.1). A ping follows within a quarter of the idle time, so the
    // timer is shorter by that.
    const keepAliveInterval = Math.ceil(idle / 4);
    this.#timing = {
      maxIdleTimeout: Math.max(1, idle - keepAliveInterval),
      keepAliveInterval,
      maxConcurrentUnidirectionalStreams: 0,
    };
    this.#context = {
      encryption,
      session: { ...this.#timing, maxConcurrentBidirectionalStreams: STREAMS },
      limits,
      ports: this.#ports,
    };
  }

  async connect(
    address: Address,
    options: ConnectOptions = {},
  ): Promise<Connection> {
    const target = toDial(address, SCHEME);
    const { signal } = options;
    const serverName = this.#encryption.serverName(target.hostname, options);
    signal?.throwIfAborted();
    const dialled = this.#openAt(target, serverName, options.at);
    try {
      const stream = await inTime(dialled, this.#dialTimeout, signal);
      return connectionOf(stream, address, this.#context.limits);
    } catch (error) {
      dialled.then((late) => late.close(new Error("Too late")), () => {});
      signal?.throwIfAborted();
      throw connectionError("connect to", address, error);
    }
  }

  resolve(address: Address): Promise<readonly HostAddress[]> {
    return resolveHost(parseHostPort(address, SCHEME));
  }

  check(address: Address): void {
    toDial(address, SCHEME);
  }

  async listen(address: Address): Promise<Listener> {
    const { hostname, port } = parseHostPort(address, SCHEME);
    try {
      const bound = this.#ports.get(address) ?? this.#bind(hostname, port);
      const chosen = withPort(address, bound.number);
      this.#ports.set(chosen, bound);
      return await bound.listen(chosen);
    } catch (error) {
      const known = error instanceof TypeError ||
        error instanceof ConnectionError;
      throw known ? error : connectionError("listen on", address, error);
    }
  }

  #bind(hostname: string, port: number): QuicEndpoint {
    return new QuicEndpoint(hostname, port, this.#context);
  }

  async #openAt(
    { hostname, port }: HostPort,
    serverName: string,
    at: HostAddress | undefined,
  ): Promise<QuicStream> {
    // The family of the IP address decides which socket to dial from.
    const [first = at] = at ? [] : await resolveHost({ hostname, port });
    const ip = hostToDial(hostname, first);
    return await this.#open({ hostname: ip, port, serverName });
  }

  /** Opens a stream in an existing session, or else in a new one. */
  async #open(target: Target): Promise<QuicStream> {
    const { caCerts = [] } = await this.#encryption.certificates();
    // The trusted certificates are part of the key: after they change, older sessions are
    // not reused.
    const { hostname, port, serverName } = target;
    const key = [hostname, port, serverName, ...caCerts].join("\n");
    for (;;) {
      const known = this.#sessions.get(key);
      if (known === undefined) {
        return await this.#openNew(key, this.#dial(target, [...caCerts]));
      }
      const stream = await share(known);
      if (stream !== undefined) return stream;
      if (this.#sessions.get(key) === known) this.#sessions.delete(key);
    }
  }

  async #openNew(
    key: string,
    dialled: Promise<QuicSession>,
  ): Promise<QuicStream> {
    this.#sessions.set(key, dialled);
    const forget = () => {
      if (this.#sessions.get(key) === dialled) this.#sessions.delete(key);
    };
    dialled.then(({ closed }) => closed.then(forget), forget);
    return await (await dialled).open();
  }

  async #dial(target: Target, caCerts: string[]): Promise<QuicSession> {
    const connect = async (endpoint: Deno.QuicEndpoint) =>
      new QuicSession(
        await Deno.connectQuic<false>({
          ...this.#timing,
          ...target,
          maxConcurrentBidirectionalStreams: 0,
          caCerts,
          alpnProtocols: [this.#encryption.alpn],
          endpoint,
        }),
      );
    const ports = [...this.#ports.values()].filter((port) =>
      port.reaches(target.hostname)
    );
    // With several ports, only the system knows which one has a route there.
    if (ports[0] !== undefined && ports.length === 1) {
      return await ports[0].use(connect);
    }
    const from = anyAddressFor(target.hostname);
    return await connect(
      this.#dialling.getOrInsertComputed(from, () => bindTo(from)),
    );
  }
}

class SecurableQuicTransport extends QuicTransport
  implements SecurableTransport {
  readonly securable: readonly string[] = [SCHEME];
  readonly #options: QuicOptions;
  readonly #idle: number;

  constructor(options: QuicOptions, idle: number) {
    super(byCertificates(options), options, idle);
    this.#options = options;
    this.#idle = idle;
  }

  secure(credentials: Credentials): Transport {
    return new QuicTransport(
      byCredentials(credentials),
      this.#options,
      this.#idle,
    );
  }
}

/** The address to dial, and the name that its certificate must have. */
interface Target {
  readonly hostname: string;
  readonly port: number;
  readonly serverName: string;
}

/**
 * Opens a stream in a session. Returns `undefined` if the session has ended, is about to
 * end, or accepts no more streams.
 */
async function share(
  dialled: Promise<QuicSession>,
): Promise<QuicStream | undefined> {
  try {
    const session = await dialled;
    return session.inUse ? await session.open() : undefined;
  } catch {
    return undefined;
  }
}

/** Binds a socket for dialling, with IPv4 if the system has no IPv6. */
function bindTo(hostname: "::" | "0.0.0.0"): Deno.QuicEndpoint {
  try {
    return new Deno.QuicEndpoint({ hostname });
  } catch (error) {
    if (hostname === "0.0.0.0") throw error;
    return new Deno.QuicEndpoint({ hostname: "0.0.0.0" });
  }
}

/** Waits for an attempt to connect, until a timeout or until the signal aborts. */
async function inTime<T>(
  attempt: Promise<T>,
  limit: number,
  signal: AbortSignal | undefined,
): Promise<T> {
  const { promise: given, reject: giveUp } = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => giveUp(new Error(`no answer in ${limit / 1000} s`)),
    limit,
  );
  const abort = () => giveUp(signal?.reason);
  signal?.addEventListener("abort", abort, { once: true });
  try {
    return await Promise.race([attempt, given]);
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
  }
}
