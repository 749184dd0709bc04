/**
 * A complete application: sessions, a limit of logins, carts, orders, a queue of mails with a schedule, a topic of
 * reviews, a support room for each customer, the dashboard, and a graceful shutdown. If a server fails, its customers continue at
 * the others. Start three, each in a terminal of its own:
 *
 * ```sh
 * deno run -A examples/apps/shop.ts 1 # and the same with 2 and 3
 * curl -c cookies -d user=ada http://127.0.0.1:8001/login
 * curl -b cookies -d id=1 -d article=tea http://127.0.0.1:8002/cart
 * curl -b cookies -d id=first http://127.0.0.1:8002/cart/order
 * curl -b cookies http://127.0.0.1:8003/api/objects/orders
 * curl -b cookies --json '["Hello"]' http://127.0.0.1:8003/api/objects/rooms/ada/say
 * ```
 *
 * These keep their data in SQLite files. In production, run any number without arguments, and set:
 *
 * | variable | value |
 * | --- | --- |
 * | `DATABASE_URL` | the URL of PostgreSQL |
 * | `CLUSTER_SECRET`, `COOKIE_SECRET` | two results of `devts secret` |
 * | `DASHBOARD_PASSWORD` | 16 characters or more, for `/devts/` |
 * | `HOST`, `PORT` | such as `0.0.0.0` and `8000`, behind one proxy with TLS; its probe is `/devts/ready` |
 *
 * In a project of your own, install `@devts/devts`, `@hono/node-server`, `express`, `express-rate-limit`,
 * `express-session`, `pg` and `zod`. Then `node shop.ts 1` starts it.
 *
 * @module
 */
import process from "node:process";
import { createNode, exitOnSignal } from "@devts/devts";
import { expressSessionStore } from "@devts/devts/adapters/express-session";
import { rateLimitStore } from "@devts/devts/adapters/rate-limit";
import { gateway } from "@devts/devts/gateway";
import { inspect } from "@devts/devts/inspect";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { rateLimit } from "@devts/devts/rate-limit";
import { sessions } from "@devts/devts/sessions";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { topic } from "@devts/devts/topics";
import { getRequestListener } from "@hono/node-server";
// @ts-types="@types/express"
import express, { type Request } from "express";
import { rateLimit as limiter } from "express-rate-limit";
// @ts-types="@types/express-session"
import session from "express-session";
import { z } from "zod";

declare module "express-session" {
  interface SessionData {
    user: string;
  }
}

interface Item {
  readonly article: string;
  /** Id of the order; `null` while the item is in the cart. */
  readonly order: string | null;
}

/** All that a customer has chosen. Its methods are idempotent. */
class Cart extends KeyedObject {
  items(): Record<string, Item> {
    return Object.fromEntries(this.store.entries<Item>("item/"));
  }

  add(id: string, article: string): void {
    const name = `item/${id}`;
    if (!this.store.get(name)) this.store.set(name, { article, order: null });
  }

  order(order: string): void {
    const items = Object.entries(this.items());
    if (items.some(([, item]) => item.order === order)) return;
    for (const [name, item] of items) {
      if (!item.order) this.store.set(name, { ...item, order });
    }
  }
}

type OrderData = { customer: string; state: string };

/** The state of one order. */
class Order extends KeyedObject {
  place(customer: string): void {
    if (!this.store.get("order")) {
      this.store.set("order", { customer, state: "open" });
    }
  }
}

/** The conversation of a customer with the support. */
class Room extends KeyedObject<string> {
  say(line: string): void {
    this.store.append("line/", line);
    this.emit(line);
  }

  override onWatch(): string[] {
    return this.store.list("line/", { last: 100 });
  }
}

const Mail = z.object({ to: z.string(), text: z.string().max(10_000) });
const Review = z.object({ user: z.string(), text: z.string().max(1_000) });

