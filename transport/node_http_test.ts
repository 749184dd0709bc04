/** Tests of WebSockets on the port of a web server of `node:http`. */
import { assertEquals, assertRejects } from "@std/assert";
import { createServer, type Server } from "node:http";
import { testTransport } from "./testing.ts";
import {
  type Address,
  type Connection,
  ConnectionError,
  type Listener,
} from "./types.ts";
import { websocket, webSocketListener } from "./websocket.ts";
import { wrapTransport } from "./wrap.ts";

const ADDRESS = "ws://127.0.0.1:0";

testTransport("webSocketListener().handleUpgrade", {
  transport: () => wrapTransport(websocket(), { listen: serve }),
  address: ADDRESS,
  skip: {
    "rejects with a ConnectionError where the address is in use":
      "the web server listens",
    "rejects with a TypeError for a malformed address":
      "the web server listens",
  },
});

Deno.test("handleUpgrade refuses requests that are not from a node, and all once closed", async () => {
  const listener = await serve(ADDRESS);
  const { port } = new URL(listener.address);
  const socket = new WebSocket(`ws://127.0.0.1:${port}`, ["other"]);
  await new Promise((resolve) => socket.onclose = resolve);
  assertEquals(socket.protocol, "");
  const dialled = await websocket().connect(listener.address);
  const accepted = await next(listener);
  assertEquals(accepted.remote.startsWith("ws://127.0.0.1:"), true);
  await Promise.all([dialled.close(), accepted.close()]);
  await listener.close();
  await assertRejects(
    () => websocket().connect(listener.address),
    ConnectionError,
  );
});

Deno.test("handleUpgrade leaves other paths and protocols to the other listeners of a server", async () => {
  const server = createServer();
  const port = await portOf(server);
  const nodes = ["/a", "/a/b"].map((path) =>
    webSocketListener(`ws://127.0.0.1:${port}${path}`)
  );
  for (const { handleUpgrade } of nodes) server.on("upgrade", handleUpgrade);
  server.on("upgrade", ({ headers }, socket) => {
    if (headers["sec-websocket-protocol"] !== "app") return;
    setTimeout(() => socket.end("HTTP/1.1 101 App\r\n\r\n"), 10);
  });
  for (const path of ["/", "/a", "/other"]) {
    assertEquals(await ask(port, path, "app"), "HTTP/1.1 101 App");
  }
  for (const node of nodes) {
    const [accepted, dialled] = await Promise.all([
      next(node),
      websocket().connect(node.address),
    ]);
    await Promise.all([dialled.close(), accepted.close()]);
    await node.close();
  }
  await new Promise((resolve) => server.close(resolve));
});

Deno.test("handleUpgrade takes requests whose path a proxy has changed, and those that a program passes on", async () => {
  const server = createServer();
  const port = await portOf(server);
  await using listener = webSocketListener("wss://example.com/app/cluster");
  server.on("upgrade", () => {}).on("upgrade", listener.handleUpgrade);
  const accepted = "HTTP/1.1 101 Switching Protocols";
  for (const path of ["/cluster", "/", "/v1/app/cluster?room=1"]) {
    assertEquals(await ask(port, path, "devts.1"), accepted);
  }
  server.removeAllListeners("upgrade").on("upgrade", () => {});
  server.on("upgrade", (...args) => listener.handleUpgrade(...args));
  assertEquals(await ask(port, "/rooms", "devts.1"), accepted);
  await new Promise((resolve) => server.close(resolve));
});

Deno.test("handleUpgrade survives a client that resets its connection at once", async () => {
  const server = createServer();
  const port = await portOf(server);
  await using listener = webSocketListener(`ws://127.0.0.1:${port}`);
  server.on("upgrade", listener.handleUpgrade);
  const reset = new Promise<void>((resolve) =>
    server.on("upgrade", (_, socket) => {
      // Without a listener, `emit` throws, which would end the process.
      socket.emit("error", new Error("read ECONNRESET"));
      socket.destroy();
      resolve();
    })
  );
  // The handshake hashes its key in the background, which can outlast the connection.
  const { subtle } = crypto;
  const digest = subtle.digest.bind(subtle);
  let hashed: Promise<ArrayBuffer> | undefined;
  subtle.digest = (algorithm, data) => hashed = digest(algorithm, data);
  try {
    const asking = ask(port, "/", "devts.1").catch(() => "");
    await reset;
    assertEquals(await asking, "");
    await hashed;
  } finally {
    Reflect.deleteProperty(subtle, "digest");
  }
  await new Promise((resolve) => server.close(resolve));
});

/** Asks for a WebSocket. Resolves to the first line of the answer. */
async function ask(
  port: number,
  path: string,
  protocol: string,
): Promise<string> {
  using conn = await Deno.connect({ hostname: "127.0.0.1", port });
  const request = [
    ...[`GET ${path} HTTP/1.1`, "Host: x", "Connection: Upgrade"],
    ...["Upgrade: websocket", "Sec-WebSocket-Version: 13"],
    `Sec-WebSocket-Key: ${btoa("x".repeat(16))}`,
    ...[`Sec-WebSocket-Protocol: ${protocol}`, "", ""],
  ];
  await conn.write(new TextEncoder().encode(request.join("\r\n")));
  const answer = new Uint8Array(1024);
  const length = await conn.read(answer) ?? 0;
  const text = new TextDecoder().decode(answer.subarray(0, length));
  return text.split("\r\n")[0] ?? "";
}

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

/** Starts a web server that closes with its listener. */
async function serve(address: Address): Promise<Listener> {
  const server = createServer((_, response) => void response.end("page"));
  const { hostname, port } = new URL(address);
  await new Promise<void>((resolve) =>
    server.listen(Number(port), hostname, resolve)
  );
  const bound = server.address();
  if (typeof bound !== "object" || bound === null) throw new Error("No port");
  const listener = webSocketListener(`ws://${hostname}:${bound.port}`);
  server.on("upgrade", listener.handleUpgrade);
  const close = async (): Promise<void> => {
    server.close(); // Its callback would wait for the open connections.
    await listener.close();
  };
  return {
    address: listener.address,
    close,
    [Symbol.asyncIterator]: () => listener[Symbol.asyncIterator](),
    [Symbol.asyncDispose]: close,
  };
}
