/** Compares the session stores with the middlewares' own stores, option by option. */
import { assert, assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { memoryRegisters } from "@devts/node/coordination";
import { memoryStorage } from "@devts/node/storage";
import cookies from "@fastify/cookie";
import fastifySession, { type FastifySessionOptions } from "@fastify/session";
// @ts-types="@types/express"
import express from "express";
// @ts-types="@types/express-session"
import session from "express-session";
import fastify from "fastify";
import { Hono } from "hono";
import { MemoryStore, type Session, sessionMiddleware } from "hono-sessions";
import { type Sessions, sessions } from "../sessions/mod.ts";
import { type App, expressServer, fastifyServer, honoServer } from "./_http.ts";
import { expressSessionStore, fastifySessionStore } from "./express_session.ts";
import { honoSessionStore } from "./hono_sessions.ts";

const HOUR = 3_600_000;
const secret = "test".repeat(8);
/** A read-only field of Fastify's sessions, with a random value. */
const METADATA = "__fastifySessionMetadata";
/** Values that JSON carries, and codecs may not. */
const ODD = JSON.parse(
  '{"bom":"\\ufeffname","half":"a\\ud83d","quoted":"\\u0000json:\\"a\\"","big":1e300,"nested":{"__proto__":1,"":[null]}}',
);
/** The requests of one browser. Each is followed by one that shows the session. */
const STEPS =
  "show add odd login add remember reload forget logout add expire add".split(
    " ",
  );

/** Returns what a browser sees. `start` gets `null` to use the middleware's own store. */
async function visit(
  start: (all: Sessions | null) => App | Promise<App>,
  all: Sessions | null,
): Promise<string[]> {
  await using app = await start(all);
  const seen: string[] = [];
  let cookie = "";
  for (const step of STEPS.flatMap((step) => [step, "show"])) {
    const response = await app.request(`/${step}`, { cookie });
    const next = response.headers.getSetCookie().at(-1);
    // As a client that ignores the expiry, so that the store has to enforce it.
    cookie = next?.split(";")[0] ?? cookie;
    seen.push(`${step}: ${response.status} ${!!next} ${await response.text()}`);
  }
  return seen;
}

/** Adds a test that compares both stores with each of the options. */
function compare<O>(
  name: string,
  variants: readonly O[],
  start: (options: O, all: Sessions | null) => App | Promise<App>,
): void {
  Deno.test(`${name} behaves as the middleware's own store`, async () => {
    await using node = createNode({ cluster: "test", logLevel: "none" });
    const stored = { registers: memoryRegisters(), storage: memoryStorage() };
    const all = node.use("sessions", sessions(stored));
    for (const options of variants) {
      const run = (all: Sessions | null): App | Promise<App> =>
        start(options, all);
      const [ours, own] = [await visit(run, all), await visit(run, null)];
      assertEquals(ours, own, JSON.stringify(options));
    }
  });
}

/** The part of a session that Express and Fastify share. */
interface Shared {
  readonly cookie: {
    maxAge?: number | null | undefined;
    expires?: Date | null | undefined;
    originalMaxAge: number | null;
  };
}

/** Runs the steps that only change fields, and describes the session. */
function change(session: Shared, step: string): string {
  const cart: unknown = Reflect.get(session, "cart");
  if (step === "add") {
    Object.assign(session, { cart: [...Array.isArray(cart) ? cart : [], 1] });
  } else if (step === "odd") Object.assign(session, ODD);
  else if (step === "forget") Reflect.deleteProperty(session, "cart");
  else if (step === "remember") session.cookie.maxAge = 720 * HOUR;
  else if (step === "expire") session.cookie.expires = new Date(0);
  const hours = Math.round((session.cookie.originalMaxAge ?? 0) / HOUR);
  return JSON.stringify({
    ...session,
    cookie: Math.max(hours, -1),
    [METADATA]: undefined,
  });
}

compare<Partial<session.SessionOptions>>("expressSessionStore()", [
  {},
  { resave: true },
  { saveUninitialized: true },
  { rolling: true },
  { unset: "destroy" },
  { genid: () => "always the same" },
  { cookie: {} },
  { cookie: { maxAge: 1e15 } },
], (options, all) => {
  const app = express().use(session({
    secret,
    resave: false,
    saveUninitialized: false,
    cookie: { maxAge: HOUR },
    ...options,
    ...all && { store: expressSessionStore(all, session.Store) },
  }));
  app.get("/:step", (request, response) => {
    const { step } = request.params;
    const reply = (): void => void response.send(change(request.session, step));
    const { cookie: _, ...old } = request.session;
    if (step === "login") {
      request.session.regenerate(() => {
        Object.assign(request.session, old, { user: "ada" });
        request.session.save(reply);
      });
    } else if (step === "reload") request.session.reload(reply);
    else if (step !== "logout") reply();
    else if (options.unset) {
      Reflect.set(request, "session", null);
      response.end();
    } else request.session.destroy(() => response.end());
  });
  return expressServer(app);
});

const FASTIFY_OPTIONS: readonly Partial<FastifySessionOptions>[] = [
  {},
  { saveUninitialized: false },
  { cookiePrefix: "s:" },
  { idGenerator: () => "always the same" },
  { cookie: { secure: false } },
  { cookie: { secure: false, expires: new Date("2999-01-01") } },
  { rolling: false },
];

function startFastify(
  options: Partial<FastifySessionOptions>,
  all: Sessions | null,
): App | Promise<App> {
  // Its own store keeps the live objects, and so also changes that were never saved.
  const texts = new Map<string, string>();
  const own = new fastifySession.MemoryStore(Object.assign(new Map(), {
    set: (id: string, data: object) => texts.set(id, JSON.stringify(data)),
    get: (id: string) => JSON.parse(texts.get(id) ?? "null"),
    delete: (id: string) => texts.delete(id),
  }));
  const app = fastify();
  app.register(cookies).register(fastifySession, {
    secret,
    cookie: { maxAge: HOUR, secure: false },
    ...options,
    store: all ? fastifySessionStore(all) : own,
  });
  app.get("/:step", async (request) => {
    const step = request.url.slice(1);
    const { cookie: _, ...old } = request.session;
    if (step === "logout") return await request.session.destroy() ?? "";
    if (step === "reload") await request.session.reload();
    if (step === "login") {
      await request.session.regenerate();
      const fields = Object.entries({ ...old, user: "ada" })
        .filter(([name]) => name !== METADATA);
      Object.assign(request.session, Object.fromEntries(fields));
    }
    return change(request.session, step);
  });
  return fastifyServer(app);
}

compare("fastifySessionStore()", FASTIFY_OPTIONS, startFastify);

type HonoOptions = Omit<Parameters<typeof sessionMiddleware>[0], "store">;

compare<HonoOptions>("honoSessionStore()", [
  {},
  { expireAfterSeconds: 3_600 },
  { expireAfterSeconds: 3_600, autoExtendExpiration: false },
  { sessionCookieName: "other", cookieOptions: { maxAge: 3_600 } },
], (options, all) => {
  const store = all ? honoSessionStore(all) : new MemoryStore();
  const app = new Hono<{
    Variables: {
      session: Session<Record<string, unknown>>;
      "session_key_rotation": boolean;
    };
  }>();
  app.use(sessionMiddleware({ ...options, store }));
  app.get("/:step", (context) => {
    const step = context.req.param("step");
    const session = context.get("session");
    const cart = session.get("cart");
    if (step === "add") {
      session.set("cart", [...Array.isArray(cart) ? cart : [], 1]);
    } else if (step === "odd") session.set("odd", ODD);
    else if (step === "login") context.set("session_key_rotation", true);
    else if (step === "remember") session.flash("note", "once");
    else if (step === "show") session.get("note");
    else if (step === "forget") session.forget("cart");
    else if (step === "logout") session.deleteSession();
    else if (step === "expire") session.setExpiration(new Date(0).toJSON());
    return context.json(session.getCache()._data);
  });
  return honoServer(app);
});

Deno.test("honoSessionStore() does not let a slow request without data shorten a login", async () => {
  await using node = createNode({ cluster: "test", logLevel: "none" });
  const stored = { registers: memoryRegisters(), storage: memoryStorage() };
  const all = node.use("sessions", sessions(stored));
  const hours: number[] = [];
  const store = honoSessionStore({
    get: (id) => all.get(id),
    end: (id) => all.end(id),
    create(id, data, ttl) {
      hours.push(ttl / HOUR);
      return all.create(id, data, ttl);
    },
    change(id, before, after, ttl) {
      hours.push(ttl / HOUR);
      return all.change(id, before, after, ttl);
    },
  } as Sessions, { expireAfterSeconds: 48 * 3_600 }); // The store uses no other members.
  const after = (hours: number): string =>
    new Date(Date.now() + hours * HOUR).toJSON();
  const visit = {
    _data: {},
    _expire: after(40),
    _delete: false,
    _accessed: after(-8),
  };
  await store.persistSessionData("id", visit);
  const [slow, login] = [
    await store.getSessionById("id"),
    await store.getSessionById("id"),
  ];
  assert(slow && login);
  login._data.user = { value: "ada", flash: false };
  for (const session of [login, slow]) {
    session._expire = after(48);
    await store.persistSessionData("id", session);
  }
  assertEquals(hours, [1, 48, 48]);
});
