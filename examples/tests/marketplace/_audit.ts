/** Compares what the marketplace and its provider have recorded with the plans of the clients. */
import { createNode } from "@devts/devts";
import { mount } from "@devts/devts/define";
import { postgres } from "@devts/devts/storage/postgres";
import { drizzle } from "drizzle-orm/node-postgres";
import type { Marketplace } from "../../marketplace/app.ts";
import { dailySales, type Db, orderRows } from "../../marketplace/db/tables.ts";
import * as features from "../../marketplace/features/mod.ts";
import { type Booking, shareOf } from "../../marketplace/model.ts";
import { providerAt } from "../../marketplace/provider.ts";
import { ERASED, type Plan, SELLERS, STOCK } from "./_clients.ts";
import type { MockProvider } from "./_provider.ts";

/** A node that mounts the definitions as a web tier does, without running them. */
export interface Auditor extends AsyncDisposable {
  readonly app: Marketplace;
  readonly db: Db;
}

export async function startAuditor(url: string): Promise<Auditor> {
  const stack = new AsyncDisposableStack();
  const db = stack.adopt(drizzle(url), ({ $client }) => $client.end());
  const storage = postgres(url, { callOnly: true });
  const node = stack.use(
    createNode({ cluster: "marketplace", storage, logLevel: "error" }),
  );
  const env = { db, provider: providerAt(undefined) };
  const app = mount(node, features, { env, work: false });
  await node.start({ listen: "tcp://127.0.0.1:0" });
  return Object.assign(stack, { app, db });
}

/** Returns true once all runs and jobs have ended, and all that the orders have published is handled. */
export async function isSettled(
  { app }: Auditor,
  plans: readonly Plan[],
): Promise<boolean> {
  for (const runs of [app.checkout, app.refunds, app.payouts, app.erasures]) {
    for await (const _ of runs.list("running")) return false;
  }
  for (const { id } of plans) await app.orders.delivered(id);
  await app.history.caughtUp();
  const { waiting, running } = await app.mails.counts();
  return waiting + running === 0;
}

/** Returns a line for each fact that is missing, or that is recorded too often. */
export async function audit(
  auditor: Auditor,
  provider: MockProvider,
  plans: readonly Plan[],
): Promise<string[]> {
  const surplus = new Map<string, number>();
  for await (const fact of recorded(auditor, provider, plans)) {
    surplus.set(fact, (surplus.get(fact) ?? 0) + 1);
  }
  for (const fact of expected(provider, plans)) {
    surplus.set(fact, (surplus.get(fact) ?? 0) - 1);
  }
  return [...surplus].filter(([, count]) => count !== 0)
    .map(([fact, count]) => `${count > 0 ? "extra" : "missing"} ${fact}`);
}

async function* recorded(
  { app, db }: Auditor,
  provider: MockProvider,
  plans: readonly Plan[],
): AsyncGenerator<string> {
  for (const { kind, id, who, cents } of provider.payments) {
    if (kind !== "payout") yield `${kind}: ${id} ${who} ${cents}`;
  }
  for (const mail of provider.mails) yield `mail: ${mail}`;
  for (const { id } of plans) {
    const order = await app.orders.get(id).view();
    if (order) yield `order: ${summaryOf(order)}`;
  }
  for (const row of await db.select().from(orderRows)) {
    yield `row: ${summaryOf(row)}`;
  }
  for (const runs of [app.checkout, app.refunds, app.erasures]) {
    for await (const { id } of runs.list("done")) yield `${runs.name}: ${id}`;
  }
  const days = await db.select().from(dailySales);
  for (const seller of SELLERS) {
    const own = days.filter((day) => day.seller === seller);
    yield `sales: ${seller} ${sum(own, "cents")}`;
    for await (const { data } of app.sellers.read(seller, { follow: false })) {
      yield `log: ${seller} ${data.why} ${data.cents}`;
    }
    yield `balance: ${seller} ${await app.sellers.get(seller).balance()}`;
    for (const sku of Object.keys(STOCK)) {
      const level = await app.stock.get(`${seller}/${sku}`).level();
      yield `stock: ${seller} ${sku} ${level.free} ${level.held} ${level.sold}`;
    }
  }
}

function* expected(
  provider: MockProvider,
  plans: readonly Plan[],
): Generator<string> {
  yield `erasures: ${ERASED}`;
  for (const plan of plans) {
    const { id, customer, state, total } = plan;
    const email = customer === ERASED ? null : `${customer}@example.com`;
    yield `order: ${summaryOf({ ...plan, email })}`;
    yield `row: ${summaryOf({ ...plan, email })}`;
    yield `checkout: ${id}`;
    if (state === "rejected") continue;
    yield `charge: ${id} ${customer} ${total}`;
    if (state !== "shipped") yield `refund: ${id} ${customer} ${total}`;
    if (email) yield `mail: ${email}: Order ${id} is ${state}`;
    if (state !== "refunded") continue;
    yield `refunds: ${id}`;
    if (email) yield `mail: ${email}: Order ${id} is shipped`;
  }
  for (const seller of SELLERS) {
    const { shipped = [], refunded = [] } = Object.groupBy(
      plans.filter((plan) => plan.seller === seller),
      ({ state }) => state,
    );
    const sent = [...shipped, ...refunded];
    // The amount of a payout depends on its time, so the log must agree with the provider.
    const payouts = provider.payments.filter(({ who }) => who === seller);
    const log: Booking[] = [
      ...sent.map(({ id, total }) => ({
        why: `order ${id}`,
        cents: shareOf(total),
      })),
      ...refunded.map(({ id, total }) => ({
        why: `refund ${id}`,
        cents: -shareOf(total),
      })),
      ...payouts.map(({ id, cents }) => ({
        why: `payout ${id}`,
        cents: -cents,
      })),
    ];
    for (const { why, cents } of log) yield `log: ${seller} ${why} ${cents}`;
    yield `balance: ${seller} ${sum(log, "cents")}`;
    yield `sales: ${seller} ${sum(shipped, "total")}`;
    const lines = sent.flatMap((plan) => plan.lines);
    for (const [sku, qty] of Object.entries(STOCK)) {
      const sold = sum(lines.filter((line) => line.sku === sku), "qty");
      yield `stock: ${seller} ${sku} ${qty - sold} 0 ${sold}`;
    }
  }
}

function summaryOf(
  order: Omit<typeof orderRows.$inferSelect, "placedAt">,
): string {
  const { id, seller, customer, email, state, note, total } = order;
  return [id, seller, customer, email, state, note, total].join(" ");
}

function sum<Name extends string>(
  items: readonly Record<Name, number>[],
  name: Name,
): number {
  return items.reduce((total, item) => total + item[name], 0);
}
