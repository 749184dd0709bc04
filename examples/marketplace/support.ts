/** The routes with which the support team searches all orders. */
import { and, desc, eq, ilike, inArray } from "drizzle-orm";
import { Hono } from "hono";
import type { Marketplace } from "./app.ts";
import { dailySales, type Db, orderRows } from "./db/tables.ts";
import { dayOf, OPEN } from "./model.ts";

export function supportApi(app: Marketplace, db: Db): Hono {
  const api = new Hono();

  api.get("/orders", async (c) => {
    const { seller, customer, email, open } = c.req.query();
    const rows = await db.select().from(orderRows).where(and(
      seller ? eq(orderRows.seller, seller) : undefined,
      customer ? eq(orderRows.customer, customer) : undefined,
      email ? ilike(orderRows.email, `%${email}%`) : undefined,
      open ? inArray(orderRows.state, OPEN) : undefined,
    )).orderBy(desc(orderRows.placedAt)).limit(100);
    return c.json(rows);
  });

  api.get("/top-sellers", async (c) => {
    const rows = await db.select().from(dailySales)
      .where(eq(dailySales.day, dayOf(Date.now())))
      .orderBy(desc(dailySales.cents)).limit(10);
    return c.json(rows);
  });

  // The list of runs does not have their inputs, so this reads each failed run.
  api.get("/failed-runs", async (c) => {
    const found: { workflow: string; id: string }[] = [];
    for (const runs of [app.checkout, app.refunds]) {
      for await (const { id } of runs.list("failed")) {
        const run = await runs.get(id);
        if (run?.input.customer === c.req.query("customer")) {
          found.push({ workflow: runs.name, id });
        }
      }
    }
    return c.json(found);
  });

  return api;
}
