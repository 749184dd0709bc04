/**
 * A shop on three servers, which share the sessions, the carts and a limit of logins. If one of them
 * fails, its customers continue at the others. Start each in a terminal of its own:
 *
 * ```sh
 * deno run -A examples/shop.ts 1 # and the same with 2 and 3
 * ```
 *
 * Then log in with `curl -c cookies -d user=ada http://127.0.0.1:8001/login`, and put something into
 * the cart with `curl -b cookies -d id=1 -d article=tea http://127.0.0.1:8002/cart`.
 *
 * In a project of your own, install `@devts/devts`, `express`, `express-rate-limit` and
 * `express-session`. Then `node shop.ts 1` starts it.
 *
 * @module
 */
import process from "node:process";
import { createNode, exitOnSignal } from "@devts/devts";
import { expressSessionStore } from "@devts/devts/adapters/express-session";
import { rateLimitStore } from "@devts/devts/adapters/rate-limit";
import { KeyedObject, objects } from "@devts/devts/objects";
import { rateLimit } from "@devts/devts/rate-limit";
import { sessions } from "@devts/devts/sessions";
import { sqlite } from "@devts/devts/storage/sqlite";
// @ts-types="@types/express"
import express from "express";
import { rateLimit as limiter } from "express-rate-limit";
// @ts-types="@types/express-session"
import session from "express-session";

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

const [id = "1", ports = "8000"] = process.argv.slice(2);
const voters = ["1", "2", "3"];
const addresses = voters.map((id) => `tcp://127.0.0.1:${+ports + 10 + +id}`);
const storage = sqlite(`shop-${id}.db`);
const node = createNode({ cluster: "shop", id, voters, storage });
exitOnSignal(node);
const rule = { limit: 20, window: 60_000 };
const carts = node.use("carts", objects(Cart));
// With a storage, the limit is strict: not even a crash lets one more login through.
const logins = node.use("logins", rateLimit({ ...rule, storage }));
const store = node.use("sessions", sessions());

const app = express();
app.use(express.urlencoded());
app.use(session({
  store: expressSessionStore(store, session.Store),
  secret: process.env.COOKIE_SECRET ?? "only for this example",
  resave: false,
  saveUninitialized: false,
}));
const limit = limiter({
  limit: rule.limit,
  windowMs: rule.window,
  store: rateLimitStore(logins),
  keyGenerator: ({ body }) => String(body?.user),
});
app.post("/login", limit, (request, response, next) => {
  request.session.regenerate((error) => {
    if (error) return next(error);
    request.session.user = String(request.body.user);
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
  await carts.get(session.user!).order(String(body.id));
  response.sendStatus(204);
});
app.post("/logout", ({ session }, response, next) => {
  session.destroy((error) => error ? next(error) : response.sendStatus(204));
});

await node.start({ listen: addresses[+id - 1], join: addresses });
app.listen(+ports + +id, "127.0.0.1");
