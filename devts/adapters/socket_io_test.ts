/** Two Socket.IO servers with a client each, connected by two nodes. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { createServer } from "node:http";
import { once } from "node:events";
import { createNode, type Logger, type Node } from "@devts/devts";
import { devtsAdapter } from "@devts/devts/adapters/socket.io";
import { memory } from "@devts/transport/memory";
import type { Transport } from "@devts/transport";
import { Server } from "socket.io";
import { ClusterAdapter } from "socket.io-adapter";
import { io as connect, type Socket } from "socket.io-client";

const silent: Logger = { debug() {}, info() {}, warn() {}, error() {} };

interface Site extends AsyncDisposable {
  readonly node: Node;
  readonly io: Server;
  readonly client: Socket;
}

/** Starts a server on a node, and connects a client to a namespace of it. */
async function site(
  transport: Transport,
  id: string,
  namespace = "/",
): Promise<Site> {
  const node = createNode({ cluster: "test", id, transport, logger: silent });
  const http = createServer();
  const io = new Server(http);
  io.adapter(devtsAdapter(node, ClusterAdapter));
  io.of(namespace).on("connection", (socket) => {
    socket.data.site = id;
    socket.join(`room of ${id}`);
  });
  http.listen(0, "127.0.0.1");
  await once(http, "listening");
  const address = http.address();
  const port = typeof address === "object" ? address?.port : undefined;
  const client = connect(`http://127.0.0.1:${port}${namespace}`, {
    transports: ["websocket"],
    forceNew: true,
  });
  await received(client, "connect");
  await node.listen(`memory://${id}`);
  return {
    node,
    io,
    client,
    async [Symbol.asyncDispose]() {
      client.disconnect();
      await io.close();
      await node.close();
    },
  };
}

/** Resolves to the arguments of the next event of a client. */
function received(client: Socket, event: string): Promise<unknown[]> {
  return new Promise((resolve) =>
    client.once(event, (...args: unknown[]) => resolve(args))
  );
}

/** Joins a node to another one, and waits until both know the namespaces of each other. */
async function meet(one: Site, two: Site, event: string): Promise<void> {
  await two.node.join(...one.node.addresses);
  const handles = `socket.io/${event}`;
  await Promise.all([one, two].map(({ node }) => node.ready({ handles })));
}

// The base class does not stop the timer of a broadcast with acknowledgements.
const options = { sanitizeOps: false, sanitizeResources: false };

