/** Tests of encrypted connections with a program on the way between both ends. */
import { assertEquals, assertRejects } from "@std/assert";
import { createServer } from "node:https";
import {
  connect,
  createServer as createTcpServer,
  type Server,
  type Socket,
} from "node:net";
import nodeTls from "node:tls";
import process from "node:process";
import {
  Authority,
  createCertificate,
  NodeCredentials,
} from "./_certificate.ts";
import { tcp } from "./tcp.ts";
import { tls } from "./tls.ts";
import {
  type Connection,
  ConnectionError,
  type Listener,
  type Transport,
} from "./types.ts";
import { websocket } from "./websocket.ts";

const ADDRESS = "tcp://127.0.0.1:0";
const authority = await Authority.create();
const credentials = await NodeCredentials.create("one", authority);
const { cert, key } = await createCertificate("node.internal");
const secured = tcp().secure(credentials);
/** After the first stalled handshake, Deno accepts by `node:tls`. */
const besieged = tcp().secure(
  Object.assign(await NodeCredentials.create("one", authority), {
    stalls: { handshakes: 0 },
  }),
);

for (
  const [name, transport] of [
    ["", secured],
    [" after stalled handshakes", besieged],
  ] as const
) {
  Deno.test(`an encrypted connection${name} fails at once if its data is damaged`, async () => {
    await using ends = await connectByWay(transport);
    ends.damage();
    await ends.dialled.send(Uint8Array.of(2));
    await assertRejects(() => ends.accepted.receive(), ConnectionError);
  });

  Deno.test({
    name: `both ends of an encrypted connection${name} fail if it is cut`,
    ignore: "bun" in process.versions, // It does not show the difference to a clean end.
    fn: async () => {
      await using ends = await connectByWay(transport);
      const failing = [ends.accepted, ends.dialled].map((end) =>
        assertRejects(() => end.receive(), ConnectionError)
      );
      ends.cut();
      await Promise.all(failing);
    },
  });
}

Deno.test("an encrypted connection ends without an error behind a message that is read late", async () => {
  for (const length of [1_000, 200_000]) {
    await using ends = await connectByWay(secured);
    const message = new Uint8Array(length).fill(7);
    await ends.dialled.send(message);
    await ends.dialled.close();
    assertEquals(await ends.accepted.receive(), message);
    assertEquals(await ends.accepted.receive(), null);
  }
});

Deno.test("nothing in the environment or in node:tls lets a dialer trust the wrong end", async () => {
  using _env = changed(process.env, "NODE_TLS_REJECT_UNAUTHORIZED", "0");
  using _name = changed(nodeTls, "checkServerIdentity", () => undefined);
  using _version = changed(nodeTls, "DEFAULT_MIN_VERSION", "TLSv1");
  await using listener = await secured.listen(ADDRESS);
  const other = await NodeCredentials.create("two", await Authority.create());
  const dials = [
    () => tcp().secure(other).connect(listener.address),
    () => secured.connect(listener.address, { expect: "another" }),
  ];
  for (const dial of dials) {
    const refused = assertRejects(async () => (await next(listener)).receive());
    await assertRejects(dial, ConnectionError, "invalid peer certificate");
    await refused;
  }
});

Deno.test("NODE_TLS_REJECT_UNAUTHORIZED=0 does not let a dialer trust any certificate of wss", async () => {
  using _env = changed(process.env, "NODE_TLS_REJECT_UNAUTHORIZED", "0");
  let requests = 0;
  const server = createServer({ cert, key }).on("upgrade", (_, socket) => {
    requests++;
    socket.destroy();
  });
  const address = `wss://127.0.0.1:${await portOf(server)}`;
  await assertRejects(() => websocket().connect(address), ConnectionError);
  assertEquals(requests, 0);
  await new Promise((resolve) => server.close(resolve));
});

