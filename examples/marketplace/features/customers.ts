/** Each order passes through its customer, so an erasure knows all orders that have the address. */
import { DefinedObject } from "@devts/devts/define";
import { z } from "zod";
import { define } from "../env.ts";
import { Conflict, type NewOrder } from "../model.ts";
import { history } from "./history.ts";
import { orders } from "./orders.ts";

const rows = {
  email: z.string(),
  isErased: z.boolean(),
  "order/*": z.string(),
};

export class Customer extends DefinedObject.withRows(rows) {
  email(): string | null {
    return this.store.get("email") ?? null;
  }

  register(email: string): void {
    if (this.store.get("isErased")) {
      throw new Conflict("the customer is erased");
    }
    this.store.set("email", email);
  }

  /** Places an order, unless the client has sent it before. */
  place(order: NewOrder): void {
    if (this.store.get(`order/${order.id}`)) return;
    const email = this.email();
    if (email === null) throw new Conflict("the customer is unknown");
    this.store.set(`order/${order.id}`, order.id);
    this.publish(orders.at(order.id)).open(order, email);
  }

  /** Deletes the address here and in each order. Returns the ids of the orders. */
  erase(): string[] {
    const ids = this.store.list("order/");
    this.store.delete("email");
    this.store.set("isErased", true);
    for (const id of ids) this.publish(orders.at(id)).anonymize();
    return ids;
  }
}

export const customers = define.objects("customers", Customer);

/** Finishes once the address has left the objects and the tables. The topic keeps its events for a week. */
export const erasures = define.workflow(
  "erasures",
  async (step, customer: string) => {
    const ids = await step.call("erase", customers.at(customer)).erase();
    // These calls only wait, so a retry of the step may repeat them.
    await step.do("settle", async ({ direct, signal }) => {
      await direct(customers).delivered(customer, { signal });
      for (const id of ids) await direct(orders).delivered(id, { signal });
      await direct(history).caughtUp({ signal });
    });
  },
  { attempts: Infinity },
);
