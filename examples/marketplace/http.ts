/**
 * The HTTP API. Each POST needs the header `idempotency-key`, so a client can retry it at any server.
 * There is no login and no catalogue: everybody may do everything, and names the prices.
 */
import { type Context, Hono } from "hono";
import { z } from "zod";
import type { Marketplace } from "./app.ts";
import type { Db } from "./db/tables.ts";
import { Conflict } from "./model.ts";
import { supportApi } from "./support.ts";

const Id = z.string().regex(/^[\w-]{1,64}$/);
const Amount = z.int().positive().max(1_000_000);
const Action = z.enum(["ship", "cancel", "refund"]);
const PostHeaders = z.object({ "idempotency-key": Id });
const OrderBody = z.object({
  seller: Id,
  customer: Id,
  lines: z.array(z.object({ sku: Id, qty: Amount, cents: Amount })).min(1).max(
    100,
  ),
});

const idOf = (c: Context, name = "id"): string => Id.parse(c.req.param(name));
const articleOf = (c: Context): string => `${idOf(c)}/${idOf(c, "sku")}`;
const keyOf = (c: Context): string =>
  PostHeaders.parse(c.req.header())["idempotency-key"];
const bodyOf = (c: Context): Promise<unknown> => c.req.json().catch(() => null);

export function createApi(app: Marketplace, db: Db): Hono {
  const api = new Hono();

  api.put("/customers/:id", async (c) => {
    const { email } = z.object({ email: z.email() }).parse(await bodyOf(c));
    await app.customers.get(idOf(c)).register(email);
    return c.body(null, 204);
  });
  api.delete("/customers/:id", async (c) => {
    await app.erasures.start(idOf(c), { id: idOf(c) });
    return c.body(null, 202);
  });
  api.get("/erasures/:id", async (c) => {
    const run = await app.erasures.get(idOf(c));
    return run ? c.json({ state: run.state }) : c.notFound();
  });

  api.post("/stock/:id/:sku", async (c) => {
    const { qty } = z.object({ qty: Amount }).parse(await bodyOf(c));
    const idempotencyKey = keyOf(c);
    await app.stock.get(articleOf(c), { idempotencyKey }).restock(qty);
    return c.body(null, 204);
  });
  api.get("/stock/:id/:sku", async (c) => {
    return c.json(await app.stock.get(articleOf(c)).level());
  });

  api.post("/orders", async (c) => {
    const order = { id: keyOf(c), ...OrderBody.parse(await bodyOf(c)) };
    await app.customers.get(order.customer).place(order);
    // Without this wait, the client's next request might not find the order.
    await app.customers.delivered(order.customer);
    return c.json({ id: order.id }, 202);
  });
  api.get("/orders/:id", async (c) => {
    const order = await app.orders.get(idOf(c)).view();
    return order ? c.json(order) : c.notFound();
  });
  api.post("/orders/:id/:action", async (c) => {
    const action = Action.parse(c.req.param("action"));
    await app.orders.get(idOf(c), { idempotencyKey: keyOf(c) })[action]();
    return c.body(null, 202);
  });

  api.get("/sellers/:id", async (c) => {
    return c.json({ balance: await app.sellers.get(idOf(c)).balance() });
  });
  api.post("/sellers/:id/payouts", async (c) => {
    await app.payouts.start(idOf(c), { id: `${idOf(c)}/${keyOf(c)}` });
    return c.body(null, 202);
  });

  api.route("/support", supportApi(app, db));

  api.onError((error, c) => {
    if (error instanceof z.ZodError) {
      return c.json({ error: z.prettifyError(error) }, 400);
    }
    if (error instanceof Conflict) return c.json({ error: error.message }, 409);
    console.error(`${c.req.method} ${c.req.path} has failed: ${error}`);
    return c.json({ error: "try again with the same idempotency-key" }, 503);
  });
  return api;
}
