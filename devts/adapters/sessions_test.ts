/** Runs the session middleware of Express, Fastify and Hono with stores that two servers share. */
import { assert, assertEquals, fail } from "@std/assert";
import { once } from "node:events";
// @ts-types="@types/express-session"
import session from "express-session";
import {
  expressApp,
  fastifyApp,
  honoApp,
} from "../../examples/tests/_session_apps.ts";
import type { Json } from "../sessions/changes.ts";
import type { Sessions } from "../sessions/mod.ts";
import { withSessions } from "./_sessions.ts";
import { expressSessionStore, fastifySessionStore } from "./express_session.ts";
import { honoSessionStore } from "./hono_sessions.ts";

/** Lets a request wait until a test continues it. */
class Gate {
  readonly reached = Promise.withResolvers<void>();
  readonly opened = Promise.withResolvers<void>();

  pass(): Promise<void> {
    this.reached.resolve();
    return this.opened.promise;
  }
}

/** A browser that sends requests to two servers in turn. */
type Get = (path: string) => Promise<string>;

/** A web application with two servers. */
interface Web {
  readonly get: Get;
  readonly gate: Gate;
  /** Returns the number of calls of sessions so far. */
  calls(): number;
  /** Number of calls for a request without changes; by default 1. */
  readonly callsPerRead?: number;
  /** Number of calls for the first request of a visitor; by default 0. */
  readonly callsPerVisit?: number;
}

/** Keeps the last cookie, as a browser does. */
function browser(
  send: (path: string, cookie: string, turn: number) => Promise<Response>,
): Get {
  let cookie = "";
  let turn = 0;
  return async (path) => {
    const response = await send(path, cookie, turn++);
    const next = response.headers.get("set-cookie")?.split(";")[0];
    cookie = next ?? cookie;
    const text = await response.text();
    const isRenewed = next !== undefined || path !== "/cart" || text === "null";
    assert(isRenewed, "a request that only reads renews the cookie");
    return text;
  };
}

/** What all frameworks must do. */
async function check(web: Web): Promise<void> {
  const { get, calls, callsPerRead = 1, callsPerVisit = 0 } = web;
  assertEquals(await get("/cart"), "null");
  assertEquals(calls(), callsPerVisit, "calls for a visitor without data");
  await get("/login");
  const before = calls();
  assertEquals(await get("/cart"), "{}");
  assertEquals(await get("/cart"), "{}");
  assertEquals(calls() - before, 2 * callsPerRead, "calls without changes");
}

/** Returns the cart after a slow request has ended after another one has added milk. */
async function cartAfter({ get, gate }: Web, path: string): Promise<unknown> {
  await get("/login");
  const slow = get(path);
  await gate.reached.promise;
  await get("/add/milk");
  gate.opened.resolve();
  await slow;
  return JSON.parse(await get("/cart"));
}

async function checkConflict(web: Web): Promise<void> {
  assertEquals(await cartAfter(web, "/add/tea?slow"), { tea: 1 });
}

async function checkReader(web: Web): Promise<void> {
  assertEquals(await cartAfter(web, "/wait"), { milk: 1 });
}

/** A slow request changes the cart after another one has changed the theme. */
async function checkFields({ get, gate }: Web): Promise<void> {
  await get("/login");
  const slow = get("/add/tea?slow");
  await gate.reached.promise;
  await get("/theme/dark");
  gate.opened.resolve();
  await slow;
  assertEquals(await get("/cart"), '{"tea":1}');
  assertEquals(await get("/theme/light"), "dark");
}

/** A slow request of a visitor ends after the visitor has logged in. */
async function checkLogin({ get, gate }: Web): Promise<void> {
  await get("/cart");
  const slow = get("/wait");
  await gate.reached.promise;
  await get("/login");
  gate.opened.resolve();
  await slow;
  assertEquals(await get("/cart"), "{}");
}

/** A slow request ends after the user has logged out. */
async function checkLogout({ get, gate }: Web): Promise<void> {
  await get("/login");
  const slow = get("/add/tea?slow");
  await gate.reached.promise;
  await get("/logout");
  gate.opened.resolve();
  await slow;
  assertEquals(await get("/cart"), "null");
}

async function withExpress(
  work: (web: Web) => Promise<void>,
): Promise<void> {
  await withSessions(async (all) => {
    const gate = new Gate();
    const calls = (): number => all.counters.calls;
    const servers = [1, 2].map(() =>
      expressApp(expressSessionStore(all, session.Store), () => gate.pass())
        .listen(0, "127.0.0.1")
    );
    try {
      await Promise.all(servers.map((server) => once(server, "listening")));
      const get = browser((path, cookie, turn) => {
        const address = servers[turn % 2]?.address();
        const port = typeof address === "object" ? address?.port : 0;
        return fetch(`http://127.0.0.1:${port}${path}`, {
          headers: { cookie },
        });
      });
      await work({ get, gate, calls });
    } finally {
      for (const server of servers) {
        server.closeAllConnections();
        server.close();
      }
    }
  });
}

