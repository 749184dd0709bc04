/** The workflows of an order. Each `step.call` takes effect exactly once, even if servers crash. */
import type { DefinedStep } from "@devts/devts/define";
import { define, type Env } from "../env.ts";
import { DAY, type Line, type Purchase, shareOf, SoldOut } from "../model.ts";
import { orders } from "./orders.ts";
import { payments } from "./queues.ts";
import { sellers } from "./sellers.ts";
import { stock } from "./stock.ts";

/** Reserves the items and charges the customer. The seller then has a week to ship. */
export const checkout = define.workflow(
  "checkout",
  async (step: DefinedStep<Env, { decided: void }>, purchase: Purchase) => {
    const { id, seller, lines, total } = purchase;
    const order = orders.at(id);
    const article = (sku: string) => stock.at(`${seller}/${sku}`);
    const held: Line[] = [];
    async function release(): Promise<void> {
      for (const { sku, qty } of held) {
        // A shielded step also runs if an operator has cancelled the run.
        await step.shielded.call(`release ${sku}`, article(sku)).release(qty);
      }
    }

    try {
      for (const line of lines) {
        const { sku, qty } = line;
        await step.call(`reserve ${sku}`, article(sku)).reserve(qty);
        held.push(line);
      }
      // A charge cannot be stopped halfway. So once the last reservation is sent, a cancel leads to a refund.
      await pay(step.shielded, "charge", purchase);
    } catch (error) {
      await release();
      const note = error instanceof SoldOut ? "sold out" : "not paid";
      await step.shielded.call("reject", order).reject(note);
      return;
    }
    // The customer has paid. From here on, a cancel of the run only ends the wait.
    const { shielded } = step;
    await shielded.call("paid", order).markPaid();
    await step.waitFor("decided", { timeout: 7 * DAY }).catch(() => {});

    // The order has the last word, as the seller may ship just when the week ends.
    if (await shielded.call("decide", order).decide()) {
      for (const { sku, qty } of lines) {
        await shielded.call(`sell ${sku}`, article(sku)).sell(qty);
      }
      await shielded.call("credit", sellers.at(seller))
        .book(shareOf(total), `order ${id}`);
      await shielded.call("finish", order).finish("shipped");
    } else {
      await release();
      await pay(shielded, "refund", purchase);
      await shielded.call("finish", order).finish("cancelled");
    }
  },
);

/** Refunds a shipped order, even if its run is cancelled. If the provider declines, the run fails, and the support team can find it. */
export const refunds = define.workflow(
  "refunds",
  async ({ shielded }, purchase: Purchase) => {
    const { id, seller, total } = purchase;
    await pay(shielded, "refund", purchase);
    await shielded.call("debit", sellers.at(seller))
      .book(-shareOf(total), `refund ${id}`);
    await shielded.call("finish", orders.at(id)).finish("refunded");
  },
);

function pay(
  step: Pick<DefinedStep, "call">,
  kind: "charge" | "refund",
  { id, seller, customer: who, total: cents }: Purchase,
): Promise<void> {
  return step.call(kind, payments, { kind, id, who, cents }, { key: seller });
}
