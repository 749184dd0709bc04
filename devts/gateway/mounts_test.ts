/** The gateway in each web server with its usual middleware, over real connections. */
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { assert, assertEquals, assertMatch } from "@std/assert";
import { propertiesOf } from "@devts/node/internal";
import fastifyCookie from "@fastify/cookie";
import fastifySession from "@fastify/session";
// @ts-types="@types/express"
import express, { type RequestHandler } from "express";
// @ts-types="@types/express-session"
import session from "express-session";
import Fastify, { type FastifyInstance } from "fastify";
import { Hono } from "hono";
import { cors } from "hono/cors";
import { secureHeaders } from "hono/secure-headers";
import { client } from "../client/mod.ts";
import { type App, Heard, readUntil, startApp, until } from "./_app.ts";
import type { Gateway } from "./mod.ts";

interface Mounted extends AsyncDisposable {
  readonly port: number;
}

async function listening(server: Server): Promise<Mounted> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    port: Number(propertiesOf(server.address()).port),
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

function inExpress(
  api: Gateway,
  ...middleware: RequestHandler[]
): Promise<Mounted> {
  // With this setting, it does not print the errors of its parsers.
  const app = express().set("env", "test");
  for (const one of middleware) app.use(one);
  return listening(createServer(app.use("/api", api.node)));
}

async function inFastify(app: FastifyInstance): Promise<Mounted> {
  await app.ready();
  return await listening(app.server);
}

/** Those whose name ends with "headers" have a middleware that sets `x-frame-options`. */
const MOUNTS: Record<string, (api: Gateway) => Mounted | Promise<Mounted>> = {
  "Deno.serve": served,
  Hono: (api) => served(new Hono().all("/api/*", (c) => api(c.req.raw)).fetch),
  "Hono with a log of bodies, and headers": (api) =>
    served(
      new Hono().use(cors(), secureHeaders(), async (c, next) => {
        await c.req.json().catch(() => {});
        await next();
      }).all("/api/*", (c) => api(c.req.raw, c)).fetch,
    ),
  "node:http": (api) => listening(createServer(api.node)),
  Express: (api) => inExpress(api),
  "Express with parsers, and headers": (api) =>
    inExpress(
      api,
      express.json(),
      express.urlencoded(),
      express.text(),
      (_, response, next) => {
        response.setHeader("x-frame-options", "DENY");
        next();
      },
    ),
  "Express with a lenient parser": (api) =>
    inExpress(api, express.json({ strict: false, type: "*/*" })),
  "Express with a parser of text": (api) =>
    inExpress(api, express.text({ type: "*/*" })),
  "Express with a parser of bytes": (api) =>
    inExpress(api, express.raw({ type: "*/*" })),
  Fastify: (api) => inFastify(Fastify().all("/api/*", api.node)),
  "Fastify with an async handler, and headers": (api) =>
    inFastify(
      Fastify()
        .addHook("onSend", async (_, reply) =>
          void await Promise.resolve(
            reply.header("x-frame-options", "DENY").raw,
          ))
        .all(
          "/api/*",
          async (request, reply) => await api.node(request, reply),
        ),
    ),
};

const JSON_TYPE = "application/json";
const FORM = "application/x-www-form-urlencoded";
const REFUSED = Symbol("refused");
/** The type and the body of an event, the value that must arrive, and whether a mount may refuse it instead. */
const REQUESTS: readonly (readonly [
  string,
  string | Uint8Array<ArrayBuffer>,
  unknown,
  mayRefuse?: true,
])[] = [
  [JSON_TYPE, '{"a": ["123", 1.5, null, "é😀"]}', {
    a: ["123", 1.5, null, "é😀"],
  }],
  [`${JSON_TYPE}; charset=utf-8`, "[9007199254740991, 6e23]", [
    9007199254740991,
    6e23,
  ]],
  [JSON_TYPE, '["\uFFFD"]', ["\uFFFD"]],
  [JSON_TYPE, '{"title": "caf\\ufffd"}', { title: "caf\uFFFD" }],
  [JSON_TYPE, '[ "\uFFFD" ]', ["\uFFFD"]],
  ["text/plain", '"123"', "123", true],
  ["text/plain", "123", 123, true],
  [JSON_TYPE, '"123"', "123", true],
  [JSON_TYPE, '"{}"', "{}", true],
  [JSON_TYPE, "null", null, true],
  [FORM, '{"code":"A+1&b=%41"}', { code: "A+1&b=%41" }, true],
  [FORM, '["hello"]', ["hello"], true],
  [JSON_TYPE, "[9007199254740993]", REFUSED],
  [JSON_TYPE, "[10000000000000001]", REFUSED],
  [JSON_TYPE, "[123456789012345678901234567890]", REFUSED],
  [JSON_TYPE, "[1e999]", REFUSED],
  [JSON_TYPE, Uint8Array.of(0x5b, 0x22, 0xe9, 0x22, 0x5d), REFUSED],
  [
    `${JSON_TYPE}; charset=iso-8859-1`,
    Uint8Array.of(0x5b, 0x22, 0xe9, 0x22, 0x5d),
    ["é"],
    true,
  ],
  [JSON_TYPE, '{"\\ud800":1}', REFUSED],
  [JSON_TYPE, '{"__proto__":{"isAdmin":true}}', REFUSED],
  [JSON_TYPE, "{", REFUSED],
];
/** Values that the typed client gets through each mount. */
const VALUES = [
  "123",
  "",
  123,
  null,
  undefined,
  { a: ["\uFFFD", 2 ** 60] },
  new Date(5),
  new Map([["a", 1n]]),
];

