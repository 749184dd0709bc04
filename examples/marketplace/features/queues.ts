/** The queues that call the provider, and retry while it is down. */
import { PermanentError } from "@devts/devts/define";
import { define } from "../env.ts";
import { Declined, type Mail, type Payment } from "../model.ts";
import { customers } from "./customers.ts";

export const payments = define.jobs(
  "payments",
  async (payment: Payment, { env, signal }) => {
    try {
      await env.provider.pay(payment, signal);
    } catch (error) {
      if (error instanceof Declined) throw new PermanentError(error.message);
      throw error;
    }
  },
  {
    // The provider allows 20 calls at a time, and one seller may use 5 of them.
    concurrency: 20,
    perKey: 5,
    // A call without an answer may have moved money, so the queue never gives up.
    attempts: Infinity,
    backoff: 200,
    runTimeout: 10_000,
  },
);

/** A job has no address, and looks it up. So an erased customer gets no further mail. */
export const mails = define.jobs(
  "mails",
  async ({ customer, text }: Mail, { env, read, identity, signal }) => {
    const to = await read(customers.at(customer)).email();
    if (to) await env.provider.mail({ id: identity, to, text }, signal);
  },
  { runTimeout: 10_000 },
);
