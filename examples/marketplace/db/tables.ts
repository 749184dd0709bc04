/** The tables in which the support team searches. They are derived from the events of the orders. */
import { sql } from "drizzle-orm";
import {
  bigint,
  date,
  type PgDatabase,
  type PgQueryResultHKT,
  pgTable,
  primaryKey,
  text,
  timestamp,
} from "drizzle-orm/pg-core";
import { dayOf, type OrderEvent } from "../model.ts";

/** A database of Drizzle with any driver, or a transaction in it. */
export type Db = PgDatabase<PgQueryResultHKT>;

export const orderRows = pgTable("orders", {
  id: text().primaryKey(),
  seller: text().notNull(),
  customer: text().notNull(),
  email: text(),
  state: text().notNull(),
  note: text(),
  total: bigint({ mode: "number" }).notNull(),
  placedAt: timestamp("placed_at", { withTimezone: true }).notNull(),
});

export const dailySales = pgTable("daily_sales", {
  day: date().notNull(),
  seller: text().notNull(),
  cents: bigint({ mode: "number" }).notNull(),
}, ({ day, seller }) => [primaryKey({ columns: [day, seller] })]);

/** Stands in for the migrations of a real application. */
export async function createTables(db: Db): Promise<void> {
  await db.execute(sql`
    do $$ begin
      perform pg_advisory_xact_lock(1); -- servers may start at the same time
      create table if not exists orders (
        id text primary key, seller text not null, customer text not null,
        email text, state text not null, note text, total bigint not null,
        placed_at timestamptz not null
      );
      create table if not exists daily_sales (
        day date, seller text, cents bigint not null, primary key (day, seller)
      );
    end $$
  `);
}

/** Applies events to both tables. It adds to the sales, so it must get each event exactly once. */
export async function record(
  tx: Db,
  events: readonly OrderEvent[],
): Promise<void> {
  for (const { order, sales } of events) {
    const { seller, email, state, note, placedAt } = order;
    await tx.insert(orderRows)
      .values({ ...order, placedAt: new Date(placedAt) })
      .onConflictDoUpdate({
        target: orderRows.id,
        set: { email, state, note },
      });
    if (sales === 0) continue;
    await tx.insert(dailySales)
      .values({ day: dayOf(placedAt), seller, cents: sales })
      .onConflictDoUpdate({
        target: [dailySales.day, dailySales.seller],
        set: { cents: sql`${dailySales.cents} + ${sales}` },
      });
  }
}
