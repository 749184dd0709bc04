/**
 * Browser pages as members of a cluster. This program serves a page and accepts the
 * WebSocket of the cluster on the same port. The page joins the cluster through that
 * WebSocket.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 --allow-read examples/events/browser.ts             # prints its cluster port and its host port
 * deno run --allow-net=127.0.0.1 --allow-read examples/events/browser.ts 7946 8000   # joins at cluster port 7946, serves on host port 8000
 * ```
 *
 * Open the page in two windows to chat. Pages can only dial, so the nodes relay their
 * messages (`hopRouter`). A second `browser.ts` that joins the first one serves more pages
 * of the same cluster.
 *
 * @module
 */
import { createNode, type Node } from "@devts/devts";
import { hopRouter } from "@devts/devts/routing/hop";
import { combine } from "@devts/devts/transport";
import { tcp } from "@devts/devts/transport/tcp";
import {
  websocket,
  type WebSocketListener,
  webSocketListener,
} from "@devts/devts/transport/websocket";
import {
  type Arguments,
  NODE_OPTIONS,
  nodeArguments,
  portOf,
  type Usage,
} from "../lib/arguments.ts";
import { interrupted, run } from "../lib/program.ts";
import type { PageEvents } from "./browser_page.ts";

const HOSTNAME = "127.0.0.1";
/** The path of the cluster's WebSocket. All other paths belong to the application. */
const PATH = "/cluster";

const HTML = `<!doctype html>
<meta charset="utf-8">
<title>A page that is a node</title>
<style>
  body { font: 16px/1.5 system-ui; max-width: 40em; margin: 2em auto; padding: 0 1em }
  input { font: inherit; width: 100%; box-sizing: border-box; padding: .3em }
</style>
<h1>A page that is a node</h1>
<p id="members">joining …</p>
<form id="form"><input id="text" placeholder="say something" autocomplete="off"></form>
<ul id="lines"></ul>
<script type="module" src="page.js"></script>
`;

/** A web application and the WebSocket of the cluster, on one port. */
export interface Site extends AsyncDisposable {
  /** The address of the page. */
  readonly url: string;
  /** The listener to pass to `node.listen`. */
  readonly listener: WebSocketListener;
}

/** Bundles the program of the page and its imports into one script. */
export async function bundlePage(): Promise<string> {
  const { errors, outputFiles } = await Deno.bundle({
    entrypoints: [import.meta.resolve("./browser_page.ts")],
    platform: "browser",
    write: false,
  });
  const [script] = outputFiles ?? [];
  if (script !== undefined) return script.text();
  const reasons = errors.map(({ text }) => text).join("; ");
  throw new Error(`Cannot bundle the page: ${reasons}`);
}

/** Serves the page on a host port; 0 selects a free one. */
export function serveSite(script: string, port: number): Site {
  const files = new Map([
    ["/", { type: "text/html; charset=utf-8", text: HTML }],
    ["/page.js", { type: "text/javascript; charset=utf-8", text: script }],
  ]);
  function handle(
    request: Request,
    { remoteAddr }: Deno.ServeHandlerInfo<Deno.NetAddr>,
  ): Response {
    const { pathname } = new URL(request.url);
    if (pathname === PATH) return listener.upgrade(request, remoteAddr);
    const file = files.get(pathname);
    if (file === undefined) return new Response("not found", { status: 404 });
    return new Response(file.text, { headers: { "content-type": file.type } });
  }
  const server = Deno.serve(
    { hostname: HOSTNAME, port, onListen: () => {} },
    handle,
  );
  const authority = `${HOSTNAME}:${server.addr.port}`;
  const listener = webSocketListener(`ws://${authority}${PATH}`);
  return {
    url: `http://${authority}/`,
    listener,
    async [Symbol.asyncDispose]() {
      await listener.close();
      await server.shutdown();
    },
  };
}

/** Creates a node that other nodes reach by TCP, and pages by WebSocket. */
export function siteNode(
  options: { readonly cluster: string; readonly id?: string },
): Node<PageEvents> {
  return createNode<PageEvents>({
    ...options,
    meta: "site",
    transport: combine(tcp(), websocket()),
    router: hopRouter(),
    // Pages join without a key, so everybody can. For a public site, admit them as guests.
    insecure: true,
  });
}

const USAGE: Usage = {
  synopsis: "events/browser.ts [cluster port] [host port]",
  permissions: "--allow-net=127.0.0.1 --allow-read",
  about:
    "A page that is a node. It joins the cluster at the cluster port, or starts one,\n" +
    "and serves the page on the host port (any free one if left out).",
  positional: 2,
  options: NODE_OPTIONS,
};

async function main(args: Arguments): Promise<void> {
  const { options, listen, entries } = await nodeArguments(args);
  const hostPort = portOf(args.positional[1] ?? "0", "The host port");
  const stop = interrupted();

  await using site = serveSite(await bundlePage(), hostPort);
  await using node = siteNode(options);
  node.on("say", (text, { from }) => console.log(`${from}: ${text}`));
  await node.listen(listen);
  await node.listen(site.listener);
  await node.join(...entries);
  console.log(`open ${site.url}`);
  await stop;
}

if (import.meta.main) await run(USAGE, main);
