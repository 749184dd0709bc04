/** Serves the dashboard from the command line. `node:http` works in all runtimes. */
import type { Node } from "@devts/node";
import { createServer, type IncomingMessage } from "node:http";
import { readBody } from "./body.ts";
import { inspect } from "./mod.ts";

/** The headers that the handler reads. */
const HEADERS = [
  "authorization",
  "origin",
  "sec-fetch-site",
  "x-devts",
  "x-forwarded-host",
];

/** A web server on this machine. Disposing it closes all connections. */
export interface PageServer extends Disposable {
  /** The address of the page. */
  readonly url: string;
}

/**
 * Serves the dashboard of a node, with actions. Without a credential, it creates one, which is the path of its address:
 * browsers then ask for nothing, and other users of the machine cannot guess it.
 */
export async function servePage<E extends object>(
  node: Node<E>,
  port: number,
  given?: string,
): Promise<PageServer> {
  const credential = given ?? crypto.randomUUID();
  const handler = inspect(node, { credential, allowActions: true });
  const server = createServer(async (message, reply) => {
    if (given === undefined) {
      message.headers.authorization = `Bearer ${message.url?.split("/")[1]}`;
    }
    // A rejection would end the process.
    const { status, headers, body } = await answer(handler, message)
      .catch((error) => ({ status: 500, headers: [], body: `${error}\n` }));
    reply.writeHead(status, Object.fromEntries(headers)).end(body);
  });
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  // Later, a connection that cannot be accepted must not end the process.
  server.on("error", reject);
  server.listen(port, "127.0.0.1", resolve);
  await promise;
  const address = server.address();
  const actual = typeof address === "object" ? address?.port : port;
  return {
    url: `http://127.0.0.1:${actual}/${
      given === undefined ? `${credential}/` : ""
    }`,
    [Symbol.dispose]() {
      server.close();
      server.closeAllConnections();
    },
  };
}

/** Passes a request of `node:http` to a handler. */
async function answer(
  handler: ReturnType<typeof inspect>,
  message: IncomingMessage,
): Promise<
  { status: number; headers: Iterable<[string, string]>; body: string }
> {
  const { url = "/", method = "GET", headers, socket } = message;
  const host = `http://${headers.host ?? "localhost"}`;
  const passed = Object.fromEntries(
    HEADERS.map((name) => [name, String(headers[name] ?? "")]),
  );
  let request: Request;
  try {
    request = new Request(url.startsWith("/") ? host + url : url, {
      method,
      headers: passed,
      body: method === "POST" ? await readBody(message) : null,
    });
  } catch {
    return { status: 400, headers: [], body: "The request is malformed.\n" };
  }
  const remoteAddr = { hostname: socket.remoteAddress ?? "" };
  const response = await handler(request, { remoteAddr });
  const { status } = response;
  return { status, headers: response.headers, body: await response.text() };
}
