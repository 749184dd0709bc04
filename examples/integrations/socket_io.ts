/**
 * A chat server with Socket.IO. Clients of several such servers talk to each other without Redis.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 --allow-env --allow-read examples/integrations/socket_io.ts            # prints its cluster port and its host port
 * deno run --allow-net=127.0.0.1 --allow-env --allow-read examples/integrations/socket_io.ts 7946 8000  # joins at cluster port 7946, serves on host port 8000
 * ```
 *
 * In a project of your own, it needs `npm install socket.io socket.io-adapter`.
 *
 * @module
 */
import { once } from "node:events";
import { createServer } from "node:http";
import { createNode, type Node } from "@devts/devts";
import { devtsAdapter } from "@devts/devts/adapters/socket.io";
import { Server } from "socket.io";
import { ClusterAdapter } from "socket.io-adapter";
import {
  type Arguments,
  NODE_OPTIONS,
  nodeArguments,
  portOf,
  type Usage,
} from "../lib/arguments.ts";
import { interrupted, run } from "../lib/program.ts";

/** Creates a chat server with rooms. Call it before the node joins the cluster. */
export function chatServer(node: Node): Server {
  const io = new Server();
  // With Redis, this line was: io.adapter(createAdapter(pubClient, subClient));
  io.adapter(devtsAdapter(node, ClusterAdapter));
  io.on("connection", (socket) => {
    socket.on("enter", (room: string, entered: () => void) => {
      socket.join(room);
      entered();
    });
    socket.on("say", (room: string, text: string) => {
      io.to(room).emit("said", text);
    });
  });
  return io;
}

/** Serves a chat on a host port; 0 selects a free one. Resolves to the port. */
export async function listen(io: Server, port: number): Promise<number> {
  const server = createServer();
  io.attach(server);
  server.listen(port, "127.0.0.1");
  await once(server, "listening");
  const address = server.address();
  return typeof address === "object" && address ? address.port : port;
}

const USAGE: Usage = {
  synopsis: "integrations/socket_io.ts [cluster port] [host port]",
  permissions: "--allow-net=127.0.0.1 --allow-env --allow-read",
  about: "A chat server for clients of Socket.IO: they send `enter` and `say`.",
  positional: 2,
  options: NODE_OPTIONS,
};

async function main(args: Arguments): Promise<void> {
  const { options, listen: address, entries } = await nodeArguments(args);
  const hostPort = portOf(args.positional[1] ?? "0", "The host port");
  const stop = interrupted();
  const node = createNode(options);
  const io = chatServer(node);
  await node.listen(address);
  await node.join(...entries);
  const port = await listen(io, hostPort);
  console.log(`serves on http://127.0.0.1:${port}/ (host port ${port})`);
  await stop;
  await io.close();
  await node.close(); // leaves the cluster
}

if (import.meta.main) await run(USAGE, main);
