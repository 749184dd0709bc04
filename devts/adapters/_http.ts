/** Sends requests to applications of each framework, for tests. */
import { once } from "node:events";
// @ts-types="@types/express"
import type { Express } from "express";
import type { FastifyInstance } from "fastify";
import type { Hono } from "hono";

/** A running application. */
export interface App extends AsyncDisposable {
  request(path: string, headers?: Record<string, string>): Promise<Response>;
}

/** Starts an application of Express on a free port. */
export async function expressServer(app: Express): Promise<App> {
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = server.address();
  const port = typeof address === "object" ? address?.port : 0;
  return {
    request: (path, headers = {}) =>
      fetch(`http://127.0.0.1:${port}${path}`, { headers }),
    async [Symbol.asyncDispose](): Promise<void> {
      server.closeAllConnections();
      await once(server.close(), "close");
    },
  };
}

/** Wraps an application of Fastify. */
export function fastifyServer(app: FastifyInstance): App {
  return {
    async request(url, headers = {}): Promise<Response> {
      const reply = await app.inject({ url, headers });
      const fields = Object.entries(reply.headers)
        .map(([name, value]): [string, string] => [name, String(value)]);
      const status = reply.statusCode;
      return new Response(reply.body, { status, headers: fields });
    },
    [Symbol.asyncDispose]: async () => void await app.close(),
  };
}

/** Wraps an application of Hono. */
export function honoServer(app: Pick<Hono, "request">): App {
  return {
    request: async (path, headers = {}) => await app.request(path, { headers }),
    [Symbol.asyncDispose]: () => Promise.resolve(),
  };
}
