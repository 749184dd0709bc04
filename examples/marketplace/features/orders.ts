/** The state machine of an order. Each method commits together with all that it publishes, or not at all. */
import { DefinedObject } from "@devts/devts/define";
import { define } from "../env.ts";
import {
  Conflict,
  type NewOrder,
  type OrderData,
  type OrderState,
  type Outcome,
} from "../model.ts";
import { checkout, refunds } from "./checkout.ts";
import { events } from "./history.ts";
import { mails } from "./queues.ts";

export class Order extends DefinedObject {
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
    this.publish(checkout.at(this.key)).send("decided");
  }

  cancel(): void {
    this.#save({ ...this.#expect("paid"), state: "cancelling" });
    this.publish(checkout.at(this.key)).send("decided");
  }

  /** Returns true if the order ships. Cancels it if nobody has decided yet. */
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

export const orders = define.objects("orders", Order);
