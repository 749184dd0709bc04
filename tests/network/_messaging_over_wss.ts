// deno-lint-ignore-file no-console -- reports progress to the test

/**
 * Runs the messaging tests over WebSocket with TLS, where each node has a web server that
 * handles TLS: `_messaging_over_wss.ts FOLDER`. The folder has `cert.pem` and `key.pem`,
 * and the runtime must trust the certificate. Prints each test that passes.
 *
 * @module
 */
import type { Node } from "@devts/devts";
import { websocket, webSocketListener } from "@devts/transport/websocket";
import { type Events, MESSAGING, trio } from "./_messaging_suite.ts";

const [folder = "."] = Deno.args;
const cert = await Deno.readTextFile(`${folder}/cert.pem`);
const key = await Deno.readTextFile(`${folder}/key.pem`);

/** Starts a web server that passes its connections to a node. Resolves to its address. */
async function serve(
  node: Node<Events>,
  servers: AsyncDisposableStack,
): Promise<string> {
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, cert, key, onListen: () => {} },
    // Loopback addresses are announced only to nodes on the same machine.
    (request, { remoteAddr: { hostname, port } }) =>
      listener.upgrade(request, `ws://${hostname}:${port}`),
  );
  servers.defer(() => server.shutdown());
  const address = `wss://localhost:${server.addr.port}/cluster`;
  const listener = webSocketListener(address);
  return await node.listen(listener);
}

for (const [fact, holds] of Object.entries(MESSAGING)) {
  // The servers close after the nodes, since they wait for their connections.
  await using servers = new AsyncDisposableStack();
  await using stack = new AsyncDisposableStack();
  const options = { transport: websocket(), insecure: true };
  await holds(await trio(stack, options, (node) => serve(node, servers)));
  console.log(fact);
}
// The runtime keeps a timer of 15 s for each WebSocket that it has accepted.
Deno.exit(0);
