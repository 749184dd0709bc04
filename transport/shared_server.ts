/** Picks the requests for nodes on a server of `node:http` that has other WebSockets, too. */
import type { Socket } from "node:net";

/** Time after which a request that nobody answers is closed, in ms. */
const UNANSWERED = 10_000;

/** A listener of the event `upgrade`. */
type Handler = (...args: never[]) => unknown;

/** The part of a server of `node:http` that is used here. */
interface Server {
  listeners(event: "upgrade"): readonly Handler[];
}

/** Paths of the nodes, by the function that answers their requests. */
const paths = new WeakMap<Handler, string>();

/** Declares that a function answers the requests for a node at a path. */
export function answersAt(handler: Handler, path: string): void {
  paths.set(handler, path);
}

/** Returns true if a value is a socket of `node:net` or `node:tls`. */
export function isNodeSocket(value: object): value is Socket {
  return "remoteAddress" in value && "resume" in value && "write" in value;
}

/**
 * Returns true if a request is for `handler`. A server calls all its listeners for each request, so one
 * that is for another listener is left alone.
 *
 * @param url Path of the request. Without one, the program has chosen the handler.
 * @param isForNode `true` if the request offers the protocol of nodes.
 */
export function isFor(
  handler: Handler,
  socket: Socket,
  url: string | undefined,
  isForNode: boolean,
): boolean {
  const server: unknown = Reflect.get(socket, "server");
  const handlers = isServer(server) ? server.listeners("upgrade") : [];
  if (url === undefined || !handlers.includes(handler)) return true;
  if (isForNode && ownerOf(handlers, url) === handler) return true;
  if (handlers.length === 1) return true; // Nobody else would answer.
  closeIfUnanswered(socket);
  return false;
}

function isServer(value: unknown): value is Server {
  return typeof value === "object" && value !== null && "listeners" in value;
}

/** Returns the listener for the path of a request. A proxy may have removed or added a prefix. */
function ownerOf(
  handlers: readonly Handler[],
  url: string,
): Handler | undefined {
  const path = pathOf(url);
  const nodes = handlers.filter((handler) => paths.has(handler));
  const own = (handler: Handler): string => paths.get(handler) ?? "/";
  return nodes.find((handler) => own(handler) === path) ??
    nodes.find((handler) =>
      path === "/" || own(handler).endsWith(path) || path.endsWith(own(handler))
    );
}

function pathOf(url: string): string {
  return URL.parse(url, "http://host")?.pathname ?? "";
}

function closeIfUnanswered(socket: Socket): void {
  const { bytesWritten } = socket;
  const timer = setTimeout(() => {
    if (socket.bytesWritten === bytesWritten) socket.destroy();
  }, UNANSWERED);
  socket.once("close", () => clearTimeout(timer));
}
