import { assertEquals } from "@std/assert";
import { io as connect, type Socket } from "socket.io-client";
import { start } from "./_process.ts";

/** Starts a server as a process, and connects a client to it. */
async function server(args: readonly string[]) {
  const permissions = ["--allow-net=127.0.0.1", "--allow-env", "--allow-read"];
  const process = start("integrations/socket_io.ts", args, { permissions });
  const [, clusterPort = ""] = await process.line(/cluster port (\d+)/);
  const [, port = ""] = await process.line(/host port (\d+)/);
  const client: Socket = connect(`http://127.0.0.1:${port}`, {
    transports: ["websocket"],
  });
  return { process, clusterPort, client };
}

Deno.test("socket_io.ts connects the clients of two servers", async () => {
  const one = await server([]);
  await using _one = one.process;
  const two = await server([one.clusterPort]);
  await using _two = two.process;
  await one.process.line(/joined/);

  const heard = new Promise((resolve) => two.client.once("said", resolve));
  await two.client.emitWithAck("enter", "tea");
  await one.client.emitWithAck("enter", "tea");
  one.client.emit("say", "tea", "hello");
  assertEquals(await heard, "hello");

  for (const { client, process } of [one, two]) {
    client.disconnect();
    process.kill("SIGTERM");
    assertEquals((await process.status).code, 0);
  }
});
