/** Tests which web pages can open a WebSocket to a node. */
import { propertiesOf } from "@devts/node/internal";
import { createNode, type NodeOptions } from "@devts/devts";
import { createSecret } from "@devts/protocol/secret";
import { type Connection, wrapTransport } from "@devts/transport";
import {
  websocket,
  webSocketListener,
  type WebSocketOptions,
} from "@devts/transport/websocket";
import { assertEquals, assertStringIncludes } from "@std/assert";
import { createServer } from "node:http";

const ELSEWHERE = "https://elsewhere.example";

/** Ways in which a node gets WebSockets, each with the port on which it does. */
const WAYS: Record<string, (options: NodeOptions) => Promise<Served>> = {
  "a port of its own": async (options) => {
    const node = createNode(options);
    const address = await node.listen("ws://127.0.0.1:0/cluster");
    return { port: Number(new URL(address).port), close: () => node.close() };
  },
  "a server of node:http": async (options) => {
    const server = createServer();
    await new Promise<void>((listening) =>
      server.listen(0, "127.0.0.1", listening)
    );
    const port = Number(propertiesOf(server.address()).port);
    const listener = webSocketListener(`ws://127.0.0.1:${port}/cluster`);
    server.on("upgrade", listener.handleUpgrade);
    const node = createNode(options);
    await node.listen(listener);
    const close = async (): Promise<void> => {
      await node.close();
      await new Promise((closed) => server.close(closed));
    };
    return { port, close };
  },
  "Deno.serve": async (options) => {
    const where = { hostname: "127.0.0.1", port: 0, onListen: () => {} };
    const server = Deno.serve(
      where,
      (request, { remoteAddr }) => listener.upgrade(request, remoteAddr),
    );
    const { port } = server.addr;
    const listener = webSocketListener(`ws://127.0.0.1:${port}/cluster`);
    const node = createNode(options);
    await node.listen(listener);
    const close = async (): Promise<void> => {
      await node.close();
      await server.shutdown();
    };
    return { port, close };
  },
};

interface Served {
  readonly port: number;
  close(): Promise<void>;
}

for (const [name, serve] of Object.entries(WAYS)) {
  Deno.test(`a node without a secret refuses pages of other sites on ${name}`, async () => {
    const lines: string[] = [];
    const note = (line: string): void => void lines.push(line);
    const logger = { debug: note, info: note, warn: note, error: note };
    const { port, close } = await serve({
      cluster: "test",
      transport: websocket(),
      insecure: true,
      logger,
    });
    const own = `http://127.0.0.1:${port}`;
    assertEquals(await statusFor(port, ELSEWHERE), "403");
    assertEquals(await statusFor(port, "null"), "403");
    for (const origin of [own, "http://localhost:5173", null]) {
      assertEquals(await statusFor(port, origin), "101");
    }
    await close();
    assertStringIncludes(lines.join("\n"), `a page of "${ELSEWHERE}"`);
  });

  Deno.test(`a node with a secret lets pages of other sites authenticate on ${name}`, async () => {
    const { port, close } = await serve({ ...base(), secret: createSecret() });
    assertEquals(await statusFor(port, ELSEWHERE), "101");
    await close();
  });
}

Deno.test("a node without a secret accepts pages of the sites that it lists", async () => {
  const serve = WAYS["a port of its own"];
  const { port, close } = await serve!({
    ...base({ origins: [ELSEWHERE] }),
    insecure: true,
  });
  assertEquals(await statusFor(port, ELSEWHERE), "101");
  assertEquals(await statusFor(port, "https://other.example"), "403");
  await close();
});

Deno.test("a node with a plugin and a secret lets pages of other sites authenticate", async () => {
  const connection = (connection: Connection): Connection => connection;
  const { port, close } = await WAYS["a port of its own"]!({
    ...base(),
    secret: createSecret(),
    plugins: [(transport) => wrapTransport(transport, { connection })],
  });
  assertEquals(await statusFor(port, ELSEWHERE), "101");
  await close();
});

function base(options?: WebSocketOptions): NodeOptions {
  return { cluster: "test", logLevel: "none", transport: websocket(options) };
}

/** Asks for a WebSocket as a page does. Resolves to the status of the answer. */
async function statusFor(port: number, origin: string | null): Promise<string> {
  using conn = await Deno.connect({ hostname: "127.0.0.1", port });
  const request = [
    ...["GET /cluster HTTP/1.1", `Host: 127.0.0.1:${port}`],
    ...["Connection: Upgrade", "Upgrade: websocket"],
    ...["Sec-WebSocket-Version: 13", "Sec-WebSocket-Protocol: devts.1"],
    `Sec-WebSocket-Key: ${btoa("x".repeat(16))}`,
    ...origin === null ? ["", ""] : [`Origin: ${origin}`, "", ""],
  ];
  await conn.write(new TextEncoder().encode(request.join("\r\n")));
  const answer = new Uint8Array(1024);
  const length = await conn.read(answer) ?? 0;
  const text = new TextDecoder().decode(answer.subarray(0, length));
  return text.split(" ")[1] ?? "";
}
