/**
 * Publishes or subscribes over plain connections of the runtime. All other systems are
 * compared with this program. `raw.ts CARRIER SECRET` uses TLS or QUIC instead of TCP. All
 * sockets share the batches. Subscribers read into one large buffer, and decode in place or
 * use views of it.
 *
 * @module
 */

import { msgpackr } from "@devts/protocol/msgpackr";
import { Arrivals } from "./arrivals.ts";
import { Batches, HEADER, Joined } from "./batches.ts";
import { carrierOf, type Conn } from "./carriers.ts";
import {
  type BytesKind,
  isItem,
  type Item,
  itemOf,
  kindOf,
  sequenceOf,
  SIZES,
  stamp,
  template,
} from "./payload.ts";
import type { Kind } from "./peer.ts";
import { requests } from "./requests.ts";
import { cpuTime, now, serve } from "../harness/serve.ts";

const BATCH = 65_536;
/** For messages that would fill a normal batch alone. */
const LARGE_BATCH = 1_048_576;
const READ_BUFFER = 262_144;
/** Maximum number of requests that wait for a reply. */
const IN_FLIGHT = 1_024;

/** The codec of devts. */
const codec = msgpackr();
const scratch = new Uint8Array(1_024);
// The next read overwrites the bytes that the subscriber gets.
const arrivals = new Arrivals({ cpuTime, keeps: false });
let expected: Kind = "object128";
/** Connections to the subscribers. */
const conns: Conn[] = [];
/** Sends a request to the server. */
let request: ReturnType<typeof clientOf> | undefined;

/** Reads frames until the stream ends; `read` is called after each read. */
async function readFrames(
  conn: Conn,
  take: (frame: Uint8Array) => void,
  read: () => void = () => {},
): Promise<void> {
  const buffer = new Uint8Array(READ_BUFFER);
  const view = new DataView(buffer.buffer);
  let end = 0;
  for (;;) {
    const length = await conn.read(buffer.subarray(end));
    if (length === null) return conn.close();
    end += length;
    let start = 0;
    while (end - start >= HEADER) {
      const next = start + HEADER + view.getUint32(start);
      if (next > end) break;
      take(buffer.subarray(start + HEADER, next));
      start = next;
    }
    // The receivers of these frames run before the next read overwrites them.
    await read();
    buffer.copyWithin(0, start, end);
    end -= start;
  }
}

async function subscribe(conn: Conn): Promise<void> {
  await readFrames(conn, (frame) => {
    if (expected === "object128") arrivals.addObject(decode(frame));
    else arrivals.addBytes(frame);
  });
}

function decode(bytes: Uint8Array): Item {
  const item = codec.decode(bytes);
  if (isItem(item)) return item;
  throw new TypeError("The message is no object of the benchmark");
}

async function echo(conn: Conn): Promise<void> {
  const replies = new Joined(conn);
  await readFrames(
    conn,
    (frame) => replies.add(encoded(decoded(frame))),
    () => {
      replies.flush();
    },
  );
}

async function publish(
  kind: Kind,
  first: number,
  count: number,
): Promise<void> {
  if (kind === "object128") await publishObjects(first, first + count);
  else await publishBytes(kind, first, first + count);
}

async function publishObjects(first: number, end: number): Promise<void> {
  const batches = new Batches(conns, BATCH);
  for (let sequence = first; sequence < end; sequence++) {
    const room = batches.add(pack(itemOf(sequence)));
    if (room) await room;
  }
  await batches.flush();
}

async function publishBytes(
  kind: BytesKind,
  first: number,
  end: number,
): Promise<void> {
  const batches = new Batches(conns, SIZES[kind] < BATCH ? BATCH : LARGE_BATCH);
  const bytes = template(SIZES[kind]);
  for (let sequence = first; sequence < end; sequence++) {
    const room = batches.add(stamp(bytes, sequence));
    if (room) await room;
  }
  await batches.flush();
}

/** Encodes a short value. The next call overwrites the result. */
function pack(value: unknown): Uint8Array {
  return scratch.subarray(0, codec.encodeInto(value, scratch, 0));
}

/** Encodes the bytes of a request or a reply as a message. */
function encoded(bytes: Uint8Array): Uint8Array {
  return isCoded ? pack(bytes) : bytes;
}

function decoded(frame: Uint8Array): Uint8Array {
  const bytes = isCoded ? codec.decode(frame) : frame;
  if (bytes instanceof Uint8Array) return bytes;
  throw new TypeError("The message has no bytes");
}

/** Creates a client for the server at the other end of a connection. */
function clientOf(
  conn: Conn,
): (bytes: Uint8Array) => Promise<Uint8Array> {
  const joined = new Joined(conn);
  // Replies arrive in the order of their requests.
  const waiting: ((reply: Uint8Array) => void)[] = [];
  let flushing = false;
  readFrames(conn, (frame) => {
    const reply = decoded(frame);
    waiting[sequenceOf(reply) % IN_FLIGHT]?.(reply);
  });
  function flushAll(): void {
    flushing = false;
    joined.flush();
  }
  return (bytes) => {
    joined.add(encoded(bytes));
    // Combines the requests that continue after the same read into one write.
    if (!flushing) queueMicrotask(flushAll);
    flushing = true;
    return new Promise((resolve) => {
      waiting[sequenceOf(bytes) % IN_FLIGHT] = resolve;
    });
  };
}

const [name = "tcp", secret] = Deno.args;
/** Encrypted connections also use the codec for requests, as devts does. */
const isCoded = name !== "tcp";
const carrier = await carrierOf(name, secret);
const events = carrier.listen();
const requested = carrier.listen();

await serve({
  listen: () => {
    events.accept().then(subscribe);
    requested.accept().then(echo);
    return { events: events.number, requests: requested.number };
  },
  subscriber: async (args) => {
    conns.push(await carrier.connect(args.number("port")));
    return {};
  },
  server: async (args) => {
    request = clientOf(await carrier.connect(args.number("port")));
    return {};
  },
  expect: (args) => {
    expected = kindOf(args.text("kind"));
    return arrivals.expect(
      expected,
      args.number("first"),
      args.number("count"),
    );
  },
  arrived: () => arrivals.arrived(),
  publish: async (args) => {
    const startedAt = now();
    const cpu = cpuTime();
    const kind = kindOf(args.text("kind"));
    await publish(kind, args.number("first"), args.number("count"));
    return { startedAt, cpu: cpuTime() - cpu };
  },
  request: (args) => {
    if (request === undefined) throw new Error("There is no server");
    return requests({
      count: args.number("count"),
      inFlight: args.number("inFlight"),
      cpuTime,
      request,
    });
  },
});
Deno.exit();
