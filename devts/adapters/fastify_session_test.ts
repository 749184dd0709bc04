/** `@fastify/session` keeps the id in the store across a login, and changes a generation. */
import { assert, assertEquals, fail } from "@std/assert";
import { sign } from "@fastify/cookie";
import type { FastifyInstance } from "fastify";
import { fastifyApp } from "../../examples/tests/_session_apps.ts";
import type { Sessions } from "../sessions/mod.ts";
import { withSessions } from "./_sessions.ts";
import { fastifySessionStore } from "./express_session.ts";

const HOUR = 3_600_000;

/** Resolves to the body of a response, and the cookie that the browser has afterwards. */
async function get(
  app: FastifyInstance,
  url: string,
  cookie = "",
): Promise<{ body: string; cookie: string }> {
  const { body, headers } = await app.inject({ url, headers: { cookie } });
  const [next = ""] = String(headers["set-cookie"] ?? cookie).split(";");
  return { body, cookie: next };
}

function inGeneration(generation: string, data: object = {}): object {
  return { ...data, cookie: {}, __fastifySessionMetadata: { generation } };
}

/** Resolves to `"stored"`, or to the code or the text of the error. */
function compareAndSet(
  all: Sessions,
  expected: string,
  session: object,
): Promise<unknown> {
  return new Promise((resolve) =>
    fastifySessionStore(all).compareAndSet(
      "7f3a",
      expected,
      session,
      (error) =>
        resolve(
          error instanceof Error
            ? Reflect.get(error, "code") ?? error.message
            : "stored",
        ),
    )
  );
}

Deno.test("a slow request from before a login changes nothing in the new session", () =>
  withSessions(async (all) => {
    const reached = Promise.withResolvers<void>();
    const opened = Promise.withResolvers<void>();
    const app = fastifyApp(fastifySessionStore(all), () => {
      reached.resolve();
      return opened.promise;
    });
    const before = await get(app, "/login");
    const slow = get(app, "/add/tea?slow", before.cookie);
    await reached.promise;
    const { cookie } = await get(app, "/login", before.cookie);
    opened.resolve();
    assertEquals((await slow).body, "added");
    assertEquals((await get(app, "/cart", cookie)).body, "{}");
    assertEquals((await get(app, "/cart", before.cookie)).body, "null");
  }));

Deno.test("a login replaces all data, and set() refuses data from before it", () =>
  withSessions(async (all) => {
    const store = fastifySessionStore(all);
    await all.create("7f3a", { ...inGeneration("old") }, HOUR);
    const read = await new Promise<object>((resolve) =>
      store.get("7f3a", (_, data) => resolve(data ?? fail()))
    );
    await all.change("7f3a", {}, { note: "of another request" }, HOUR);
    const login = inGeneration("new", { ...read, user: "ada" });
    assertEquals(await compareAndSet(all, "old", login), "stored");
    const error = await new Promise((resolve) =>
      store.set("7f3a", { ...read, role: "old" }, resolve)
    );
    assertEquals(
      error instanceof Error && Reflect.get(error, "code"),
      "ENOENT",
    );
    assertEquals<unknown>(
      await all.get("7f3a"),
      inGeneration("new", { user: "ada" }),
    );
  }));

Deno.test("of two concurrent logins with one session, one succeeds", () =>
  withSessions(async (all) => {
    await all.create("7f3a", { ...inGeneration("old", { cart: 1 }) }, HOUR);
    const results = await Promise.all(
      ["ada", "eve"].map((user) =>
        compareAndSet(all, "old", inGeneration(user, { user }))
      ),
    );
    assertEquals(results, ["stored", "ENOENT"]);
    assertEquals<unknown>(
      await all.get("7f3a"),
      inGeneration("ada", { user: "ada" }),
    );
  }));

Deno.test("compareAndSet() creates no session, and takes the id as the generation of one without any", () =>
  withSessions(async (all) => {
    const session = inGeneration("7f3a");
    assertEquals(await compareAndSet(all, "7f3a", session), "ENOENT");
    assertEquals(await all.get("7f3a"), null);
    await all.create("7f3a", { cookie: {} }, HOUR);
    assertEquals(await compareAndSet(all, "other", session), "ENOENT");
    assertEquals(await compareAndSet(all, "7f3a", session), "stored");
    assertEquals(await compareAndSet(all, "7f3a", session), "stored");
  }));

Deno.test("compareAndSet() says what to pass if the sessions cannot compare", () =>
  withSessions(async ({ counters, ready, get, create, change, end }) => {
    const own = { counters, ready, get, create, change, end };
    const message = await compareAndSet(own, "7f3a", inGeneration("7f3a"));
    assert(String(message).includes("pass the result of"), String(message));
  }));

Deno.test("a stored session without a generation stays logged in, and end() logs out", () =>
  withSessions(async (all) => {
    const app = fastifyApp(fastifySessionStore(all), () => Promise.resolve())
      .get("/id", ({ session }) => session.sessionStoreId);
    await all.create("7f3a", {
      user: "ada",
      cookie: { originalMaxAge: HOUR, secure: false },
    }, HOUR);
    const signed = encodeURIComponent(sign("7f3a", "test".repeat(8)));
    const added = await get(app, "/add/tea", `sessionId=${signed}`);
    assertEquals((await get(app, "/cart", added.cookie)).body, '{"tea":1}');
    const { cookie } = await get(app, "/login", added.cookie);
    assertEquals((await get(app, "/cart", cookie)).body, "{}");
    await all.end((await get(app, "/id", cookie)).body);
    assertEquals((await get(app, "/cart", cookie)).body, "null");
  }));
