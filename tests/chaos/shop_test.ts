import { assert, assertEquals, assertMatch } from "@std/assert";
import type { FoundPage } from "@devts/devts/objects";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { Servers } from "../../examples/tests/_servers.ts";

const LIMIT = 20;
const PASSWORD = "only for this test";
const hasPython = await new Deno.Command("sh", {
  args: ["-c", "command -v python3"],
})
  .output().then(({ success }) => success);

/** A browser with a cookie. */
class Customer {
  readonly #servers: Servers;
  readonly name: string;
  cookie = "";

  constructor(servers: Servers, name: string) {
    this.#servers = servers;
    this.name = name;
  }

  /** Sends a form, and returns the status of the answer. */
  async post(path: string, form: Record<string, string> = {}): Promise<number> {
    const response = await this.#servers.fetch(path, {
      method: "POST",
      headers: { cookie: this.cookie },
      body: new URLSearchParams(form),
    });
    this.cookie = response.headers.get("set-cookie")?.split(";")[0] ??
      this.cookie;
    return response.status;
  }

  /** Returns the keys of the customer's orders. */
  async orders(after = ""): Promise<string[]> {
    const response = await this.#servers.fetch(
      `/api/objects/orders?after=${after}`,
      { headers: { cookie: this.cookie } },
    );
    const { items, next }: FoundPage = await response.json();
    return items.map(({ key }) => key).concat(
      next ? await this.orders(next) : [],
    );
  }

  async items(): Promise<Record<string, { order: string | null }> | number> {
    const headers = { cookie: this.cookie };
    const response = await this.#servers.fetch("/cart", { headers });
    return response.status === 200 ? await response.json() : response.status;
  }
}

Deno.test("shop.ts keeps all carts and sessions while its servers are killed, stopped and restarted", async (test) => {
  await using database = POSTGRES_BIN ? await Postgres.start() : null;
  await using servers = new Servers("apps/shop.ts", {
    DATABASE_URL: database?.url ?? "",
    DASHBOARD_PASSWORD: PASSWORD,
  });
  let isOver = false;
  const added = new Map<string, string[]>();

  /** Puts one thing after the other into a cart, and orders them from time to time. */
  const buy = async (customer: Customer, tab: string): Promise<void> => {
    const own = added.get(customer.name) ?? [];
    added.set(customer.name, own);
    for (let i = 0; !isOver || i < 10; i++) {
      const id = `${tab} ${i}`;
      const form = { id, article: "tea" };
      assertEquals(await customer.post("/cart", form), 204, id);
      own.push(`item/${id}`);
      if (i % 10 !== 5) continue;
      assertEquals(await customer.post("/cart/order", { id }), 204);
      const items = await customer.items();
      assert(typeof items === "object", `${items}`);
      assert(items[`item/${id}`]?.order, `${id} was not ordered`);
    }
  };
  const customers = ["ada", "bob", "eve"].map((name) =>
    new Customer(servers, name)
  );
  for (const customer of customers) {
    assertEquals(await customer.post("/login", { user: customer.name }), 204);
  }
  const buying = customers.flatMap((customer) =>
    ["left", "right"].map((tab) => buy(customer, tab))
  );

  /** Logs in and out as often as possible. */
  const logins: { begin: number; end: number }[] = [];
  const logIn = async (): Promise<void> => {
    const customer = new Customer(servers, "mallory");
    for (let i = 0; !isOver || i < 2 * LIMIT; i++) {
      const begin = performance.now();
      const status = await customer.post("/login", { user: "mallory" });
      if (status === 204) {
        logins.push({ begin, end: performance.now() });
        assertEquals(await customer.items(), {});
        assertEquals(await customer.post("/logout"), 204);
      } else assertEquals(status, 429);
      assertEquals(await customer.items(), 401);
    }
  };
  const trouble = servers.trouble(async (id) => {
    await Promise.all(
      customers.map(({ cookie }) => servers.get(id, "/cart", cookie)),
    );
  }).then(() => isOver = true);
  await Promise.all([...buying, logIn(), trouble]);

  for (const customer of customers) {
    const items = await customer.items();
    assertEquals(Object.keys(items).sort(), added.get(customer.name)?.sort());
    const ordered = Object.keys(items).filter((name) => name.endsWith("5"))
      .map((name) =>
        JSON.stringify([customer.name, name.slice("item/".length)])
      );
    assertEquals((await customer.orders()).sort(), ordered.sort());
  }
  for (const { end } of logins) {
    const minute = logins.filter(({ begin }) =>
      begin >= end && begin < end + 59_000
    );
    assert(minute.length < LIMIT, `${minute.length + 1} logins in a minute`);
  }

  await test.step({
    name:
      "client.py adds a job, awaits it, calls a room, follows its events, and uses a topic",
    ignore: !hasPython,
    async fn() {
      const { stdout, stderr } = await new Deno.Command("python3", {
        args: [
          `${import.meta.dirname}/../../examples/apps/client.py`,
          servers.url(2, ""),
        ],
        env: { no_proxy: "127.0.0.1" },
      }).output();
      assertMatch(
        new TextDecoder().decode(stdout),
        /^job: done sent to guido\nstart \[\]\n(?:event guido: Where is my tea\?|start \['guido: Where is my tea\?'\])\nreview of tea: Fine tea\n$/,
        new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr),
      );
    },
  });
  await test.step("the dashboard needs its password, and a room its customer", async () => {
    const status = async (path: string, headers = {}): Promise<number> =>
      (await servers.fetch(path, { headers })).status;
    assertEquals(await status("/devts/ready"), 200);
    const empty = await fetch(servers.url(1, "/login"), { method: "POST" });
    assertEquals([empty.status, await empty.text()], [400, "Bad Request"]);
    assertEquals(await status("/devts/"), 401);
    const authorization = `Bearer ${PASSWORD}`;
    assertEquals(await status("/devts/", { authorization }), 200);
    const events = "/api/objects/rooms/guido/events";
    assertEquals(await status(events), 401);
    assertEquals(await status(events, { cookie: customers[0]?.cookie }), 403);
  });
  await test.step("a server with an open watch exits cleanly at SIGTERM", async () => {
    const events = await fetch(
      servers.url(3, "/api/objects/rooms/ada/events"),
      {
        headers: { cookie: customers[0]?.cookie ?? "" },
      },
    );
    assertEquals(events.status, 200);
    assertEquals(await servers.signal(3, "SIGTERM"), 0);
    await events.text().catch(() => {});
  });
});
