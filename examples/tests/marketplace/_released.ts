/**
 * The marketplace as it would be written for 0.6.0, without definitions. Its features, methods, rows and steps have
 * the same names as in `examples/marketplace/features/`, so both versions can share a cluster.
 */
import process from "node:process";
import { createNode, exitOnSignal } from "@devts/devts";
import { jobs, PermanentError } from "@devts/devts/jobs";
import { KeyedObject, LogObject, objects } from "@devts/devts/objects";
import { topic } from "@devts/devts/topics";
import { type Step, workflow } from "@devts/devts/workflows";
import { openDatabase } from "../../marketplace/db/open.ts";
import { createTables, record } from "../../marketplace/db/tables.ts";
import { createApi } from "../../marketplace/http.ts";
import type { Marketplace } from "../../marketplace/app.ts";
import {
  type Booking,
  Conflict,
  DAY,
  Declined,
  type Level,
  type Line,
  type Mail,
  type NewOrder,
  type OrderData,
  type OrderEvent,
  type OrderState,
  type Outcome,
  type Payment,
  type Purchase,
  shareOf,
  SoldOut,
} from "../../marketplace/model.ts";
import { providerAt } from "../../marketplace/provider.ts";

class Stock extends KeyedObject {
  level(): Level {
    return this.store.get<Level>("level") ?? { free: 0, held: 0, sold: 0 };
  }
  restock(qty: number): void {
    this.#add({ free: qty });
  }
  reserve(qty: number): void {
    if (this.level().free < qty) throw new SoldOut(`${this.key} is sold out`);
    this.#add({ free: -qty, held: qty });
  }
  release(qty: number): void {
    this.#add({ free: qty, held: -qty });
  }
  sell(qty: number): void {
    this.#add({ held: -qty, sold: qty });
  }
  #add({ free = 0, held = 0, sold = 0 }: Partial<Level>): void {
    const old = this.level();
    this.store.set("level", {
      free: old.free + free,
      held: old.held + held,
      sold: old.sold + sold,
    });
  }
}

class Seller extends LogObject<Booking> {
  balance(): number {
    return this.store.get<number>("balance") ?? 0;
  }
  book(cents: number, why: string): void {
    this.store.set("balance", this.balance() + cents);
    this.log.append({ cents, why });
  }
  withdrawAll(why: string): number {
    const cents = Math.max(this.balance(), 0);
    if (cents > 0) this.book(-cents, why);
    return cents;
  }
}

class Customer extends KeyedObject {
  email(): string | null {
    return this.store.get<string>("email") ?? null;
  }
  register(email: string): void {
    if (this.store.get("isErased")) {
      throw new Conflict("the customer is erased");
    }
    this.store.set("email", email);
  }
  place(order: NewOrder): void {
    if (this.store.get(`order/${order.id}`)) return;
    const email = this.email();
    if (email === null) throw new Conflict("the customer is unknown");
    this.store.set(`order/${order.id}`, order.id);
    this.publish(orders.get(order.id), "open", order, email);
  }
  erase(): string[] {
    const ids = this.store.list<string>("order/");
    this.store.delete("email");
    this.store.set("isErased", true);
    for (const id of ids) this.publish(orders.get(id), "anonymize");
    return ids;
  }
}

class Order extends KeyedObject {
  view(): OrderData | null {
    return this.store.get<OrderData>("order") ?? null;
  }
  open(order: NewOrder, email: string): void {
    if (this.view()) return;
    const total = order.lines.reduce(
      (sum, { qty, cents }) => sum + qty * cents,
      0,
    );
    const purchase = { ...order, total };
    const placedAt = Date.now();
    this.#save({ ...purchase, email, state: "placed", note: null, placedAt });
    this.publish(checkout, purchase, { id: this.key });
  }
  reject(note: string): void {
    this.#save({ ...this.#expect("placed"), state: "rejected", note });
  }
  markPaid(): void {
    const order = this.#expect("placed");
    this.#save({ ...order, state: "paid" }, order.total);
  }
  ship(): void {
    this.#save({ ...this.#expect("paid"), state: "shipping" });
    this.publish(checkout, undefined, { id: this.key, message: "decided" });
  }
  cancel(): void {
    this.#save({ ...this.#expect("paid"), state: "cancelling" });
    this.publish(checkout, undefined, { id: this.key, message: "decided" });
  }
  decide(): boolean {
    const order = this.#expect("paid", "shipping", "cancelling");
    if (order.state === "paid") {
      this.#save({ ...order, state: "cancelling", note: "not shipped" });
    }
    return order.state === "shipping";
  }
  refund(): void {
    const order = this.#expect("shipped");
    this.#save({ ...order, state: "refunding" });
    const { id, seller, customer, lines, total } = order;
    this.publish(refunds, { id, seller, customer, lines, total }, { id });
  }
  finish(state: Outcome): void {
    const order = this.#expect("shipping", "cancelling", "refunding");
    this.#save({ ...order, state }, state === "shipped" ? 0 : -order.total);
    const text = `Order ${this.key} is ${state}`;
    this.publish(mails, { customer: order.customer, text });
  }
  anonymize(): void {
    const order = this.view();
    if (order) this.#save({ ...order, email: null });
  }
  #expect(...states: OrderState[]): OrderData {
    const order = this.view();
    if (order && states.includes(order.state)) return order;
    throw new Conflict(`the order is ${order?.state ?? "unknown"}`);
  }
  #save(order: OrderData, sales = 0): void {
    this.store.set("order", order);
    this.publish(events, { order, sales }, { key: this.key });
  }
}

