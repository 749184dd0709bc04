/** TCP sockets: dialling, options, addresses and errors. */
import { parseHostPort } from "./address.ts";
import { hostToDial } from "./hosts.ts";
import { sockets } from "./runtime_sockets.ts";
import type { SocketAddress, TcpConn } from "./socket_types.ts";
import { type Address, ConnectionError, type ConnectOptions } from "./types.ts";

/**
 * Dials a TCP socket and disables Nagle's algorithm, since messages are batched already.
 *
 * @param isPlain `true` if the connection will not be encrypted.
 * @throws {TypeError} If the address is malformed or its port is 0.
 * @throws {ConnectionError} If the address cannot be reached.
 */
export async function dialTcp(
  address: Address,
  scheme: string,
  { signal, at }: ConnectOptions = {},
  isPlain = false,
): Promise<TcpConn> {
  const { port, ...target } = toDial(address, scheme);
  const hostname = hostToDial(target.hostname, at);
  signal?.throwIfAborted();
  let conn: TcpConn;
  try {
    const { connect } = await sockets();
    conn = await connect({
      hostname,
      port,
      isPlain,
      ...(signal && canceller(signal)),
    });
  } catch (cause) {
    signal?.throwIfAborted();
    throw connectionError("connect to", address, cause);
  }
  if (signal?.aborted) {
    conn.close();
    throw signal.reason;
  }
  disableNagle(conn);
  return conn;
}

/**
 * Returns a signal that cancels a dial when another one aborts. If a signal
 * aborts just after the socket has connected, the runtime calls its `throwIfAborted` and
 * loses the open socket. This signal does not throw: `connect` returns the
 * connection, and the caller closes it.
 */
function canceller(signal: AbortSignal): { readonly signal: AbortSignal } {
  const cancelled = AbortSignal.any([signal]);
  Object.defineProperty(cancelled, "throwIfAborted", { value: () => {} });
  return { signal: cancelled };
}

/**
 * Parses an address to dial.
 *
 * @throws {TypeError} If it is malformed or its port is 0.
 */
export function toDial(
  address: Address,
  scheme: string,
): { readonly hostname: string; readonly port: number } {
  const target = parseHostPort(address, scheme);
  if (target.port !== 0) return target;
  throw new TypeError(
    `Cannot connect to "${address}": port 0 is only for listening`,
  );
}

/** Disables Nagle's algorithm. */
export function disableNagle(conn: TcpConn): void {
  try {
    conn.setNoDelay(true);
  } catch {
    // The other end has closed already, which the next read will report.
  }
}

/** Returns the addresses of both ends of an accepted connection. */
export function endsOf(
  conn: Pick<TcpConn, "remoteAddr" | "localAddr">,
  scheme: string,
): { readonly remote: Address; readonly local: Address } {
  return {
    remote: addressOf(conn.remoteAddr, scheme),
    local: addressOf(conn.localAddr, scheme),
  };
}

/** Returns the address of one end of a connection. */
export function addressOf(
  { hostname, port }: SocketAddress,
  scheme: string,
): Address {
  const host = hostname.includes(":") ? `[${hostname}]` : hostname;
  return `${scheme}://${host}:${port}`;
}

/** Returns the error of a failed attempt to connect or to listen. */
export function connectionError(
  what: "connect to" | "listen on",
  address: Address,
  cause: unknown,
): ConnectionError {
  const detail = cause instanceof Error ? cause.message : String(cause);
  // Windows words it differently, and the errors of QUIC have no code.
  const isInUse =
    cause instanceof Error && "code" in cause && cause.code === "EADDRINUSE" ||
    /address already in use/i.test(detail);
  const advice = isInUse
    ? "; another program listens there, perhaps an earlier start of this one: end it, or choose another port"
    : "";
  return new ConnectionError(
    `Cannot ${what} "${address}": ${detail}${advice}`,
    { cause },
  );
}