for (const [name, mount] of Object.entries(MOUNTS)) {
  Deno.test(`a value arrives as it was sent, or is refused, in ${name}`, async () => {
    await using app = await startApp();
    await using server = await mount(app.handler);
    const url = `http://127.0.0.1:${server.port}/api`;
    const expected: unknown[] = [];
    for (const [type, body, value, mayRefuse] of REQUESTS) {
      const headers = { authorization: "ada", "content-type": type };
      const response = await fetch(`${url}/events/any`, {
        method: "POST",
        headers,
        body,
      });
      const what = `${type} ${body}: ${response.status} ${await response
        .text()}`;
      assert(
        response.ok
          ? value !== REFUSED
          : response.status < 500 && (mayRefuse || value === REFUSED),
        what,
      );
      if (response.ok) expected.push(value);
    }
    const api = client<App["handler"]>(url, {
      headers: { authorization: "ada" },
    });
    for (const value of VALUES) await api.any.emit(value);
    await until(() => app.received.length >= expected.length + VALUES.length);
    assertEquals([app.received, app.errors], [[...expected, ...VALUES], []]);
  });

  Deno.test(`calls and watches work in ${name}`, async () => {
    await using app = await startApp({
      limits: { body: 1_000, recheck: 600_000 },
    });
    await using server = await mount(app.handler);
    const room = `http://127.0.0.1:${server.port}/api/objects/rooms/a%2F%C3%BC`;
    const headers = { authorization: "ada", "content-type": JSON_TYPE };
    const say = (line: string): Promise<Response> =>
      fetch(`${room}/say`, { method: "POST", headers, body: `["${line}"]` });
    const events = await fetch(`${room}/events`, { headers });
    await readUntil(events, "event: start\ndata: []\n\n");
    await app.handler.recheck();
    const said = await say("é");
    assertEquals(await said.json(), { result: 1 });
    for (const { headers } of [said, events]) {
      assertEquals(headers.has("x-frame-options"), name.endsWith("headers"));
    }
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

Deno.test("a server of node:http closes after its node, although a client keeps asking", async () => {
  await using app = await startApp();
  const server = createServer(app.handler.node);
  server.keepAliveTimeout = 600_000;
  const { port } = await listening(server);
  const heard = new Heard();
  const api = client<App["handler"]>(`http://127.0.0.1:${port}`, {
    headers: { authorization: "ada" },
  });
  using _ = { [Symbol.dispose]: api.rooms("a").watch(heard) };
  await heard.is("open");
  await Promise.all([once(server.close(), "close"), app.node.drain()]);
});

/** Returns the size of the heap after a collection, in bytes. */
function heap(): number {
  setFlagsFromString("--expose-gc");
  const collect: () => void = runInNewContext("gc");
  collect();
  return Deno.memoryUsage().heapUsed;
}

Deno.test("watchers that are in the middle of a long event share one copy of it", async () => {
  await using app = await startApp({ limits: { recheck: 600_000 } });
  await using stops = new AsyncDisposableStack();
  const [count, length] = [40, 800_000];
  const readers: ReadableStreamDefaultReader<Uint8Array>[] = [];
  while (readers.length < count) {
    const { body } = await app.send("/objects/rooms/a/events");
    assert(body);
    readers.push(stops.adopt(body.getReader(), (one) => one.cancel()));
  }
  const before = heap();
  await app.rooms.get("a").shout(length);
  for (const reader of readers) {
    for (let taken = 0; taken < 1_000;) {
      const { value } = await reader.read();
      assert(value);
      taken += value.length;
    }
  }
  const growth = heap() - before;
  assert(growth < count * length / 2, `${growth} bytes`);
});

Deno.test("an idle connection of node:http does not keep its last message in memory", async () => {
  await using app = await startApp({ limits: { recheck: 600_000 } });
  await using server = await listening(createServer(app.handler.node));
  const [count, length] = [40, 800_000];
  const lengths: number[] = [];
  using stops = new DisposableStack();
  for (let at = 0; at < count; at++) {
    const url = `http://127.0.0.1:${server.port}/objects/rooms/a/events`;
    const answer = await fetch(url, { headers: { authorization: "ada" } });
    const abort = stops.adopt(new AbortController(), (one) => one.abort());
    lengths[at] = 0;
    answer.body?.pipeTo(
      new WritableStream({
        write: (part) => void (lengths[at] = part.length + (lengths[at] ?? 0)),
      }),
      abort,
    ).catch(() => {});
  }
  const before = heap();
  await app.rooms.get("a").shout(length);
  await until(() => lengths.every((one) => one > length));
  const growth = heap() - before;
  assert(growth < count * length / 2, `${growth} bytes`);
});

Deno.test("a body that a middleware has taken is the application's mistake, not the client's", async () => {
  await using app = await startApp();
  const request = new Request("http://a/events/any", {
    method: "POST",
    headers: { authorization: "ada" },
    body: "1",
  });
  await request.text();
  assertEquals((await app.handler(request)).status, 500);
  assertMatch(String(app.errors), /middleware has read the body/);
});

/** Mounts whose middleware lets pages of all origins send any header. */
const WITH_CORS: Record<string, (api: Gateway) => Mounted | Promise<Mounted>> =
  {
    Express: (api) =>
      inExpress(api, ({ headers }, response, next) => {
        response.setHeader("access-control-allow-origin", `${headers.origin}`);
        next();
      }),
    Fastify: (api) =>
      inFastify(
        Fastify().addHook("onRequest", ({ headers }, reply, done) => {
          reply.header("access-control-allow-origin", headers.origin);
          done();
        }).all("/api/*", api.node),
      ),
    Hono: (api) =>
      served(
        new Hono().use(cors()).all("/api/*", (c) => api(c.req.raw, c)).fetch,
      ),
  };

for (const [name, mount] of Object.entries(WITH_CORS)) {
  Deno.test(`a page cannot vouch for its origin behind a CORS middleware of ${name}`, async () => {
    await using app = await startApp({ origins: ["http://friend.test"] });
    await using server = await mount(app.handler);
    const statusFor = async (origin: string): Promise<number> => {
      const response = await fetch(
        `http://127.0.0.1:${server.port}/api/objects/rooms/a/now`,
        {
          method: "POST",
          headers: { authorization: "ada", origin, "devts-origin": origin },
        },
      );
      await response.text();
      return response.status;
    };
    assertEquals(await statusFor("http://other.test"), 403);
    assertEquals(await statusFor("http://friend.test"), 200);
  });
}

const secret = "a key of at least thirty-two characters";
/** Mounts whose rolling session has the user, with the routes `/login` and `/logout`. */
const WITH_SESSIONS: Record<string, (api: Gateway) => Promise<Mounted>> = {
  Express: (api) =>
    inExpress(
      api,
      session({
        secret,
        rolling: true,
        resave: false,
        saveUninitialized: false,
      }),
      express.Router()
        .get(
          "/login",
          ({ session }, response) =>
            void response.end(Object.assign(session, { user: "ada" }).user),
        )
        .get(
          "/logout",
          ({ session }, response) => void session.destroy(() => response.end()),
        ),
    ),
  Fastify(api): Promise<Mounted> {
    const app = Fastify();
    app.register(fastifyCookie).register(fastifySession, {
      secret,
      rolling: true,
      cookie: { secure: false },
    });
    app.get(
      "/login",
      ({ session }, reply) =>
        void reply.send(Object.assign(session, { user: "ada" }).user),
    );
    app.get("/logout", ({ session }) => session.destroy().then(() => ""));
    return inFastify(app.all("/api/*", api.node));
  },
};

for (const [name, mount] of Object.entries(WITH_SESSIONS)) {
  Deno.test(`a call renews the session of ${name}, and a watch ends with it`, async () => {
    const nameOf = (_: Request, context: unknown): unknown =>
      propertiesOf(propertiesOf(context).session).user;
    await using app = await startApp({ nameOf, limits: { recheck: 200 } });
    await using server = await mount(app.handler);
    const url = `http://127.0.0.1:${server.port}`;
    const cookieAfter = async (
      path: string,
      init?: RequestInit,
    ): Promise<string> => {
      const response = await fetch(url + path, init);
      assertEquals(response.status, 200, await response.text());
      return response.headers.get("set-cookie")?.split(";")[0] ?? "";
    };
    const headers = { cookie: await cookieAfter("/login") };
    assertEquals(
      await cookieAfter("/api/objects/rooms/a/now", {
        method: "POST",
        headers,
      }),
      headers.cookie,
    );
    const heard = new Heard();
    client<App["handler"]>(`${url}/api`, { headers }).rooms("a").watch(heard);
    await heard.is("open");
    await cookieAfter("/logout", { headers });
    await heard.is("closed 401");
  });
}
