import { assertEquals, assertRejects } from "@std/assert";
import { sockets } from "./runtime_sockets.ts";
import { ConnectionError } from "./types.ts";
import { websocket } from "./websocket.ts";
import { UpgradingListener } from "./websocket_listener.ts";
import { SocketServer } from "./websocket_server.ts";

/** A listener that is closed between a request and its answer. */
class ClosingListener extends UpgradingListener {
  readonly events: string[] = [];

  override admits(): boolean {
    queueMicrotask(() => this.close().then(() => this.events.push("closed")));
    return true;
  }

  override async take(
    ...args: Parameters<UpgradingListener["take"]>
  ): Promise<void> {
    await super.take(...args);
    this.events.push("released the socket");
  }
}

Deno.test("a listener closes only after the socket of a request that it is answering", async () => {
  const { listen } = await sockets();
  const port = await listen({ hostname: "127.0.0.1", port: 0 });
  const address = `ws://127.0.0.1:${port.addr.port}`;
  const options = { maxMessage: 1024, origins: [] };
  const listener = new ClosingListener(address, options);
  listener.server = new SocketServer(port, "/", listener);

  await using dialled = await websocket().connect(address);
  await listener.close();
  assertEquals(listener.events, ["released the socket", "closed"]);
  await assertRejects(() => dialled.receive(), ConnectionError);
});