const { env } = process;
const { DATABASE_URL: url, CLUSTER_SECRET: secret, HOST = "127.0.0.1" } = env;
const isLocal = HOST === "127.0.0.1";
if (!isLocal && !env.COOKIE_SECRET) throw new Error("Set COOKIE_SECRET");
const [id = "1", ports = "8000"] = process.argv.slice(2);
const voters = ["1", "2", "3"];
const addresses = voters.map((id) => `tcp://127.0.0.1:${+ports + 10 + +id}`);
const storage = url ? postgres(url) : sqlite(`shop-${id}.db`);
const node = createNode({
  cluster: "shop",
  defaults: "1.0",
  storage,
  ...!url && { id, voters },
  ...secret && { secret },
});
// At SIGTERM, this finishes requests and jobs, and hands the objects off.
exitOnSignal(node);
const rule = { limit: 20, window: 60_000 };
const carts = node.use("carts", objects(Cart));
// Its labels list the orders of a customer, without a table.
const orders = node.use(
  "orders",
  objects(Order, {
    labels: (store) => store.get<OrderData>("order"),
  }),
);
// With a storage, the limit is strict: not even a crash lets one more login through.
const logins = node.use("logins", rateLimit({ ...rule, storage }));
const store = node.use("sessions", sessions());
const rooms = node.use("rooms", objects(Room));
const mails = node.use("mails", jobs<z.infer<typeof Mail>, string>());
// Call your mail service here. A job can run twice, so pass its id as the idempotency key.
mails.work(({ to }) => `sent to ${to}`);
const reviews = node.use("reviews", topic({ schema: Review }));

const api = gateway({
  defaults: "1.0",
  authorize: (_, { session }: Request) => session.user,
  objects: {
    orders: { objects: orders, find: (user) => ({ customer: user }) },
    rooms: {
      objects: rooms,
      watch: (user, key) => key === user,
      methods: {
        say: {
          args: [z.string().max(1_000)],
          run: (room, user, text: string) => room.say(`${user}: ${text}`),
        },
      },
    },
  },
  jobs: {
    mails: { jobs: mails, data: Mail, add: (user, { to }) => to === user },
  },
  topics: {
    reviews: {
      topic: reviews,
      data: Review,
      publish: (user, review) => review.user === user,
      read: () => true,
    },
  },
});
const credential = env.DASHBOARD_PASSWORD;
const dashboard = inspect(
  node,
  credential ? { credential, allowActions: true } : {},
);

const app = express();
if (!isLocal) app.set("trust proxy", 1);
app.use("/devts", getRequestListener((request) => dashboard(request)));
app.use(session({
  store: expressSessionStore(store, session.Store),
  secret: env.COOKIE_SECRET ?? "only for this example",
  cookie: { sameSite: "lax", secure: "auto", maxAge: 86_400_000 },
  resave: false,
  saveUninitialized: false,
}));
app.use("/api", api.node);
app.use(express.urlencoded());
const limit = limiter({
  limit: rule.limit,
  windowMs: rule.window,
  store: rateLimitStore(logins),
  keyGenerator: ({ body }) => String(body?.user),
});
app.post("/login", limit, (request, response, next) => {
  // A request that was aborted has no body. An error in the callback below would end the process.
  const user: unknown = request.body?.user;
  if (typeof user !== "string") return void response.sendStatus(400);
  // First check a password.
  request.session.regenerate((error) => {
    if (error) return next(error);
    request.session.user = user;
    response.sendStatus(204);
  });
});
app.use("/cart", ({ session }, response, next) => {
  if (session.user) next();
  else response.sendStatus(401);
});
app.get("/cart", async ({ session }, response) => {
  response.json(await carts.get(session.user!).items());
});
app.post("/cart", async ({ session, body }, response) => {
  await carts.get(session.user!).add(String(body.id), String(body.article));
  response.sendStatus(204);
});
app.post("/cart/order", async ({ session, body }, response) => {
  const to = session.user!;
  await carts.get(to).order(String(body.id));
  // With this id, a repeated request places one order, and sends one mail.
  const id = JSON.stringify([to, body.id]);
  await orders.get(id).place(to);
  await mails.add({ to, text: "Thank you for your order" }, { id });
  response.sendStatus(204);
});
app.post("/logout", ({ session }, response, next) => {
  session.destroy((error) => error ? next(error) : response.sendStatus(204));
});

await node.start(url ? {} : { listen: addresses[+id - 1], join: addresses });
await mails.schedule("report", "0 7 * * *", {
  data: { to: "owner", text: "Your daily report" },
  timeZone: "Europe/Berlin",
});
app.listen(Number(env.PORT ?? +ports + +id), HOST);
