/** The accounts of the sellers, and their payouts. */
import { DefinedLogObject } from "@devts/devts/define";
import { z } from "zod";
import { define } from "../env.ts";
import type { Booking } from "../model.ts";
import { payments } from "./queues.ts";

const rows = { balance: z.int() };

/** The balance and the log commit together. A refund after a payout can make the balance negative. */
export class Seller extends DefinedLogObject.withRows(rows)<Booking> {
  balance(): number {
    return this.store.get("balance") ?? 0;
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

export const sellers = define.objects("sellers", Seller);

export const payouts = define.workflow("payouts", async (step, who: string) => {
  const id = step.runId;
  const cents = await step.call("withdraw", sellers.at(who))
    .withdrawAll(`payout ${id}`);
  if (cents === 0) return;
  // The money has left the balance, so a cancel must not stop its transfer.
  const payout = { kind: "payout", id, who, cents } as const;
  await step.shielded.call("transfer", payments, payout);
});

/** Starts a payout for each seller. `app.ts` schedules it. */
export const nightly = define.jobs(
  "nightly",
  async (_: null, { direct, publish }) => {
    for await (const seller of direct(sellers).keys()) publish(payouts, seller);
  },
);