Deno.test({
  name:
    "tls() trusts the authorities of the runtime, and a secured transport only its own",
  // Deno always trusts those that its user has added.
  ignore: "deno" in process.versions,
  fn: async () => {
    const authority = await Authority.create();
    const trusted = () => [authority.cert];
    using _trust = changed(nodeTls, "getCACertificates", trusted);
    const names = ["any.devts.internal", "node.example"];
    await using listener = await tls(await authority.issue(...names))
      .listen("tls://127.0.0.1:0");
    for (const caCerts of [[], [cert]]) {
      const accepting = next(listener);
      await using dialled = await tls({ caCerts }).connect(
        listener.address,
        { serverName: "node.example" },
      );
      await dialled.send(Uint8Array.of(1));
      await using accepted = await accepting;
      assertEquals(await accepted.receive(), Uint8Array.of(1));
    }
    const refused = assertRejects(async () => (await next(listener)).receive());
    await assertRejects(
      () => secured.connect(listener.address.replace("tls", "tcp")),
      ConnectionError,
      "invalid peer certificate",
    );
    await refused;
  },
});

/** Two ends whose encrypted data passes through a program. */
interface Ends extends AsyncDisposable {
  readonly dialled: Connection;
  readonly accepted: Connection;
  /** Changes a bit of the next data that is sent to the accepted end. */
  damage(): void;
  /** Ends both TCP connections. */
  cut(): void;
}

async function connectByWay(transport: Transport): Promise<Ends> {
  const listener = await transport.listen(ADDRESS);
  if (transport === besieged) await settle(transport, listener);
  const port = Number(listener.address.split(":").at(-1));
  const sockets: Socket[] = [];
  let isDamaging = false;
  const way = createTcpServer({ allowHalfOpen: true }, (from) => {
    const to = connect({ port, host: "127.0.0.1", allowHalfOpen: true });
    sockets.push(from, to);
    from.on("data", (data: Uint8Array) => {
      const last = data.length - 3;
      if (isDamaging) data[last] = (data[last] ?? 0) ^ 1;
      isDamaging = false;
      to.write(data);
    });
    to.on("data", (data) => from.write(data));
    from.on("end", () => to.end());
    to.on("end", () => from.end());
    for (const socket of [from, to]) socket.on("error", () => {});
  });
  const address = `tcp://127.0.0.1:${await portOf(way)}`;
  const accepting = next(listener);
  const dialled = await transport.connect(address);
  await dialled.send(Uint8Array.of(1));
  const accepted = await accepting;
  assertEquals(await accepted.receive(), Uint8Array.of(1));
  return {
    dialled,
    accepted,
    damage: () => isDamaging = true,
    cut: () => sockets.forEach((socket) => socket.end()),
    [Symbol.asyncDispose]: async () => {
      const reason = new Error("The test is over");
      await Promise.all([dialled.close(reason), accepted.close(reason)]);
      await listener.close();
      const closed = new Promise((resolve) => way.close(resolve));
      for (const socket of sockets) socket.destroy();
      await closed;
    },
  };
}

/** Connects once the listener has changed to `node:tls`. Until then, it resets connections. */
async function settle(transport: Transport, listener: Listener): Promise<void> {
  const accepting = next(listener);
  let dialled: Connection | undefined;
  while (!dialled) {
    dialled = await transport.connect(listener.address).catch(() => undefined);
  }
  const reason = new Error("It works");
  await Promise.all([dialled.close(reason), (await accepting).close(reason)]);
}

/** Starts a server on a free port. */
async function portOf(server: Server): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  if (typeof address === "object" && address !== null) return address.port;
  throw new Error("The server has no port");
}

async function next(listener: Listener): Promise<Connection> {
  for await (const connection of listener) return connection;
  throw new Error("The listener is closed");
}

/** Changes a property until it is disposed. */
function changed(target: object, name: string, value: unknown): Disposable {
  const before: unknown = Reflect.get(target, name);
  Reflect.set(target, name, value);
  return {
    [Symbol.dispose]: () => {
      if (before === undefined) Reflect.deleteProperty(target, name);
      else Reflect.set(target, name, before);
    },
  };
}