async function withHono(
  work: (web: Web) => Promise<void>,
): Promise<void> {
  await withSessions(async (all) => {
    const gate = new Gate();
    const calls = (): number => all.counters.calls;
    const apps = [1, 2].map(() =>
      honoApp(honoSessionStore(all), () => gate.pass())
    );
    const get = browser(async (path, cookie, turn) =>
      await apps[turn % 2]?.request(path, { headers: { cookie } }) ??
        new Response()
    );
    // Hono gives each visitor a cookie.
    await work({ get, gate, calls, callsPerVisit: 1 });
  });
}

async function withFastify(
  work: (web: Web) => Promise<void>,
): Promise<void> {
  await withSessions(async (all) => {
    const gate = new Gate();
    const apps = [1, 2].map(() =>
      fastifyApp(fastifySessionStore(all), () => gate.pass())
    );
    const get = browser(async (url, cookie, turn) => {
      const app = apps[turn % 2] ?? fail();
      const { body, headers } = await app.inject({ url, headers: { cookie } });
      const next = headers["set-cookie"];
      return new Response(body, {
        headers: next ? { "set-cookie": String(next) } : {},
      });
    });
    // Fastify renews the cookie by saving the session.
    await work({ get, gate, calls: () => all.counters.calls, callsPerRead: 2 });
  });
}

const FRAMEWORKS: Readonly<Record<string, typeof withExpress>> = {
  "expressSessionStore()": withExpress,
  "fastifySessionStore()": withFastify,
  "honoSessionStore()": withHono,
};

for (const [name, run] of Object.entries(FRAMEWORKS)) {
  Deno.test(`${name} shares sessions, and saves none that is only read`, () =>
    run(check));
  Deno.test(`${name} brings no session back after the user has logged out`, () =>
    run(checkLogout));
  Deno.test(`${name} keeps a login during a slow request`, () =>
    run(checkLogin));
  Deno.test(`${name} keeps the last save of a field`, () => run(checkConflict));
  Deno.test(`${name} lets no slow reader undo a change`, () =>
    run(checkReader));
  Deno.test(`${name} keeps concurrent changes to different fields`, () =>
    run(checkFields));
}

Deno.test("expressSessionStore() brings no session back for code that changes its data", () =>
  withSessions(async (all) => {
    const store = expressSessionStore(all, session.Store);
    const read = async (): Promise<session.SessionData> => {
      const { promise, resolve } = Promise.withResolvers<session.SessionData>();
      store.get("7f3a", (_, data) => resolve(data ?? fail()));
      return await promise;
    };
    const write = (data: session.SessionData): Promise<void> =>
      new Promise((resolve) => store.set("7f3a", data, () => resolve()));
    await all.create("7f3a", { user: "ada", cookie: {} }, 60_000);
    const [one, two] = [await read(), await read()];
    two.cart = { tea: 1 };
    await write(two);
    await write({ ...one, user: "eve" });
    const data = { user: "eve", cart: { tea: 1 }, cookie: {} };
    assertEquals(await all.get("7f3a"), data);
    await all.end("7f3a");
    await write(one);
    await write({ ...two, cart: {} });
    assertEquals(await all.get("7f3a"), null);
  }));

Deno.test("expressSessionStore() stores all changes once the servers answer again", () =>
  withSessions(async (all) => {
    let failures = 2;
    const change: Sessions["change"] = (...args) =>
      failures-- > 0 ? Promise.reject(new Error("down")) : all.change(...args);
    const store = expressSessionStore({ ...all, change }, session.Store);
    await all.create("7f3a", { cookie: {} }, 60_000);
    const data = await new Promise<session.SessionData>((resolve) =>
      store.get("7f3a", (_, data) => resolve(data ?? fail()))
    );
    const write = (): Promise<string> =>
      new Promise((resolve) =>
        store.set("7f3a", data, (error) => resolve(error ? "failed" : "stored"))
      );
    data.user = "ada";
    const first = write();
    data.cart = { tea: 1 };
    const second = write();
    assertEquals(await Promise.all([first, second]), ["failed", "failed"]);
    assertEquals(await write(), "stored");
    const stored = { user: "ada", cart: { tea: 1 }, cookie: {} };
    assertEquals(await all.get("7f3a"), stored);
  }));

