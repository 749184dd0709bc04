/** Helpers of the conformance tests for transports. */
import { assert, assertEquals, assertInstanceOf } from "@std/assert";
import {
  type Connection,
  ConnectionError,
  type Listener,
  type Transport,
} from "../types.ts";

/** Tests one requirement on a transport that can listen on this address. */
export type Check = (
  transport: Transport,
  address: string,
  t: Deno.TestContext,
) => Promise<void>;

/** Requirements by name, each with its test. */
export type Facts = Readonly<Record<string, Check>>;

export const KIB = 1024;
export const MIB = 1024 * KIB;
/** More bytes than any transport may buffer. */
export const ENDLESS = 64 * MIB;
/** Maximum number of bytes that a transport and the system may buffer together. */
export const HELD = 32 * MIB;
/** First message of a dialer. */
export const HELLO = Uint8Array.of(104, 105);

/** Both ends of a connection on which the dialer has sent its first message. */
export interface Pair extends AsyncDisposable {
  readonly listener: Listener;
  readonly dialled: Connection;
  readonly accepted: Connection;
}

/** Listens, connects, and sends the first message. */
export async function open(
  transport: Transport,
  address: string,
  signal?: AbortSignal,
): Promise<Pair> {
  const listener = await transport.listen(address);
  const accepting = listener[Symbol.asyncIterator]().next();
  const dialled = await transport.connect(
    listener.address,
    signal ? { signal } : {},
  );
  await dialled.send(HELLO);
  const { value } = await accepting;
  const accepted: Connection = value;
  assertEquals(await accepted.receive(), HELLO);
  return {
    listener,
    dialled,
    accepted,
    async [Symbol.asyncDispose](): Promise<void> {
      // Concurrently: a clean close may wait until the other end has closed too.
      await Promise.all([dialled.close(), accepted.close(), listener.close()]);
    },
  };
}

/** Returns a test that gets both ends of a connection. */
export function onPair(check: (pair: Pair) => Promise<void>): Check {
  return async (transport, address) => {
    await using pair = await open(transport, address);
    await check(pair);
  };
}

/** Sends messages of 1 MiB, one after the other. */
export class Flood {
  /** Number of bytes whose `send` has resolved. */
  sent = 0;
  /** Number of bytes to send. */
  total = ENDLESS;
  readonly #connection: Pick<Connection, "send">;

  constructor(connection: Pick<Connection, "send">) {
    this.#connection = connection;
  }

  /** Sends until the end, and returns `undefined`. If `send` rejects, returns the error. */
  async run(): Promise<unknown> {
    const message = pattern(MIB);
    try {
      while (this.sent < this.total) {
        await this.#connection.send(message);
        this.sent += message.length;
      }
    } catch (error) {
      return error;
    }
  }

  /** Resolves once nothing more is sent during 20 turns of the event loop. */
  async stalled(): Promise<void> {
    let before = -1;
    while (this.sent !== before) {
      before = this.sent;
      await turns(20);
    }
  }
}

/**
 * Sends numbered messages without waiting for room. A rejection fails only the test that awaits
 * the result.
 */
export function sendAtOnce(
  connection: Pick<Connection, "send">,
  count: number,
  length: number,
): Promise<unknown> {
  const sending = Promise.all(
    Array.from(
      { length: count },
      (_, number) => connection.send(numbered(number, length)),
    ),
  );
  sending.catch(() => {});
  return sending;
}

/** Receives until the connection ends, cleanly or not. Returns the number of bytes. */
export async function countUntilEnd(connection: Connection): Promise<number> {
  let received = 0;
  try {
    for await (const message of connection) received += message.length;
  } catch (error) {
    assertInstanceOf(error, ConnectionError);
  }
  return received;
}

/** Runs an action for each item, one after the other. */
export async function inTurn<T, R>(
  items: readonly T[],
  action: (item: T) => Promise<R>,
): Promise<R[]> {
  const results: R[] = [];
  for (const item of items) results.push(await action(item));
  return results;
}

/** Time after which a closed listener must have left its address, in ms. */
const RELEASED = 5_000;

/**
 * Repeats a check that needs the address of a closed listener until it succeeds. If another test
 * is starting a process, that has a copy of each socket until it runs its program. Meanwhile, the
 * address is in use, and accepts connections.
 */
export async function onceReleased(check: () => Promise<void>): Promise<void> {
  const end = performance.now() + RELEASED;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > end) throw error;
    }
    await turn();
  }
}

/** Waits one turn of the event loop, in which timers and I/O make progress. */
export function turn(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}

export async function turns(count: number): Promise<void> {
  for (let number = 0; number < count; number++) await turn();
}

/** Returns bytes in which a cut or a swap would show. */
export function pattern(size: number): Uint8Array {
  const bytes = new Uint8Array(size);
  // The bytes repeat after 256.
  for (let index = 0; index < Math.min(size, 256); index++) {
    bytes[index] = size + index * 7;
  }
  for (let length = 256; length < size; length *= 2) {
    bytes.copyWithin(length, 0, length);
  }
  return bytes;
}

/** Returns bytes that begin with a number, as far as there is room. */
export function numbered(number: number, size: number): Uint8Array {
  const bytes = new Uint8Array(size);
  for (let index = 0; index < Math.min(size, 4); index++) {
    bytes[index] = number >>> (8 * index);
  }
  return bytes;
}

/** Compares messages that are too long to print. */
export function assertSame(
  actual: Uint8Array | null | undefined,
  expected: Uint8Array,
): void {
  assert(actual instanceof Uint8Array, `received ${actual}`);
  assertEquals(actual.length, expected.length);
  let index = 0;
  while (index < expected.length && actual[index] === expected[index]) index++;
  assertEquals(index, expected.length, `the byte at ${index} differs`);
}
