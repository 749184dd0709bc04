/** Wraps transports and connections, with some methods replaced: the basis of plugins. */
import { messagesOf } from "./connection.ts";
import {
  type Credentials,
  isSecurable,
  type SecurableTransport,
} from "./credentials.ts";
import {
  type Address,
  type Connection,
  ConnectionError,
  type ConnectOptions,
  type Framing,
  type HostAddress,
  type IncomingMessage,
  type InPlaceConnection,
  type Listener,
  type ListeningNode,
  type ProgressConnection,
  type Transport,
} from "./types.ts";

/** End of a connection: the node that dialled, or the one that accepted. */
export type ConnectionRole = "dialer" | "acceptor";

/**
 * Methods that {@linkcode wrapConnection} replaces. The wrapped connection remains an
 * {@linkcode InPlaceConnection} only if `sendFrame` is replaced together with `send`, and
 * `borrow` together with `receive`.
 */
export type ConnectionOverrides = Partial<
  Pick<InPlaceConnection, "send" | "receive" | "close" | "sendFrame" | "borrow">
>;

/** Parts that {@linkcode wrapTransport} replaces or wraps. */
export interface TransportOverrides {
  /** Schemes that replaced `connect` and `listen` methods handle. */
  readonly schemes?: readonly string[];
  /** Replaces the transport's `connect`, which it can call itself. */
  readonly connect?: Transport["connect"];
  /** Replaces the transport's `listen`, which it can call itself. */
  readonly listen?: Transport["listen"];
  /**
   * Wraps each connection, dialled or accepted, as soon as it is open. An exception
   * refuses the connection: it is closed, `connect` rejects with a `ConnectionError` that
   * has the exception as its cause, and a listener continues with the next one.
   */
  readonly connection?: (
    connection: Connection,
    role: ConnectionRole,
  ) => Connection;
}

/**
 * Wraps a connection, with some methods replaced. Iterating uses the replaced `receive`,
 * and disposing uses the replaced `close`.
 *
 * @example Counting sent bytes
 * ```ts
 * import { type Connection, wrapConnection } from "@devts/transport";
 *
 * function counted(connection: Connection, count: (bytes: number) => void): Connection {
 *   return wrapConnection(connection, {
 *     send(message) {
 *       count(message.length);
 *       return connection.send(message);
 *     },
 *   });
 * }
 * ```
 *
 * @param connection The connection to wrap.
 * @param overrides The replaced methods.
 */
export function wrapConnection(
  connection: Connection,
  overrides: ConnectionOverrides,
): Connection {
  return isInPlace(connection) && staysInPlace(overrides)
    ? new WrappedInPlaceConnection(connection, overrides)
    : new WrappedConnection(connection, overrides);
}

/**
 * Wraps a transport, with some methods replaced. Plugins are made with it.
 *
 * @example Dialling only local addresses
 * ```ts
 * import { type Transport, wrapTransport } from "@devts/transport";
 *
 * function onlyLocal(transport: Transport): Transport {
 *   return wrapTransport(transport, {
 *     connect(address, options) {
 *       if (address.startsWith("tcp://127.0.0.1:")) {
 *         return transport.connect(address, options);
 *       }
 *       return Promise.reject(new TypeError(`Cannot connect to "${address}": it is not local`));
 *     },
 *   });
 * }
 * ```
 *
 * The result can be secured if the transport can, unless `connect` or `listen` is
 * replaced: those methods would still call the unsecured transport. In that case, secure
 * the transport first and then wrap it.
 *
 * @param transport The transport to wrap.
 * @param overrides The replaced methods, and the wrapper of its connections.
 */
export function wrapTransport(
  transport: Transport,
  overrides: TransportOverrides,
): Transport {
  const replaced = overrides.connect ?? overrides.listen;
  return isSecurable(transport) && replaced === undefined
    ? new SecurableWrappedTransport(transport, overrides)
    : new WrappedTransport(transport, overrides);
}

class WrappedConnection implements Connection, ProgressConnection {
  readonly #connection: Connection & Partial<ProgressConnection>;
  readonly send: Connection["send"];
  readonly receive: Connection["receive"];
  readonly close: Connection["close"];

  constructor(connection: Connection, overrides: ConnectionOverrides) {
    this.#connection = connection;
    this.send = overrides.send ?? ((message) => connection.send(message));
    this.receive = overrides.receive ??
      ((options) => connection.receive(options));
    this.close = overrides.close ?? ((reason) => connection.close(reason));
  }

  get remote(): Address {
    return this.#connection.remote;
  }

  get arriving(): IncomingMessage | null {
    return this.#connection.arriving ?? null;
  }

  get local(): Address | undefined {
    return this.#connection.local;
  }

