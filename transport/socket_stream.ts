import { fairSockets } from "./fair_sockets.ts";
import type { SocketConn } from "./socket_types.ts";
import type { ByteStream } from "./framing.ts";

/** Time without data after which `close` no longer waits for the other end, in ms. */
const QUIET = 100;

/**
 * Wraps a connection of the runtime in a stream whose `close` still delivers queued data.
 *
 * @param ended Called once the connection is closed.
 */
export function byteStream(
  conn: SocketConn,
  ended: () => void = () => {},
): ByteStream {
  const closed = fairSockets?.open();
  return {
    read: (buffer) => {
      const turn = fairSockets?.turnToRead() ?? null;
      return turn === null
        ? conn.read(buffer)
        : turn.then(() => conn.read(buffer));
    },
    write: (bytes) => {
      const turn = fairSockets?.turnToWrite() ?? null;
      return turn === null
        ? conn.write(bytes)
        : turn.then(() => conn.write(bytes));
    },
    close: (reason) => {
      closed?.();
      if (reason === undefined) return linger(conn).then(ended);
      ended();
      conn.close();
    },
  };
}

/**
 * Ends the sending side, then reads and discards until the other end has closed or sends
 * nothing for a while. Closing with unread bytes would reset the connection and lose data
 * on its way to the other end (RFC 1122, 4.2.2.13).
 */
async function linger(conn: SocketConn): Promise<void> {
  try {
    await conn.closeWrite();
    const ignored = new Uint8Array(16 * 1024);
    while (await readUnlessQuiet(conn, ignored) !== null);
  } catch {
    // The connection broke, or the timer closed it: nothing more can be delivered.
  }
  closeQuietly(conn);
}

async function readUnlessQuiet(
  conn: SocketConn,
  buffer: Uint8Array,
): Promise<number | null> {
  // Closing makes the pending read reject.
  const timer = setTimeout(() => closeQuietly(conn), QUIET);
  try {
    return await conn.read(buffer);
  } finally {
    clearTimeout(timer);
  }
}

/** Writes all bytes: one `write` of the runtime may write only some. */
export async function writeAll(
  conn: Pick<SocketConn, "write">,
  bytes: Uint8Array,
): Promise<void> {
  for (let at = 0; at < bytes.length;) {
    at += await conn.write(bytes.subarray(at));
  }
}

/** Closes a connection, even if it is closed already. */
export function closeQuietly(conn: Pick<SocketConn, "close">): void {
  try {
    conn.close();
  } catch {
    // Already closed.
  }
}
