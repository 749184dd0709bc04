/** Runs the marketplace through crashes, partitions and the cancels of its support team, and audits the money. */
import {
  type AppReport,
  simulateApp,
  type Simulation,
} from "@devts/devts/testing";
import { PGlite } from "@electric-sql/pglite";
import { drizzle } from "drizzle-orm/pglite";
import type { Hono } from "hono";
import assert from "node:assert/strict";
import { type Marketplace, startMarketplace } from "./app.ts";
import { createApi } from "./http.ts";
import { DAY, Declined, type Payment, shareOf } from "./model.ts";
import type { Provider } from "./provider.ts";

/** What happens to each order after its checkout. The first customer cannot pay. */
const ORDERS = {
  o1: [],
  o2: ["ship"],
  o3: ["cancel"],
  o4: ["ship", "refund"],
  o5: [],
} as const;
const STOCK = 8;

class FakeProvider implements Provider {
  readonly moved = new Map<string, Payment>();

  pay(payment: Payment, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return Promise.reject(signal.reason);
    if (payment.who === "broke") return Promise.reject(new Declined("no"));
    this.moved.set(`${payment.kind} ${payment.id}`, payment);
    return Promise.resolve();
  }

  mail(): Promise<void> {
    return Promise.resolve();
  }
}

type Sim = Simulation<Marketplace & { api: Hono }, FakeProvider>;

/** Sends a request until it is answered. Its title is its idempotency key. */
function http(
  sim: Sim,
  title: string,
  route: string,
  body = {},
): Promise<void> {
  const [method = "", path = ""] = route.split(" ");
  const headers = {
    "idempotency-key": title.replace(/^order /, "").replace(" ", "-"),
  };
  return sim.request(title, async ({ api }) => {
    const init = { method, headers, body: JSON.stringify(body) };
    const { status } = await api.request(path, init);
    if (status >= 500) throw new Error(`HTTP ${status}`);
  });
}

async function shop(sim: Sim): Promise<void> {
  await http(sim, "restock tea", "POST /stock/sam/tea", { qty: STOCK });
  for (const id of ["ada", "broke"]) {
    const email = `${id}@example.com`;
    await http(sim, `register ${id}`, `PUT /customers/${id}`, { email });
  }
  await Promise.all(
    Object.entries(ORDERS).map(async ([id, actions]) => {
      await sim.sleep(1_000 * Math.random());
      await http(sim, `order ${id}`, "POST /orders", {
        seller: "sam",
        customer: id === "o1" ? "broke" : "ada",
        lines: [{ sku: "tea", qty: 1, cents: 500 }],
      });
      for (const action of actions) {
        await sim.sleep(1_000);
        await http(sim, `${action} ${id}`, `POST /orders/${id}/${action}`);
        await sim.sleep(300);
        await http(sim, `payout ${action}-${id}`, "POST /sellers/sam/payouts");
      }
    }),
  );
  await sim.sleep(2_000);
  await sim.skip(8 * DAY);
}

function cancel(name: "checkout" | "refunds" | "payouts") {
  return (sim: Sim): Promise<void> =>
    sim.request(`stop ${name}`, async (app) => {
      for await (const { id } of app[name].list("running")) {
        await app[name].cancel(id);
      }
    });
}

async function audit(
  app: Marketplace,
  { moved }: FakeProvider,
  db: PGlite,
): Promise<void> {
  const cents = (key: string): number => moved.get(key)?.cents ?? 0;
  let [sold, earned, sales] = [0, 0, 0];
  for (const id of Object.keys(ORDERS)) {
    const { state = "missing", total = 0 } = await app.orders.get(id).view() ??
      {};
    assert(
      /shipped|cancelled|refunded|rejected/.test(state),
      `${id} is ${state}`,
    );
    const net = state === "shipped" ? total : 0;
    const paid = cents(`charge ${id}`) - cents(`refund ${id}`);
    assert(paid === net, `${id} is ${state}, and has paid ${paid} cents`);
    const { rows } = await db.query("select state from orders where id = $1", [
      id,
    ]);
    assert.deepEqual(rows, [{ state }], `the row of ${id} is not ${state}`);
    if (state === "shipped" || state === "refunded") sold++;
    earned += shareOf(net);
    sales += net;
  }
  const level = await app.stock.get("sam/tea").level();
  assert.deepEqual(level, { free: STOCK - sold, held: 0, sold });
  const { rows } = await db.query(
    "select coalesce(sum(cents), 0)::int as sales from daily_sales",
  );
  assert.deepEqual(rows, [{ sales }]);
  let has = await app.sellers.get("sam").balance();
  for (const one of moved.values()) if (one.kind === "payout") has += one.cents;
  assert(has === earned, `the seller has earned ${earned}, and has got ${has}`);
}

/** `moments` aims the faults at a part, such as `/payout|Seller/`. */
export async function simulateMarketplace(
  options: { seed?: number; seeds: number; servers?: number; moments?: RegExp },
): Promise<AppReport> {
  const database = await PGlite.create();
  return await simulateApp({
    ...options,
    database,
    env: () => new FakeProvider(),
    async setup(node, { env: provider, db: client }) {
      const db = drizzle({ client });
      const app = await startMarketplace(node, { db, provider });
      return { ...app, api: createApi(app, db) };
    },
    run: shop,
    actions: {
      "cancel checkouts": cancel("checkout"),
      "cancel refunds": cancel("refunds"),
      "cancel payouts": cancel("payouts"),
    },
    check: (app, { env, db }) => audit(app, env, db),
  }).finally(() => database.close());
}