  get carrier(): string | undefined {
    return this.#connection.carrier;
  }

  [Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    return messagesOf(this);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

class WrappedInPlaceConnection extends WrappedConnection
  implements InPlaceConnection {
  readonly framing: Framing;
  readonly sendFrame: InPlaceConnection["sendFrame"];
  readonly borrow: InPlaceConnection["borrow"];
  readonly keep: InPlaceConnection["keep"];

  constructor(connection: InPlaceConnection, overrides: ConnectionOverrides) {
    super(connection, overrides);
    this.framing = connection.framing;
    this.sendFrame = overrides.sendFrame ??
      ((frame, done) => connection.sendFrame(frame, done));
    this.borrow = overrides.borrow ?? ((options) => connection.borrow(options));
    this.keep = () => connection.keep();
  }
}

/** Returns true if no replaced method can be bypassed by its in-place counterpart. */
function staysInPlace(overrides: ConnectionOverrides): boolean {
  return (overrides.send === undefined || overrides.sendFrame !== undefined) &&
    (overrides.receive === undefined || overrides.borrow !== undefined);
}

/**
 * Returns true if a connection sends frames without copying, and lends received messages.
 */
export function isInPlace(
  connection: Connection,
): connection is InPlaceConnection {
  return "framing" in connection && "sendFrame" in connection &&
    "borrow" in connection && "keep" in connection;
}

type Wrap = NonNullable<TransportOverrides["connection"]>;

class WrappedTransport implements Transport {
  readonly schemes: readonly string[];
  readonly #transport: Transport;
  readonly maxMessage: number | undefined;
  readonly #connect: Transport["connect"];
  readonly #listen: Transport["listen"];
  readonly #wrap: Wrap | undefined;

  constructor(transport: Transport, overrides: TransportOverrides) {
    this.schemes = overrides.schemes ?? transport.schemes;
    this.#transport = transport;
    this.maxMessage = transport.maxMessage;
    this.#connect = overrides.connect ??
      ((address, options) => transport.connect(address, options));
    this.#listen = overrides.listen ?? ((address) => transport.listen(address));
    this.#wrap = overrides.connection;
  }

  async connect(
    address: Address,
    options?: ConnectOptions,
  ): Promise<Connection> {
    const connection = await this.#connect(address, options);
    if (this.#wrap === undefined) return connection;
    try {
      return this.#wrap(connection, "dialer");
    } catch (cause) {
      await connection.close(asError(cause));
      throw new ConnectionError(
        `Cannot connect to "${address}": ${asError(cause).message}`,
        { cause },
      );
    }
  }

  async listen(address: Address): Promise<Listener> {
    const listener = await this.#listen(address);
    return this.#wrap === undefined
      ? listener
      : new WrappedListener(listener, this.#wrap);
  }

  async resolve(address: Address): Promise<readonly HostAddress[]> {
    if (!this.#knows(address)) return [];
    return await this.#transport.resolve?.(address) ?? [];
  }

  check(address: Address): void {
    // The transport underneath cannot check schemes that `overrides` adds.
    if (this.#knows(address)) this.#transport.check?.(address);
  }

  #knows(address: Address): boolean {
    const scheme = address.trim().split(":", 1)[0]?.toLowerCase() ?? "";
    return this.#transport.schemes.includes(scheme);
  }
}

class SecurableWrappedTransport extends WrappedTransport
  implements SecurableTransport {
  readonly securable: readonly string[];
  readonly #transport: SecurableTransport;
  readonly #overrides: TransportOverrides;

  constructor(transport: SecurableTransport, overrides: TransportOverrides) {
    super(transport, overrides);
    this.securable = transport.securable;
    this.#transport = transport;
    this.#overrides = overrides;
  }

  secure(credentials: Credentials): Transport {
    return wrapTransport(this.#transport.secure(credentials), this.#overrides);
  }
}

class WrappedListener implements Listener {
  readonly #listener: Listener;
  readonly #wrap: Wrap;

  constructor(listener: Listener, wrap: Wrap) {
    this.#listener = listener;
    this.#wrap = wrap;
  }

  get address(): Address {
    return this.#listener.address;
  }

  close(): Promise<void> {
    return this.#listener.close();
  }

  attach(node: ListeningNode): void {
    this.#listener.attach?.(node);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Connection> {
    for await (const connection of this.#listener) {
      const wrapped = this.#tryWrap(connection);
      if (wrapped !== undefined) yield wrapped;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #tryWrap(connection: Connection): Connection | undefined {
    try {
      return this.#wrap(connection, "acceptor");
    } catch (error) {
      // Not awaited, so that a slow close does not delay the next connection.
      connection.close(asError(error));
      return undefined;
    }
  }
}

function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}