async function checkOut(step: Step, purchase: Purchase): Promise<void> {
  const { id, seller, lines, total } = purchase;
  const order = orders.get(id);
  async function move(
    method: "reserve" | "release" | "sell",
    { sku, qty }: Line,
  ): Promise<void> {
    const article = stock.get(`${seller}/${sku}`);
    const steps = method === "release" ? step.shielded : step;
    await steps.call(`${method} ${sku}`, article, method, qty);
  }
  const held: Line[] = [];
  try {
    for (const line of lines) {
      await move("reserve", line);
      held.push(line);
    }
    await pay(step, "charge", purchase);
  } catch (error) {
    for (const line of held) await move("release", line);
    const isSoldOut = error instanceof Error && error.name === "SoldOut";
    const note = isSoldOut ? "sold out" : "not paid";
    return await step.shielded.call("reject", order, "reject", note);
  }
  await step.call("paid", order, "markPaid");
  await step.waitFor("decided", { timeout: 7 * DAY });
  if (await step.call("decide", order, "decide")) {
    for (const line of lines) await move("sell", line);
    const account = sellers.get(seller);
    await step.call("credit", account, "book", shareOf(total), `order ${id}`);
    await step.call("finish", order, "finish", "shipped");
  } else {
    for (const line of held) await move("release", line);
    await pay(step, "refund", purchase);
    await step.call("finish", order, "finish", "cancelled");
  }
}

async function refund(step: Step, purchase: Purchase): Promise<void> {
  const { id, seller, total } = purchase;
  await pay(step, "refund", purchase);
  const account = sellers.get(seller);
  await step.call("debit", account, "book", -shareOf(total), `refund ${id}`);
  await step.call("finish", orders.get(id), "finish", "refunded");
}

function pay(
  step: Step,
  kind: "charge" | "refund",
  { id, seller, customer: who, total: cents }: Purchase,
): Promise<void> {
  return step.call(kind, payments, { kind, id, who, cents }, { key: seller });
}

async function payOut(step: Step, who: string): Promise<void> {
  const [id, from] = [step.runId, sellers.get(who)];
  const cents = await step.call(
    "withdraw",
    from,
    "withdrawAll",
    `payout ${id}`,
  );
  if (cents === 0) return;
  await step.call("transfer", payments, { kind: "payout", id, who, cents });
}

async function erase(step: Step, customer: string): Promise<void> {
  const ids = await step.call("erase", customers.get(customer), "erase");
  await step.do("settle", async ({ signal }) => {
    await customers.delivered(customer, { signal });
    for (const id of ids) await orders.delivered(id, { signal });
    await events.consumer("history").caughtUp({ signal });
  });
}

const { DATABASE_URL, PROVIDER_URL, PORT } = process.env;
const provider = providerAt(PROVIDER_URL);
const { db, storage } = await openDatabase(DATABASE_URL, "marketplace.pglite");
await createTables(db);
const node = createNode({ cluster: "marketplace", storage });
exitOnSignal(node, { timeout: 8_000 });

const stock = node.use("stock", objects(Stock));
const sellers = node.use("sellers", objects(Seller));
const customers = node.use("customers", objects(Customer));
const orders = node.use("orders", objects(Order));
const events = node.use("events", topic<OrderEvent>());
const checkout = node.use("checkout", workflow(checkOut));
const refunds = node.use("refunds", workflow(refund));
const payouts = node.use("payouts", workflow(payOut));
const erasures = node.use("erasures", workflow(erase, { attempts: Infinity }));
const nightly = node.use("nightly", jobs<null, void>());
const mails = node.use("mails", jobs<Mail, void>({ runTimeout: 10_000 }));
const payments = node.use(
  "payments",
  jobs<Payment, void>({
    concurrency: 20,
    perKey: 5,
    attempts: Infinity,
    backoff: 200,
    runTimeout: 10_000,
  }),
);

payments.work((payment, { signal }) =>
  provider.pay(payment, signal).catch((error) => {
    throw error instanceof Declined ? new PermanentError(error.message) : error;
  })
);
mails.work(async ({ customer, text }, { identity, signal }) => {
  const to = await customers.get(customer).email();
  if (to) await provider.mail({ id: identity, to, text }, signal);
});
nightly.work(async (_, { publish }) => {
  for await (const seller of sellers.keys()) publish(payouts, seller);
});
events.consumeBatches(
  "history",
  (_, { once }) =>
    once(db, (tx, unseen) => record(tx, unseen.map(({ data }) => data))),
  { attempts: Infinity },
);
await node.start();
await nightly.schedule("payouts", "0 2 * * *", { data: null });

const app = {
  stock,
  sellers,
  customers,
  orders,
  checkout,
  refunds,
  payouts,
  erasures,
};
// The API uses only methods that the handles of both forms have.
const api = createApi(app as unknown as Marketplace, db);
api.onError((error, c) =>
  c.text(`${error}`, error.name === "Conflict" ? 409 : 503)
);
console.log(`runs on ${import.meta.resolve("@devts/devts")}`);
Deno.serve({ hostname: "127.0.0.1", port: Number(PORT) }, api.fetch);
