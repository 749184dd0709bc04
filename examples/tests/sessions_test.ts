/**
 * Runs `sessions.ts`, and the sessions of Express and `hono-sessions`, on three servers, which are
 * killed or restarted.
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { createNode } from "@devts/devts";
import { type Sessions, sessions } from "@devts/devts/sessions";
import { memoryStorage } from "@devts/devts/storage";
import { Servers } from "./_servers.ts";
import { sessionsApp } from "../integrations/sessions.ts";

/** Distance from the port of Express to that of Hono. */
const HONO = 20;

/** Three servers behind a load balancer, which asks them whether they are ready. */
class Balanced implements AsyncDisposable {
  readonly servers = new Servers("tests/_session_servers.ts");
  /** Without connections that wait for the next request: a server may close them at any time. */
  readonly #client = Deno.createHttpClient({ poolMaxIdlePerHost: 0 });
  #ready: readonly number[] = [1, 2, 3];
  #turn = 0;

  async get(id: number, path: string, cookie = ""): Promise<Response> {
    return await fetch(this.servers.url(id, path), {
      client: this.#client,
      headers: { cookie },
    });
  }

  /** Sends a request to the next server. */
  next(offset: number, path: string, cookie: string): Promise<Response> {
    const id = this.#ready[this.#turn++ % this.#ready.length] ?? 0;
    return this.get(id + offset, path, cookie);
  }

  async restart(id: number): Promise<void> {
    const ended = this.servers.signal(id, "SIGTERM");
    for (;;) {
      const { status, body } = await this.get(id + HONO, "/ready");
      await body?.cancel();
      if (status === 503) break;
    }
    this.#ready = this.#ready.filter((one) => one !== id);
    await (await this.get(id + HONO, "/release")).text();
    await ended;
    this.servers.start(id);
    await this.servers.line(id, /^ready$/);
    this.#ready = [...this.#ready, id];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#client.close();
    await this.servers[Symbol.asyncDispose]();
  }
}

/** A browser, which keeps its cookie. */
class Browser {
  readonly #balanced: Balanced;
  readonly #offset: number;
  #cookie = "";

  constructor(balanced: Balanced, offset: number) {
    this.#balanced = balanced;
    this.#offset = offset;
  }

  async get(path: string, id?: number): Promise<string> {
    const response =
      await (id === undefined
        ? this.#balanced.next(this.#offset, path, this.#cookie)
        : this.#balanced.get(id + this.#offset, path, this.#cookie));
    this.#cookie = response.headers.get("set-cookie")?.split(";")[0] ??
      this.#cookie;
    const text = await response.text();
    assertEquals(response.status, 200, text);
    return text;
  }

  async cart(): Promise<Record<string, number> | null> {
    return JSON.parse(await this.get("/cart"));
  }
}

Deno.test("sessions stay while three servers are restarted one after the other, and no request fails", async () => {
  await using balanced = new Balanced();
  for (const id of [1, 2, 3]) await balanced.servers.line(id, /^ready$/);
  let isOver = false;
  const shopping = [0, HONO].map(async (offset) => {
    const browser = new Browser(balanced, offset);
    await browser.get("/login");
    const expected: string[] = [];
    // Two tabs change different fields of one session at the same time.
    const fillCart = async (): Promise<void> => {
      for (let i = 0; !isOver; i++) {
        await browser.get(`/add/tea${i}`);
        expected.push(`tea${i}`);
        const cart = await browser.cart();
        assert(cart?.[`tea${i}`], `tea${i} is missing`);
      }
    };
    const changeTheme = async (): Promise<void> => {
      await browser.get("/theme/0");
      for (let i = 1; !isOver; i++) {
        assertEquals(await browser.get(`/theme/${i}`), `${i - 1}`);
      }
    };
    await Promise.all([fillCart(), changeTheme()]);
    const cart = await browser.cart();
    assertEquals(Object.keys(cart ?? {}).sort(), expected.sort());
  });
  const restarts = (async () => {
    for (const id of [1, 2, 3]) await balanced.restart(id);
    isOver = true;
  })();
  await Promise.all([restarts, ...shopping]);

  for (const offset of [0, HONO]) {
    const browser = new Browser(balanced, offset);
    await browser.get("/login");
    const slow = browser.get("/add/tea?slow", 1);
    const count = offset === 0 ? 1 : 2;
    while (await (await balanced.get(1 + HONO, "/slow")).json() !== count);
    await browser.get("/logout", 2);
    await (await balanced.get(1 + HONO, "/continue")).text();
    await slow;
    for (const id of [1, 2, 3]) {
      assertEquals(await browser.get("/cart", id), "null");
    }
  }
});

/** Returns the cookie that a response sets. */
function cookieOf({ headers }: Response): string {
  return headers.get("set-cookie")?.split(";")[0] ?? "";
}

Deno.test("sessions.ts keeps a user logged in when a server is killed, and logs out at all", async () => {
  await using servers = new Servers("integrations/sessions.ts");
  const post = { method: "POST" };
  const headers = { cookie: cookieOf(await servers.fetch("/login/ada", post)) };
  const pages = async (): Promise<string[]> => {
    const texts: string[] = [];
    for (let i = 0; i < 3; i++) {
      texts.push(await (await servers.fetch("/", { headers })).text());
    }
    return texts;
  };
  assertMatch((await pages()).join(), /^ada, .*never,ada, .*Z,ada, .*Z$/);
  await servers.signal(1, "SIGKILL");
  assertMatch((await pages()).join(), /^ada, .*Z,ada, .*Z,ada, .*Z$/);
  await servers.fetch("/logout", { ...post, headers });
  assertEquals(new Set(await pages()), new Set(["Log in first"]));
});

Deno.test("sessions.ts does not bring a session back if a request ends after the logout", async () => {
  const storage = memoryStorage();
  await using node = createNode({ cluster: "test", storage, logLevel: "none" });
  const all = node.use("sessions", sessions());
  const reached = Promise.withResolvers<void>();
  const gate = Promise.withResolvers<void>();
  const pass = async (): Promise<void> => {
    reached.resolve();
    await gate.promise;
  };
  const slowly: Sessions = {
    ...all,
    create: (...args) => pass().then(() => all.create(...args)),
    change: (...args) => pass().then(() => all.change(...args)),
  };
  const app = sessionsApp(all);
  const login = await app.request("/login/ada", { method: "POST" });
  const headers = { cookie: cookieOf(login) };
  const slow = sessionsApp(slowly).request("/", { headers });
  await reached.promise;
  await app.request("/logout", { method: "POST", headers });
  gate.resolve();
  assertEquals((await slow).status, 401);
  assertEquals((await app.request("/", { headers })).status, 401);
});