Deno.test("honoSessionStore() ends no session early that is only read", () =>
  withSessions(async (all) => {
    const store = honoSessionStore(all, { expireAfterSeconds: 100 });
    const endAfter = (seconds: number): string =>
      new Date(Date.now() + 1_000 * seconds).toISOString();
    const _data = { user: { value: "ada", flash: false } };
    const rest = { _data, _delete: false, _accessed: null };
    await store.createSession("7f3a", { ...rest, _expire: endAfter(100) });
    const found = await store.getSessionById("7f3a") ?? fail();
    const end = endAfter(104); // as in a request after 4 seconds
    await store.persistSessionData(
      "7f3a",
      Object.assign(found, { _expire: end }),
    );
    const next = await store.getSessionById("7f3a");
    assert((next?._expire ?? "") >= end);
  }));

Deno.test("sessions() mixes no values of two requests that change the same field", () =>
  withSessions(async (all) => {
    async function afterBoth(
      ...[before, ...others]: [Json, Json, Json]
    ): Promise<unknown> {
      await all.create("7f3a", before, 60_000);
      for (const after of others) {
        await all.change("7f3a", before, after, 60_000);
      }
      return await all.get("7f3a");
    }
    const club = { id: "club", role: "viewer" };
    const own = { id: "own", role: "admin", isOwner: true };
    const bank = { id: "bank", role: "viewer" };
    assertEquals(
      await afterBoth({ team: club }, { team: own }, { team: bank }),
      { team: bank },
    );
    const half = { coupons: ["HALF"] };
    assertEquals(await afterBoth({ coupons: [] }, half, half), half);
    // An edit of a deleted object does not bring it back.
    for (const out of [{}, { team: null }]) {
      assertEquals(await afterBoth({ team: club }, out, { team: own }), out);
    }
    const passport = (token: number): Json => ({
      passport: { user: { token } },
    });
    assertEquals(
      await afterBoth(passport(1), { passport: {} }, passport(2)),
      { passport: {} },
    );
    const logout = { auth: { user: null, tokens: {} } };
    assertEquals(
      await afterBoth(
        { auth: { user: "ada", tokens: { api: 1 } } },
        { auth: { user: "ada", tokens: null } },
        logout,
      ),
      logout,
    );
    const form = (city: string): Json => ({
      _data: { form: { to: { city } } },
    });
    assertEquals(
      await afterBoth(form("Rome"), form("Rome"), form("Oslo")),
      form("Oslo"),
    );
    const fields = (_data: Json): Json => ({ _data, _delete: false });
    const hono = (value: unknown): Json => fields({ team: { value } });
    assertEquals(
      await afterBoth(hono(club), hono(own), hono(bank)),
      hono(bank),
    );
    assertEquals(
      await afterBoth(hono(club), hono(null), hono(own)),
      hono(null),
    );
    assertEquals(
      await afterBoth(hono("old"), fields({}), hono("new")),
      hono("new"),
    );
    // A slow request undoes no logout, as other fields stay.
    assertEquals(
      await afterBoth(
        { cookie: 0, ...fields({ user: "ada" }) },
        { cookie: 1, ...fields({ flash: ["Bye"] }) },
        { cookie: 2, ...fields({ user: "ada", flash: {}, theme: "dark" }) },
      ),
      { cookie: 2, ...fields({ flash: {}, theme: "dark" }) },
    );
  }));

Deno.test("sessions() finds none for a cookie that is no id", () =>
  withSessions(async (all) => {
    const missing: never = undefined as never; // in JavaScript
    for (const id of [missing, "", "x".repeat(1_025), "\ud800"]) {
      assertEquals(await all.get(id), null);
      assertEquals(await all.change(id, {}, { user: "ada" }, 1_000), false);
      await all.end(id);
    }
  }));

Deno.test("honoSessionStore() keeps the cookie during an outage", () =>
  withSessions(async (all) => {
    let isDown = false;
    const store = honoSessionStore({
      ...all,
      get: (id) => isDown ? Promise.reject(new Error("down")) : all.get(id),
    });
    const app = honoApp(store, () => Promise.resolve())
      .onError(({ message }, context) => context.text(message, 500));
    let cookie = "";
    const get = async (path: string): Promise<string> => {
      const response = await app.request(path, { headers: { cookie } });
      cookie = response.headers.get("set-cookie")?.split(";")[0] ?? cookie;
      return await response.text();
    };
    await get("/login");
    isDown = true;
    assertEquals(await get("/cart"), "down");
    isDown = false;
    assertEquals(await get("/cart"), "{}");
    // The store forgets the outage in the next turn.
    await new Promise((resolve) => setTimeout(resolve));
  }));

Deno.test("a save fails if its session has expired since it was read", () =>
  withSessions(async (all) => {
    const store = fastifySessionStore(all);
    const session = { cookie: { originalMaxAge: 1 } };
    const save = (): Promise<unknown> =>
      new Promise((resolve) => store.set("7f3a", session, resolve));
    assertEquals(await save(), null);
    do await new Promise((resolve) => setTimeout(resolve, 5)); while (
      await all.get("7f3a") !== null
    );
    assert(String(await save()).includes("it has expired"));
  }));
