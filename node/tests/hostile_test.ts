import { createNode, type Logger, Node, nodeParts } from "@devts/devts";
import type { FrameKind } from "@devts/protocol";
import { msgpackr } from "@devts/protocol/msgpackr";
import { v1 } from "@devts/protocol/v1";
import { systemClock } from "@devts/routing/clock";
import { VirtualClock } from "@devts/routing/testing";
import { type Connection, frame } from "@devts/transport";
import { tcp } from "@devts/transport/tcp";
import { assert, assertEquals, assertMatch } from "@std/assert";
import { RELEASE } from "../behaviours/releases.ts";
import { eventually } from "./_support.ts";

const CLUSTER = "hostile";
const MAX_MESSAGE = 1024 ** 2;
const HANDSHAKE_TIMEOUT = 5_000;

const protocol = v1();

interface Events {
  echo(value: unknown): unknown;
}

/** Returns a message with its length, as on the wire. */
function framed(message: Uint8Array | readonly number[]): Uint8Array {
  const bytes = new Uint8Array(4 + message.length);
  new DataView(bytes.buffer).setUint32(0, message.length);
  bytes.set(message, 4);
  return bytes;
}

/** Returns a frame after the handshake, as on the wire. */
function sent(kind: FrameKind, body: readonly number[]): Uint8Array {
  const message = new Uint8Array(protocol.headerSize + body.length);
  protocol.writeHeader(kind, message);
  message.set(body, protocol.headerSize);
  return framed(message);
}

/** Returns a batch with one event "echo" whose data has the given length, or claims to. */
function echo(data: readonly number[], length = data.length): number[] {
  const name = new TextEncoder().encode("echo");
  const size = [length >>> 24, length >>> 16, length >>> 8, length].map((
    byte,
  ) => byte & 0xff);
  return [1, 0, 0, 254, ...size, name.length, ...name, ...data];
}

/** Returns the first message of a correct handshake. */
async function hello(): Promise<Uint8Array> {
  const { promise, resolve } = Promise.withResolvers<Uint8Array>();
  const introduced = introduce({
    send(message) {
      resolve(message.slice());
      return Promise.resolve();
    },
    receive: () => Promise.resolve(null),
  });
  const message = await promise;
  await introduced.catch(() => {}); // it gets no answer
  return message;
}

function introduce(
  channel: Parameters<typeof protocol.introduce>[0],
): Promise<unknown> {
  return protocol.introduce(channel, {
    role: "dialer",
    self: () => ({
      cluster: CLUSTER,
      id: "mallory",
      incarnation: Date.now() * 4096,
      format: "msgpack",
      addresses: [],
      meta: new Uint8Array(),
      maxMessage: MAX_MESSAGE,
      release: RELEASE,
    }),
    admit: () => null,
  });
}

/** A node with a correct client, and a connection of an unauthenticated peer. */
class Scene implements AsyncDisposable {
  readonly clock = new VirtualClock();
  readonly client = createNode<Events>({
    cluster: CLUSTER,
    id: "client",
    logger: silent,
  });
  readonly node: Node<Events>;
  readonly #lines: string[] = [];
  #conn: Deno.TcpConn | null = null;

  private constructor() {
    const note = (line: string): void => void this.#lines.push(line);
    const { soon } = systemClock();
    this.node = new Node<Events>({
      ...nodeParts({
        cluster: CLUSTER,
        id: "live",
        logger: { debug: () => {}, info: () => {}, warn: note, error: note },
      }),
      clock: {
        now: () => this.clock.now(),
        after: (delay, callback) => this.clock.after(delay, callback),
        soon,
      },
    });
    this.node.on("echo", (value) => value);
  }

