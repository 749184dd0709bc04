/**
 * Finds the web servers of an application, so that it can answer their requests before it ends.
 * `Deno.serve` is wrapped for that; `node:http` reports its requests in all runtimes.
 */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { isPromise, propertiesOf } from "@devts/node/internal";

/** A server that accepts requests. */
interface WebServer {
  /** `true` if the server has opened WebSockets, which `stop` would close. */
  hasWebSockets: boolean;
  /**
   * Stops accepting connections. With `Deno.serve`, the result resolves when the last byte of all answers
   * is written.
   */
  stop(): unknown;
}

const servers = new Set<WebServer>();
/** Functions that end an open request of `Deno.serve`, which would keep its server from ending. */
const ends = new Set<() => void>();
/**
 * Time for which a connection stays open after an answer that keeps it, in ms. Its client may be
 * sending the next request, which would fail.
 */
const KEEP = 500;
/** Time in which the requests of connections arrive that were accepted last, in ms. */
const ARRIVE = 100;

/**
 * Requests that have no complete answer, except streams of events, with their server of `Deno.serve`. That
 * may have written only a part of an answer that it reports as complete.
 */
const requests = new Map<object, WebServer | null>();
/** When a client last got an answer that keeps its connection. */
let keptAt = -Infinity;
/** `true` if each answer ends its connection. */
let isEnding = false;
/** Resolves once there is no such request, if anybody waits for that. */
let allDone: PromiseWithResolvers<void> | undefined;
let isWatching = false;

/** The message that `node:http` publishes for each request. */
interface RequestStart {
  readonly server: Server;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

/** Watches the servers that the application starts from now on. */
export function watchWebServers(): void {
  if (isWatching) return;
  isWatching = true;
  if (typeof Deno !== "undefined") watchDeno();
  const known = new WeakSet();
  globalThis.process.getBuiltinModule("node:diagnostics_channel")
    .subscribe("http.server.request.start", (message) => {
      // The runtime publishes on this channel, and documents its message.
      const { server, request, response } = message as RequestStart;
      if (isEnding) endAfter(response);
      requests.set(response, null);
      response.once("close", () => {
        answered(response, response.getHeader("connection") !== "close");
      });
      forgetEvents(response);
      forgetOnClose(request.socket, response);
      if (known.has(server)) return;
      known.add(server);
      const entry = { hasWebSockets: false, stop: () => close(server) };
      servers.add(entry);
      server.once("close", () => servers.delete(entry));
    });
}

/** Lets each answer from now on end its connection, so that clients connect to other servers. */
export function endConnections(): void {
  isEnding = true;
  for (const request of requests.keys()) endAfter(request);
}

/**
 * Stops the servers without WebSockets, as the node may use these. Resolves once all requests have their
 * answers, which may still be on the way to the clients.
 */
export async function stopWebServers(): Promise<void> {
  const isBusy = requests.size > 0 || performance.now() - keptAt < KEEP;
  for (let rest; (rest = keptAt + KEEP - performance.now()) > 0;) {
    await pause(rest);
  }
  for (const server of servers) if (!server.hasWebSockets) server.stop();
  if (isBusy) await pause(ARRIVE);
  await allAnswered();
}

/**
 * Ends all WebSockets, streams of events, and requests without an answer. Resolves once the answers are
 * written that the application has ended.
 */
export async function endWebServers(): Promise<void> {
  for (const request of [...requests.keys()]) {
    if (Reflect.get(request, "writableEnded") === false) {
      answered(request, false);
    }
  }
  const stopped = new Map(
    [...servers].map((server) => [server, server.stop()]),
  );
  for (const end of ends) end();
  await Promise.race([allAnswered(), pause(ARRIVE)]);
  // `Deno.serve` has reported complete answers by now. Other streams may have no end.
  for (const [request, server] of [...requests]) {
    if (server === null) continue;
    stopped.delete(server);
    answered(request, false);
  }
  await Promise.all([...stopped.values(), allAnswered()]);
}

/** Resolves after a time in ms. */
export function pause(time: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, time));
}

async function allAnswered(): Promise<void> {
  if (requests.size > 0) await (allDone ??= Promise.withResolvers()).promise;
}

function answered(request: object, isKept: boolean): void {
  if (!requests.delete(request)) return;
  if (isKept) keptAt = performance.now();
  if (requests.size > 0) return;
  allDone?.resolve();
  allDone = undefined;
}

/**
 * Stops a server of `node:http` from accepting connections. Its method `close` alone would reset each
 * connection whose answer the application has ended, also if most of that is still to be written.
 */
async function close(server: { close(): unknown }): Promise<void> {
  // Bun resets them in any case.
  if ("Bun" in globalThis) await allAnswered();
  const ended = [...requests.keys()].filter((request) =>
    Reflect.get(request, "finished") === true
  );
  for (const answer of ended) Reflect.set(answer, "finished", false);
  server.close();
  for (const answer of ended) Reflect.set(answer, "finished", true);
}

