/**
 * A web application on a node: it uses Hono, and its key/value store is the same on every
 * node that runs it.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 examples/events/web.ts            # prints its cluster port and its host port
 * deno run --allow-net=127.0.0.1 examples/events/web.ts 7946 8000  # joins at cluster port 7946, serves on host port 8000
 * ```
 *
 * In a project of your own, it needs `npm install @hono/node-server hono`.
 *
 * @module
 */
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import {
  type Behaviour,
  createNode,
  type Node,
  type Scope,
} from "@devts/devts";
import { map, type ReplicatedMap } from "@devts/devts/state";
import type { Storage } from "@devts/devts/storage";
import { getRequestListener } from "@hono/node-server";
import { Hono } from "hono";
import {
  type Arguments,
  NODE_OPTIONS,
  nodeArguments,
  portOf,
  type Usage,
} from "../lib/arguments.ts";
import { dataOption, storageIn, storedIn } from "../lib/data.ts";
import { interrupted, run } from "../lib/program.ts";

/** The events of web nodes. The parameter is the data, and the result is the reply. */
export interface WebEvents {
  /** Returns the text that it gets. */
  "test_event"(text: string): string;
  /** A text for all other nodes. */
  "test_broadcast"(text: string): void;
}

/**
 * Creates a key/value store with a copy on every node that uses it. If two nodes set the
 * same name, the later write wins on all nodes, also after a partition.
 *
 * @param storage Stores the entries across restarts. Without it, they are only in memory.
 */
export function store(
  storage: Storage | null = null,
): Behaviour<Store> {
  return (scope) => new Store(scope, storage);
}

/** The store on one node. */
export class Store {
  readonly #scope: Scope;
  readonly #entries: ReplicatedMap<string>;

  /** Creates the store on a node, which may have other behaviours. */
  constructor(scope: Scope, storage: Storage | null) {
    this.#scope = scope;
    this.#entries = scope.use("entries", map<string>(storedIn(storage)));
    this.#entries.watch(({ key, value, isLocal }) => {
      if (!isLocal) console.log(`store: ${JSON.stringify([key, value])}`);
    });
  }

  /** Resolves once the stored entries have been read. */
  get ready(): Promise<void> {
    return this.#entries.ready;
  }

  /** Sets a value on all nodes with a store; resolves to the number of other nodes. */
  async set(name: string, value: string): Promise<number> {
    await this.#entries.set(name, value);
    return this.#scope.members.size;
  }

  /** Returns all entries as an object. */
  dump(): Record<string, string> {
    // Types are not checked at run time, and other nodes may have stored anything.
    return Object.fromEntries(
      [...this.#entries.entries()].filter(([, value]) =>
        typeof value === "string"
      ),
    );
  }

  /** Resolves once this node has the entries of the others. */
  async fetch(): Promise<void> {
    await this.#entries.sync();
    console.log(`store: fetched, ${this.#entries.size} in all`);
  }
}

/** Creates the web application. It uses the node and the store, which do not depend on it. */
export function webApp(node: Node<WebEvents>, store: Store): Hono {
  node.on("test_event", (text) => `test_event says ${text}`);
  node.on("test_broadcast", (text, { from }) => {
    console.log(`test_broadcast from "${from}": ${JSON.stringify(text)}`);
  });

  const app = new Hono();
  app.get("/", async (context) => {
    // A node can send requests to itself, and gets the reply in the same way.
    const reply = await node.request(node.id, "test_event", "hello");
    await node.emit("test_broadcast", reply);
    return context.text(reply);
  });
  app.get("/store", (context) => context.json(store.dump()));
  app.get("/set/:name/:value", async (context) => {
    const { name, value } = context.req.param();
    const nodes = await store.set(name, value);
    return context.json({ name, value, nodes });
  });
  return app;
}

const USAGE: Usage = {
  synopsis: "events/web.ts [cluster port] [host port]",
  permissions: "--allow-net=127.0.0.1",
  about:
    "A web application beside a node: GET /, GET /store, GET /set/NAME/VALUE.\n" +
    "It joins the cluster at the cluster port, or starts one, and serves on the host\n" +
    "port (any free one if left out).",
  positional: 2,
  options: { ...NODE_OPTIONS, ...dataOption },
};

async function main(args: Arguments): Promise<void> {
  const { options, listen, entries: others } = await nodeArguments(args);
  const hostPort = portOf(args.positional[1] ?? "0", "The host port");
  const stop = interrupted();

  const node = createNode<WebEvents>(options);
  const entries = node.use("store", store(await storageIn(args, "web.db")));
  const app = webApp(node, entries);
  await entries.ready;
  await node.listen(listen);
  await node.join(...others);
  await entries.fetch();

  // Serves only after the store is complete.
  const server = await serve(app.fetch, hostPort);
  await stop;
  server.close();
  await node.close(); // leaves the cluster
}

/** Answers requests on a host port; 0 selects a free one. Resolves once the port is open. */
export async function serve(
  answer: (request: Request) => Response | Promise<Response>,
  hostPort: number,
): Promise<Server> {
  const server = createServer(getRequestListener(answer));
  server.listen(hostPort, "127.0.0.1");
  try {
    await once(server, "listening");
  } catch (cause) {
    throw new Error(
      `Cannot serve on host port ${hostPort}: it is in use; choose another`,
      { cause },
    );
  }
  const address = server.address();
  const port = typeof address === "object" ? address?.port : hostPort;
  console.log(`serves on http://127.0.0.1:${port}/ (host port ${port})`);
  return server;
}

if (import.meta.main) await run(USAGE, main);