  static async open(): Promise<Scene> {
    const scene = new Scene();
    const address = await scene.node.listen("tcp://127.0.0.1:0");
    assertEquals(await scene.client.join(address), 1);
    scene.#conn = await Deno.connect({
      hostname: "127.0.0.1",
      port: Number(address.slice(address.lastIndexOf(":") + 1)),
    });
    scene.#conn.setNoDelay(true);
    return scene;
  }

  /** The end of the unauthenticated peer. */
  get conn(): Deno.TcpConn {
    if (this.#conn === null) throw new TypeError("There is no connection yet");
    return this.#conn;
  }

  /** Completes the handshake correctly. */
  async introduce(): Promise<void> {
    const { conn } = this;
    const stream = {
      read: (buffer: Uint8Array) => conn.read(buffer),
      write: (bytes: Uint8Array) => conn.write(bytes),
      close: () => {},
    };
    await introduce(frame(stream, { remote: "tcp://live" }));
  }

  async write(bytes: Uint8Array): Promise<void> {
    for (let start = 0; start < bytes.length;) {
      start += await this.conn.write(bytes.subarray(start));
    }
  }

  /** Resolves when the node has closed the connection of the test. */
  async closed(): Promise<void> {
    const buffer = new Uint8Array(4096);
    try {
      while (await this.conn.read(buffer) !== null);
    } catch {
      // A reset also means that the node has closed it.
    }
  }

  /** Asserts that the node has logged one line: the end of this connection, with the reason. */
  assertLogged(reason: RegExp): void {
    assertMatch(this.#lines.join("\n"), reason);
    assertEquals(this.#lines.length, 1);
  }

  /** Asserts that the correct client still has its link and gets replies. */
  async assertServed(): Promise<void> {
    assertEquals(
      await this.client.request("live", "echo", "still there"),
      "still there",
    );
    assert(this.node.members.has("client"));
    assert(this.client.members.has("live"));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#conn?.close();
    await this.client.close();
    await this.node.close();
  }
}

const silent: Logger = { debug() {}, info() {}, warn() {}, error() {} };

/** Bytes of an unauthenticated peer, with the expected log line. */
interface Case {
  readonly what: string;
  readonly bytes: Uint8Array | (() => Promise<Uint8Array>);
  /** `true` if the peer closes its direction afterwards. */
  readonly ends?: boolean;
  /** `true` if the bytes break the connection below the protocol. */
  readonly breaks?: boolean;
  readonly reason: RegExp;
}

// -- In the handshake --

async function helloWithBody(body: readonly number[]): Promise<Uint8Array> {
  const prefix = (await hello()).subarray(0, protocol.headerSize + 6);
  return framed([...prefix, ...body]);
}

const inHandshake: readonly Case[] = [
  {
    what: "an oversized length",
    bytes: Uint8Array.of(0xff, 0xff, 0xff, 0xff),
    reason: /has at most 4096/,
  },
  {
    what: "a length over that of the handshake",
    bytes: framed(new Uint8Array(5000)),
    reason: /has at most 4096/,
  },
  {
    what: "a truncated frame",
    bytes: Uint8Array.of(0, 0, 0, 100, 1, 0, 0, 0),
    ends: true,
    reason: /ended within a message/,
  },
  {
    what: "a request of HTTP",
    bytes: new TextEncoder().encode("GET / HTTP/1.1\r\n\r\n"),
    reason: /has at most 4096/,
  },
  {
    what: "garbage",
    bytes: framed(Uint8Array.from({ length: 200 }, (_, i) => i * 151 + 7)),
    reason: /expected a hello, but a frame of unknown type/,
  },
  {
    what: "an empty message",
    bytes: framed([]),
    reason: /expected a hello, but a message of 0 bytes/,
  },
  {
    what: "an unknown frame type",
    bytes: framed([0x7f, 0, 0, 0]),
    reason: /unknown type \(0x7f\)/,
  },
  {
    what: "data before the handshake",
    bytes: sent("data", echo([1])),
    reason: /expected a hello, but a data frame/,
  },
  {
    what: "a hello of nested MessagePack",
    bytes: () => helloWithBody(new Array(3000).fill(0x91)),
    reason: /the hello: its body is not MessagePack/,
  },
  {
    what: "a hello of lying MessagePack",
    bytes: () => helloWithBody([0xdf, 0xff, 0xff, 0xff, 0xff]),
    reason: /the hello: its body is not MessagePack/,
  },
  {
    what: "a second hello in place of a proof",
    bytes: async () => {
      const message = framed(await hello());
      return Uint8Array.of(...message, ...message);
    },
    reason: /expected a proof or a refusal, but a hello frame/,
  },
];

for (const { what, bytes, ends, reason } of inHandshake) {
  Deno.test(`Node rejects an unauthenticated peer that sends ${what}`, async () => {
    await using scene = await Scene.open();
    await scene.write(typeof bytes === "function" ? await bytes() : bytes);
    if (ends) await scene.conn.closeWrite();
    await scene.closed();
    scene.assertLogged(reason);
    assertEquals(scene.node.counters.refused, 1);
    await scene.assertServed();
  });
}

const stalled: readonly Case[] = [
  {
    what: "says nothing",
    bytes: new Uint8Array(),
    reason: /the handshake took longer/,
  },
  {
    what: "sends half a hello for ever",
    bytes: async () => framed(await hello()).subarray(0, 50),
    reason: /the handshake took longer/,
  },
  {
    what: "never sends its proof",
    bytes: async () => framed(await hello()),
    reason: /the handshake took longer/,
  },
];

for (const { what, bytes, reason } of stalled) {
  Deno.test(`Node closes the connection of an unauthenticated peer that ${what}`, async () => {
    await using scene = await Scene.open();
    await scene.write(typeof bytes === "function" ? await bytes() : bytes);
    await scene.assertServed(); // the node has accepted the connection by then
    scene.clock.tick(HANDSHAKE_TIMEOUT);
    await scene.closed();
    scene.assertLogged(reason);
    assertEquals(scene.node.counters.refused, 1);
    await scene.assertServed();
  });
}

// -- After the handshake --

const afterHandshake: readonly Case[] = [
  {
    what: "an oversized length",
    bytes: Uint8Array.of(0xff, 0xff, 0xff, 0xff),
    breaks: true,
    reason: /a message has at most 1048576/,
  },
  {
    what: "a truncated frame",
    bytes: Uint8Array.of(0, 0, 0, 100, 0x10, 0, 0, 0),
    ends: true,
    breaks: true,
    reason: /ended within a message/,
  },
  {
    what: "a message shorter than a header",
    bytes: framed([0x10, 0, 0]),
    reason: /shorter than a header/,
  },
  {
    what: "an unknown frame type",
    bytes: framed([0x7f, 0, 0, 0]),
    reason: /unknown type \(0x7f\)/,
  },
  {
    what: "flags that nobody knows",
    bytes: framed([0x10, 1, 0, 0]),
    reason: /flags that this version does not know/,
  },
  {
    what: "a second hello",
    bytes: async () => framed(await hello()),
    reason: /a hello frame \(0x01\) came after the handshake/,
  },
  {
    what: "a second proof",
    bytes: framed([3, 0, 0, 0, 0x80]),
    reason: /a proof frame \(0x03\) came after the handshake/,
  },
  {
    what: "a gap without a number",
    bytes: sent("gap", [0, 0]),
    reason: /Cannot read a gap/,
  },
  {
    what: "a bundle of garbage",
    bytes: sent("data", [
      1,
      0,
      ...Array.from({ length: 100 }, (_, i) => (i * 151 + 7) & 0xff),
    ]),
    reason: /Cannot read a batch of events/,
  },
  {
    what: "a bundle whose event is longer than the bundle",
    bytes: sent("data", echo([1], 2 ** 32 - 1)),
    reason: /Cannot read a batch of events: its length/,
  },
  {
    what: "an event of nested MessagePack",
    bytes: sent("data", echo(new Array(5000).fill(0x91))),
    reason: /nested deeper than 32 levels/,
  },
  {
    what: "an event of lying MessagePack",
    bytes: sent("data", echo([0xdd, 0xff, 0xff, 0xff, 0xff])),
    reason: /Cannot decode MessagePack/,
  },
  {
    what: "an event of MessagePack that ends early",
    bytes: sent("data", echo([0xc6, 0, 0, 0, 100])),
    reason: /Cannot decode MessagePack: it ends early/,
  },
];

for (const { what, bytes, ends, breaks, reason } of afterHandshake) {
  Deno.test(`Node closes the link to a peer that sends ${what}`, async () => {
    await using scene = await Scene.open();
    await scene.introduce();
    await scene.write(typeof bytes === "function" ? await bytes() : bytes);
    if (ends) await scene.conn.closeWrite();
    await scene.closed();
    scene.assertLogged(reason);
    const { violations, broken } = scene.node.counters;
    assertEquals([violations, broken], breaks ? [0, 1] : [1, 0]);
    await scene.assertServed();
  });
}

const ignored: readonly {
  readonly what: string;
  readonly bytes: Uint8Array;
}[] = [
  {
    what: "a frame that a later version may know",
    bytes: framed([0x80, 1, 2, 3, 4]),
  },
  {
    what: "a malformed message of the membership",
    bytes: sent("control", [2, 1, 2, 1, 255, 255]),
  },
  {
    what: "a membership message of another version",
    bytes: sent("control", [2, 99, 99]),
  },
  { what: "a payload of another kind", bytes: sent("data", [99]) },
  {
    what: "a reply to nothing",
    bytes: sent("data", [1, 0, 0x82, 255, 0, 0, 0, 0, 0, 0, 0, 7]),
  },
];

for (const { what, bytes } of ignored) {
  Deno.test(`Node keeps the link to a peer that sends ${what}`, async () => {
    await using scene = await Scene.open();
    await scene.introduce();
    const heard = Promise.withResolvers<unknown>();
    scene.node.on("echo", (value, { from }) => {
      if (from === "mallory") heard.resolve(value);
    });
    await scene.write(bytes);
    await scene.write(sent("data", echo([...msgpackr().encode("after that")])));
    assertEquals(await heard.promise, "after that");
    assertEquals(scene.node.counters.violations, 0);
    await scene.assertServed();
  });
}

Deno.test("Node logs the address and the reason of a refused connection", async () => {
  await using scene = await Scene.open();
  const { port } = scene.conn.localAddr;
  await scene.write(framed([0x7f, 0, 0, 0]));
  await scene.closed();
  scene.assertLogged(new RegExp(`"tcp://127.0.0.1:${port}".*unknown type`));
});

Deno.test("Node does not ban a node that starts and closes twenty times in a row", async () => {
  await using node = createNode({
    cluster: CLUSTER,
    id: "shop",
    logger: silent,
  });
  const address = await node.listen("tcp://127.0.0.1:0");
  for (let start = 0; start < 20; start++) {
    await using again = createNode({
      cluster: CLUSTER,
      id: "restless",
      logger: silent,
    });
    assertEquals(await again.join(address), 1);
  }
  assertEquals(node.counters.limits.banAfter, 0);
});

Deno.test("Node does not ban a node whose connections end at once without a goodbye", async () => {
  await using node = createNode({
    cluster: CLUSTER,
    id: "shop",
    logger: silent,
  });
  const address = await node.listen("tcp://127.0.0.1:0");
  const network = tcp();
  for (let start = 0; start < 20; start++) {
    const dialled: Connection[] = [];
    await using page = createNode({
      cluster: CLUSTER,
      id: "page",
      logger: silent,
      transport: {
        schemes: network.schemes,
        listen: (at) => network.listen(at),
        async connect(to, options) {
          const connection = await network.connect(to, options);
          dialled.push(connection);
          return connection;
        },
      },
    });
    assertEquals(await page.join(address), 1);
    await Promise.all(dialled.map((connection) => connection.close()));
  }
  await eventually(() => node.counters.broken >= 20);
  assertEquals(node.counters.limits.banAfter, 0);
});
