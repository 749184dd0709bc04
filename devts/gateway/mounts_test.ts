/** The gateway in each web server, over real connections. */
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { assertEquals } from "@std/assert";
// @ts-types="@types/express"
import express from "express";
import Fastify from "fastify";
import { Hono } from "hono";
import { readUntil, startApp, until } from "./_app.ts";
import type { Gateway } from "./mod.ts";

interface Mounted extends AsyncDisposable {
  readonly port: number;
}

async function listening(server: Server): Promise<Mounted> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    port: Object(server.address()).port,
    async [Symbol.asyncDispose](): Promise<void> {
      server.closeAllConnections();
      await once(server.close(), "close");
    },
  };
}

function served(
  handler: (request: Request) => Response | Promise<Response>,
): Mounted {
  const options = { hostname: "127.0.0.1", port: 0, onListen() {} };
  const server = Deno.serve(options, handler);
  return {
    port: server.addr.port,
    [Symbol.asyncDispose]: () => server.shutdown(),
  };
}

const MOUNTS: Record<string, (api: Gateway) => Mounted | Promise<Mounted>> = {
  "Deno.serve": served,
  Hono: (api) => served(new Hono().all("/api/*", (c) => api(c.req.raw)).fetch),
  "node:http": (api) => listening(createServer(api.node)),
  Express: (api) => listening(createServer(express().use("/api", api.node))),
  "Express with a parser": (api) =>
    listening(
      createServer(express().use(express.json()).use("/api", api.node)),
    ),
  async Fastify(api): Promise<Mounted> {
    const app = Fastify().all("/api/*", api.node);
    await app.ready();
    return await listening(app.server);
  },
};

for (const [name, mount] of Object.entries(MOUNTS)) {
  Deno.test(`the gateway mounts in ${name}`, async () => {
    await using app = await startApp({ limits: { body: 1_000 } });
    await using server = await mount(app.handler);
    const room = `http://127.0.0.1:${server.port}/api/objects/rooms/a%2F%C3%BC`;
    const headers = {
      authorization: "ada",
      "content-type": "application/json",
    };
    const say = (line: string): Promise<Response> =>
      fetch(`${room}/say`, { method: "POST", headers, body: `["${line}"]` });
    const events = await fetch(`${room}/events`, { headers });
    await readUntil(events, "event: start\ndata: []\n\n");
    await app.handler.recheck();
    assertEquals(await (await say("é")).json(), { result: 1 });
    await readUntil(events, 'event: event\ndata: "ada: é"\n\n');
    assertEquals(await app.rooms.get("a/ü").lines(), ["ada: é"]);
    const large = await say("x".repeat(2_000));
    assertEquals((await large.json()).error.code, "too_large");
    await events.body?.cancel();
    await until(() => app.handler.counters.watches === 0);

    // A reader that never reads
    using stalled = await Deno.connect({ port: server.port });
    await stalled.write(new TextEncoder().encode(
      "GET /api/objects/rooms/b/events HTTP/1.1\r\nhost: a\r\nauthorization: ada\r\n\r\n",
    ));
    await until(() => app.handler.counters.watches === 1);
    await until(async () => {
      await app.rooms.get("b").shout(500_000);
      return app.handler.counters.errors.too_slow === 1;
    });
    assertEquals(app.handler.counters.watches, 0);
    assertEquals(app.errors, []);
  });
}