/** Ends the connection of a request of `node:http` after the answer, if that has not begun. */
function endAfter(response: object): void {
  const { headersSent, setHeader } = propertiesOf(response);
  if (headersSent === false && typeof setHeader === "function") {
    Reflect.apply(setHeader, response, ["connection", "close"]);
  }
}

/** The part of a socket or a response of `node:http` that reports its end. */
interface Closing {
  once(event: "close", listener: () => void): unknown;
}

/** The open responses of each connection of `node:http`. */
const responsesOf = new WeakMap<Closing, Set<Closing>>();

/** Forgets a request once its connection closes. A pipelined response that waits for its turn emits no `close`. */
function forgetOnClose(socket: Closing, response: Closing): void {
  const responses = responsesOf.get(socket) ?? new Set();
  if (!responsesOf.has(socket)) {
    responsesOf.set(socket, responses);
    socket.once("close", () => {
      for (const open of responses) answered(open, false);
    });
  }
  responses.add(response);
  response.once("close", () => responses.delete(response));
}

/** Forgets a request of `node:http` once its answer begins as a stream of events. */
function forgetEvents(response: ServerResponse): void {
  const { writeHead } = response;
  Reflect.set(response, "writeHead", (...options: unknown[]): unknown => {
    const result: unknown = Reflect.apply(writeHead, response, options);
    // Node.js has headers that are passed to `writeHead` only in `_header`, and Bun has no such text.
    const { _header } = propertiesOf(response);
    const type = response.getHeader("content-type");
    if (isEndless(type ?? _header)) answered(response, false);
    return result;
  });
}

/** Returns true for the `Content-Type` of a stream of events: its client connects again after the end. */
function isEndless(type: unknown): boolean {
  return String(type).includes("text/event-stream");
}

function watchDeno(): void {
  // Reading `Deno.serve` loads it, which takes some milliseconds.
  const { get, configurable } =
    Object.getOwnPropertyDescriptor(Deno, "serve") ?? {};
  if (get === undefined || !configurable) return;
  const load = (): typeof Deno.serve =>
    new Proxy(get.call(Deno), {
      apply(serve, self, options: unknown[]) {
        const entry: WebServer = {
          hasWebSockets: false,
          stop: () => server.shutdown(),
        };
        const watched = options.map((option) => {
          if (typeof option === "function") {
            return watchedHandler(option, entry);
          }
          const { handler } = propertiesOf(option);
          if (typeof handler !== "function") return option;
          return {
            ...propertiesOf(option),
            handler: watchedHandler(handler, entry),
          };
        });
        const server: Deno.HttpServer = Reflect.apply(serve, self, watched);
        servers.add(entry);
        const forget = (): void => void servers.delete(entry);
        server.finished.then(forget, forget);
        return server;
      },
    });
  let serve: typeof Deno.serve | undefined;
  Object.defineProperty(Deno, "serve", {
    configurable: true,
    enumerable: true,
    get: () => serve ??= load(),
    set: (value) => serve = value,
  });
}

/** Wraps a handler of `Deno.serve`, so that its requests are known until they are answered. */
function watchedHandler(
  handler: CallableFunction,
  server: WebServer,
): Deno.ServeHandler {
  return (request, info) => {
    const finish = watchRequest(info, server);
    const end = (response: Response): Response => {
      const { status } = propertiesOf(response);
      if (status === 101) server.hasWebSockets = true;
      return status === 101 ? response : finish(response);
    };
    const response = handler(request, info);
    if (!isPromise(response)) return end(response);
    return new Promise((resolve, reject) => {
      response.then(end).then(resolve, reject);
      const headers = { connection: "close" };
      onEnd(info, () => resolve(new Response(null, { status: 503, headers })));
    });
  };
}

/** Returns a function that gets the answer of the application, and returns the one for the client. */
function watchRequest(
  info: Deno.ServeHandlerInfo,
  server: WebServer,
): (response: Response) => Response {
  let isKept = true;
  const done = (): void => answered(info, isKept);
  requests.set(info, server);
  info.completed.then(done, done);
  return (response) => {
    isKept = !isEnding;
    if (isEndless(response.headers.get("content-type"))) {
      answered(info, false);
      return copyOf(response, endable(response, info));
    }
    return isEnding ? copyOf(response, response.body) : response;
  };
}

/** Returns an answer with another body. From the signal on, it ends its connection. */
function copyOf(response: Response, body: ReadableStream | null): Response {
  const headers = new Headers(response.headers);
  if (isEnding) headers.set("connection", "close");
  const { status, statusText } = response;
  return new Response(body, { status, statusText, headers });
}

/** Returns a stream of events that {@linkcode endWebServers} can end. */
function endable(
  { body }: Response,
  info: Deno.ServeHandlerInfo,
): ReadableStream | null {
  return body && body.pipeThrough(
    new TransformStream({
      start: (controller) => onEnd(info, () => controller.terminate()),
    }),
  );
}

/** Lets {@linkcode endWebServers} call a function if the request is still open. */
function onEnd({ completed }: Deno.ServeHandlerInfo, end: () => void): void {
  const forget = (): void => void ends.delete(end);
  ends.add(end);
  completed.then(forget, forget);
}
