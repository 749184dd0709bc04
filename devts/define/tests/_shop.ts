/** A small application. `Order` and `checkout` refer to each other, and have no return types: that must compile. */
import {
  define as base,
  DefinedLogObject,
  DefinedObject,
  type DefinedStep,
} from "../mod.ts";

export const HOUR = 3_600_000;
export interface Env {
  sent: string[];
  bonus: number;
}
export const define = base.withEnv<Env>();

class Stock extends DefinedObject<{ bonus: number }> {
  readonly #bonus = this.env.bonus;
  free() {
    return (this.store.get<number>("free") ?? 0) + this.#bonus;
  }
  restock(qty: number) {
    this.store.set("free", this.free() - this.#bonus + qty);
  }
  reserve(qty: number) {
    this.restock(-qty);
    this.publish(mails, `reserved ${qty}`);
    if (this.free() < 0) throw new Error("sold out");
    return this.free();
  }
  announce() {
    this.emit("news");
  }
  wake() {
    this.setAlarm(Date.now() + HOUR);
  }
  override onAlarm() {}
  async recount() {
    await Promise.resolve();
    return 1;
  }
}
class Order extends DefinedObject {
  open(qty: number) {
    this.publish(checkout, qty, { id: this.key });
  }
  pay(cents: number) {
    this.publish(checkout.at(this.key)).send("paid", cents);
  }
  finish(cents: number) {
    this.publish(events, { cents }, { key: this.key });
    this.publish(ledgers.at("shop")).book(cents);
    return { cents };
  }
}
class Ledger extends DefinedLogObject<number> {
  book(cents: number) {
    this.log.append(cents);
  }
}
export const audit = define.consumer(
  "audit",
  () => events,
  ({ cents }, { env, key }) => void env.sent.push(`${key} paid ${cents}`),
);
export const stock = define.objects("stock", Stock);
export const orders = define.objects("orders", Order);
export const ledgers = define.objects("ledgers", Ledger);
export const events = define.topic<{ cents: number }>("events");
export const mails = define.jobs(
  "mails",
  (text: string, { env }) => env.sent.push(text),
);
export const checkout = define.workflow(
  "checkout",
  async (step: DefinedStep<Env, { paid: number }>, qty: number) => {
    await step.call("reserve", stock.at("tea")).reserve(qty);
    const paid = await step.waitFor("paid");
    await step.call("mail", mails, "thanks", { key: "ada", timeout: HOUR });
    return await step.call("finish", orders.at(step.runId)).finish(
      paid?.data ?? 0,
    );
  },
);
export const shop = { stock, orders, ledgers, events, audit, mails, checkout };
