/** TLS handshakes with a timeout, on both ends of a connection. */
import type { TlsAccepted, TlsConn } from "./socket_types.ts";
import { byteStream, closeQuietly } from "./socket_stream.ts";
import { handled } from "./promise.ts";
import type { ByteStream } from "./framing.ts";

/** Time for a TLS handshake in ms. The runtime has no limit of its own. */
const HANDSHAKE_TIMEOUT = 5_000;

/**
 * Wraps an accepted connection before its handshake. Reads and writes wait for the
 * handshake, so that a client that stalls blocks only its own connection.
 *
 * @param on Reports the end of the handshake, with `true` if it was abandoned, and the
 * end of the connection.
 */
export function acceptedStream(
  conn: TlsAccepted,
  alpn: string,
  on: { handshakeEnded(isAbandoned: boolean): void; ended(): void },
): ByteStream {
  const stream = byteStream(conn, on.ended);
  let open = false;
  let over = false;
  const end = (isAbandoned: boolean): void => {
    if (!over) on.handshakeEnded(isAbandoned);
    over = true;
  };
  let opening: Promise<void> | null = null;
  const opened = () =>
    opening ??= handled(
      handshake(conn, alpn, undefined).then(() => {
        open = true;
        end(false);
      }, (error) => {
        end(error instanceof LateError);
        on.ended();
        closeQuietly(conn);
        throw error;
      }),
    );
  // A connection that is closed immediately, because there are too many, needs no
  // handshake.
  const timer = setTimeout(opened, 0);
  return {
    read: (buffer) =>
      open ? stream.read(buffer) : opened().then(() => stream.read(buffer)),
    write: (bytes) =>
      open ? stream.write(bytes) : opened().then(() => stream.write(bytes)),
    // Before the end of the handshake nothing was sent, so nothing can be lost.
    close: (reason) => {
      clearTimeout(timer);
      end(true);
      return stream.close(open ? reason : reason ?? new Error("No handshake"));
    },
  };
}

/** Completes a handshake, or rejects after a timeout. */
export async function handshake(
  conn: Pick<TlsConn, "handshake" | "close">,
  alpn: string,
  signal: AbortSignal | undefined,
): Promise<void> {
  let late = false;
  // Closing makes a pending handshake reject.
  const timer = setTimeout(() => {
    late = true;
    closeQuietly(conn);
  }, HANDSHAKE_TIMEOUT);
  const abort = () => closeQuietly(conn);
  signal?.addEventListener("abort", abort, { once: true });
  try {
    signal?.throwIfAborted();
    const { alpnProtocol } = await conn.handshake();
    signal?.throwIfAborted();
    if (alpnProtocol === alpn) return;
    throw new Error(`the other end does not support "${alpn}"`);
  } catch (error) {
    if (!late) throw withHint(error);
    throw new LateError(
      `the TLS handshake took longer than ${HANDSHAKE_TIMEOUT / 1000} s`,
    );
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
  }
}

/** The other end did not continue the handshake in time. */
class LateError extends Error {
  override readonly name = "LateError";
}

/** Adds the likely cause to an error of a TLS handshake. */
function withHint(error: unknown): unknown {
  if (!(error instanceof Error)) return error;
  const { message } = error;
  if (/InvalidContentType|corrupt message/.test(message)) {
    const text = `it does not encrypt (${message})`;
    // The same name in all runtimes, by which a listener recognizes malformed data.
    return typeof Deno === "undefined"
      ? Object.assign(new Error(text), { name: "InvalidData" })
      : new Deno.errors.InvalidData(text);
  }
  return /end of file|UnexpectedEof/.test(message)
    ? new Error(
      `it closed in the TLS handshake: it may have another secret, or none (${message})`,
    )
    : error;
}