Deno.test(
  "devtsAdapter() connects two Socket.IO servers",
  options,
  async (t) => {
    const transport = memory();
    await using ada = await site(transport, "ada");
    await using bob = await site(transport, "bob");
    await meet(ada, bob, "/");

    await t.step("io.emit() reaches the clients of both", async () => {
      const both = [ada, bob].map(({ client }) => received(client, "news"));
      const at = new Date(0);
      ada.io.emit("news", { at, none: undefined }, [undefined, 1.5], "é");
      const news = [{ at: at.toJSON() }, [null, 1.5], "é"];
      assertEquals(await Promise.all(both), [news, news]);
    });

    await t.step("holes and the key __proto__ stop no broadcast", async () => {
      const event = received(bob.client, "odd");
      ada.io.emit("odd", JSON.parse('{"a":1,"__proto__":2}'), new Array(1));
      assertEquals(await event, [{ a: 1 }, [null]]);
    });

    await t.step("binary data arrives as such", async () => {
      const event = received(bob.client, "bytes");
      ada.io.emit("bytes", new Uint8Array([0, 1, 2, 3]).subarray(1));
      const [bytes] = await event;
      assert(bytes instanceof Uint8Array);
      assertEquals([...bytes], [1, 2, 3]);
    });

    await t.step("a room has clients of other servers", async () => {
      const seen: string[] = [];
      ada.client.on("say", () => seen.push("ada"));
      const event = received(bob.client, "say");
      ada.io.to("room of bob").emit("say", "hello");
      assertEquals(await event, ["hello"]);
      ada.io.in("room of bob").socketsJoin("second");
      const second = received(bob.client, "say");
      ada.io.to("second").emit("say", "again");
      assertEquals(await second, ["again"]);
      assertEquals(seen, []);
    });

    await t.step("fetchSockets() returns the sockets of both", async () => {
      const sockets = await ada.io.fetchSockets();
      assertEquals(sockets.map(({ data }) => data.site), ["ada", "bob"]);
      assertEquals(sockets[1]?.id, bob.client.id);
      assertEquals(
        sockets[1]?.rooms,
        new Set([bob.client.id ?? "", "room of bob", "second"]),
      );
    });

    await t.step("clients acknowledge a broadcast", async () => {
      for (const { client } of [ada, bob]) {
        client.on("ask", (reply) => reply(client.id));
      }
      const replies = await ada.io.timeout(5_000).emitWithAck("ask");
      const ids = [ada.client.id, bob.client.id];
      assertEquals(replies.toSorted(), ids.toSorted());
    });

    await t.step("serverSideEmit() gets the replies of others", async () => {
      bob.io.on("add", (a: number, b: number, reply) => reply(a + b));
      assertEquals(await ada.io.serverSideEmitWithAck("add", 1, 2), [3]);
    });

    await t.step("disconnectSockets() reaches other servers", async () => {
      const event = received(bob.client, "disconnect");
      ada.io.in("room of bob").disconnectSockets();
      assertEquals((await event)[0], "io server disconnect");
    });

    await t.step("a server that has closed is not waited for", async () => {
      await bob.io.close();
      await bob.node.close();
      assertEquals((await ada.io.fetchSockets()).length, 1);
      assertEquals(await ada.io.serverSideEmitWithAck("add", 1, 2), []);
    });
  },
);

Deno.test("devtsAdapter() separates namespaces, whatever their names", async () => {
  const transport = memory();
  await using ada = await site(transport, "ada", "/a.*");
  await using bob = await site(transport, "bob", "/a.*");
  await meet(ada, bob, "/a%002e%002a");
  ada.io.of("/a.b"); // bob does not have it

  const seen: unknown[] = [];
  bob.client.on("news", (news) => seen.push(news));
  const last = received(bob.client, "end");
  ada.io.emit("news", 1);
  ada.io.of("/a.b").emit("news", 2);
  ada.io.of("/a.*").emit("news", 3);
  ada.io.of("/a.*").emit("end");
  await last;
  assertEquals(seen, [3]);
  assertEquals(await ada.io.of("/a.b").fetchSockets(), []);
  assertEquals((await ada.io.of("/a.*").fetchSockets()).length, 2);
});

Deno.test("devtsAdapter() reports a message that is too large for other servers", async () => {
  const transport = memory();
  await using ada = await site(transport, "ada");
  const { promise, resolve } = Promise.withResolvers<string>();
  ada.node.onSystem("error", ({ message }) => resolve(message));
  const event = received(ada.client, "news");
  ada.io.emit("news", "x".repeat(2_000_000));
  assertMatch(await promise, /^"socket.io": other servers miss a message: /);
  assertEquals((await event).length, 1); // its own clients get it
});

Deno.test("devtsAdapter() ignores messages of a wrong shape", async () => {
  const transport = memory();
  await using ada = await site(transport, "ada");
  await using other = createNode({
    cluster: "test",
    transport,
    logger: silent,
  });
  await other.join(...ada.node.addresses);
  const event = received(ada.client, "news");
  const broadcast = { type: 3, nsp: "/" };
  const news = {
    packet: { type: 2, data: ["news", 1] },
    opts: { rooms: [], except: [], flags: {} },
  };
  for (
    const data of [null, 7, [], {}, broadcast, { ...broadcast, data: news }]
  ) {
    await other.send("ada", "socket.io//", data);
  }
  assertEquals(await event, [1]);
});
