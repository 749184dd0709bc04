/**
 * Publishes or subscribes with ZeroMQ: `PUB` and `SUB` sockets, with the event as the first
 * part of a message. Requests use `DEALER` and `ROUTER`.
 *
 * @module
 */

// @ts-ignore -- installed when it is first needed
import { Dealer, Pull, Push, Router, Subscriber, XPublisher } from "zeromq";
import type { Kind } from "../../events/peer.ts";
import { encode, take } from "./codec.ts";
import { Pending } from "./pending.ts";
import {
  fail,
  KINDS,
  type Publisher,
  publisherCommands,
  serve,
  subscribing,
} from "./role.ts";

/** The parts of a socket that this program uses. */
interface Socket extends AsyncIterable<readonly Uint8Array[]> {
  /** The address with the port, once the socket is bound. */
  readonly lastEndpoint: string | null;
  bind(address: string): Promise<void>;
  connect(address: string): void;
  receive(): Promise<readonly Uint8Array[]>;
  send(message: Part | readonly Part[]): Promise<void>;
  subscribe(...prefixes: readonly string[]): void;
}

type Part = Uint8Array | string;

/** Without a limit, no message is dropped. */
const SENDS = { sendHighWaterMark: 0 };
const RECEIVES = { receiveHighWaterMark: 0 };
const BOTH = { ...SENDS, ...RECEIVES };
const ANY_PORT = "tcp://127.0.0.1:*";

/** A `PUB` socket that also reports its subscribers. */
const events: Socket = new XPublisher({ ...BOTH, verbosity: "allSubs" });
/**
 * Receives a message from each subscriber that has all messages, because a socket does not report
 * sent messages.
 */
const ends: Socket = new Pull(RECEIVES);
const client: Socket = new Dealer(BOTH);
const pending = new Pending();
let subscribers = 0;

const publisher: Publisher<Uint8Array> = {
  fromItem: encode,
  fromBytes: (bytes) => bytes,
  publish: (kind: Kind, message: Uint8Array) => events.send([kind, message]),
  async flush() {
    for (let index = 0; index < subscribers; index++) await ends.receive();
  },
  request(bytes) {
    const { message, reply } = pending.open(bytes);
    client.send(message).catch(fail);
    return reply;
  },
};

async function readReplies(): Promise<void> {
  for await (const [reply] of client) if (reply) pending.close(reply);
}

async function readEvents(socket: Socket): Promise<void> {
  for await (const [kind, bytes] of socket) {
    if (kind && bytes) take(subscriber, kind.toString(), bytes);
  }
}

async function echo(socket: Socket): Promise<void> {
  for await (const request of socket) await socket.send(request);
}

function endpointOf({ lastEndpoint }: Socket): string {
  return lastEndpoint ?? fail("A socket is not bound");
}

const { subscriber, commands } = subscribing();

await serve({
  ...publisherCommands(() => publisher),
  ...commands,
  bind: async () => {
    await events.bind(ANY_PORT);
    await ends.bind(ANY_PORT);
    return { events: endpointOf(events), ends: endpointOf(ends) };
  },
  subscribe: async (args) => {
    const end: Socket = new Push(SENDS);
    end.connect(args.text("ends"));
    subscriber.onAll = () => end.send("end").catch(fail);
    const socket: Socket = new Subscriber(RECEIVES);
    socket.connect(args.text("events"));
    socket.subscribe(...KINDS);
    readEvents(socket).catch(fail);
    const server: Socket = new Router(BOTH);
    await server.bind(ANY_PORT);
    echo(server).catch(fail);
    return { requests: endpointOf(server) };
  },
  connect: async (args) => {
    subscribers = args.number("subscribers");
    const subscriptions = subscribers * KINDS.length;
    for (let index = 0; index < subscriptions; index++) await events.receive();
    client.connect(args.text("requests"));
    readReplies().catch(fail);
    return {};
  },
});
