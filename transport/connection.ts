/** Parts that all connections share: iteration, and the errors of their promises. */
import { type Address, type Connection, ConnectionError } from "./types.ts";

/** Yields the messages of a connection until it ends. */
export async function* messagesOf(
  connection: Pick<Connection, "receive">,
): AsyncGenerator<Uint8Array> {
  for (;;) {
    const message = await connection.receive();
    if (message === null) return;
    yield message;
  }
}

/**
 * Returns the error of calls that were pending when the connection was closed with a
 * reason.
 */
export function closedFor(remote: Address, reason: Error): ConnectionError {
  return new ConnectionError(
    `The connection to "${remote}" was closed: ${reason.message}`,
    { cause: reason },
  );
}

/** Returns the error for a message that exceeds the limit of the connection. */
export function tooLongToSend(
  remote: Address,
  size: number,
  limit: number,
): RangeError {
  return new RangeError(
    `Cannot send ${size} bytes to "${remote}": a message has at most ${limit}`,
  );
}

/**
 * Returns the error that breaks a connection when the incoming message exceeds the limit.
 */
export function tooLongToReceive(
  remote: Address,
  size: number,
  limit: number,
): ConnectionError {
  const message =
    `Cannot receive ${size} bytes from "${remote}": a message has at most ${limit}`;
  return new ConnectionError(message, { cause: new RangeError(message) });
}

/** Returns the error for a `receive` while another one is pending. */
export function alreadyReceiving(remote: Address): TypeError {
  return new TypeError(
    `Cannot receive from "${remote}": another receive is pending`,
  );
}

/** Returns the error of `send` after this end has closed without a reason. */
export function closedToSend(remote: Address): ConnectionError {
  return new ConnectionError(
    `Cannot send to "${remote}": the connection is closed`,
  );
}

/** Returns the error for a connection whose queue cannot be flushed in time on closing. */
export function closedLate(remote: Address): ConnectionError {
  return new ConnectionError(
    `Cannot close the connection to "${remote}" cleanly: the other end does not read what is queued`,
  );
}
