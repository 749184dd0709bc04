/**
 * The orders of T-shirts that `demo.ts --keep` shows on the dashboard. Each has an object, a run, a job and some
 * messages. Order 17 fails until somebody retries it.
 *
 * @module
 */
import {
  define,
  DefinedLogObject,
  type DefinedStep,
  PermanentError,
} from "@devts/devts/define";

export interface Purchase {
  readonly order: string;
  readonly customer: string;
  readonly email: string;
  readonly cents: number;
}

const CUSTOMERS = ["ada", "grace", "linus", "edsger", "barbara"];

/** Returns the purchase with a number. */
export function purchaseOf(n: number): Purchase {
  const customer = CUSTOMERS[n % CUSTOMERS.length] ?? "";
  const cents = n % 10 === 0 ? 25_000 : 2_500;
  return {
    order: `order-${n}`,
    customer,
    email: `${customer}@example.com`,
    cents,
  };
}

class Order extends DefinedLogObject<string> {
  place(purchase: Purchase): void {
    if (this.store.get("purchase")) return;
    this.store.set("purchase", purchase);
    this.mark("placed");
    this.publish(checkout, purchase, { id: this.key });
  }
  mark(stage: string): void {
    this.store.set("stage", stage);
    this.log.append(stage);
    this.publish(updates, { order: this.key, stage }, { key: this.key });
  }
}

const orders = define.objects("orders", Order, {
  labels: (store) => ({
    customer: store.get<Purchase>("purchase")?.customer,
    stage: store.get<string>("stage"),
  }),
});

const checkout = define.workflow(
  "checkout",
  async (
    step: DefinedStep<unknown, { approved: void }>,
    purchase: Purchase,
  ) => {
    const order = orders.at(purchase.order);
    // A large order waits a while for a message, which the dashboard can send.
    if (purchase.cents > 10_000) {
      await step.waitFor("approved", { timeout: 300_000 });
    }
    await step.do("charge", () => ({ charged: purchase.cents }));
    await step.call("paid", order).mark("paid");
    step.progress("packing");
    const parcel = await step.call("ship", parcels, purchase);
    await step.call("shipped", order).mark("shipped");
    return parcel;
  },
  { labels: ({ customer }) => ({ customer }) },
);

const parcels = define.jobs(
  "parcels",
  ({ order }: Purchase, { isRepeated }) => {
    if (order === "order-17" && !isRepeated) {
      throw new PermanentError(
        "the label printer is out of paper",
      );
    }
    return { tracking: order.replace("order", "DHL") };
  },
);

const updates = define.topic<{ order: string; stage: string }>("updates");

const texts = define.consumer("texts", () => updates, ({ order, stage }) => {
  if (order === "order-23" && stage === "shipped") {
    throw new PermanentError("no such phone number");
  }
});

export const shop = { orders, checkout, parcels, updates, texts };
