/** Exports all definitions, for `mount`. Their files may import each other. */
import { define } from "../env.ts";
import { Conflict, SoldOut } from "../model.ts";

export { checkout, refunds } from "./checkout.ts";
export { customers, erasures } from "./customers.ts";
export { events, history } from "./history.ts";
export { orders } from "./orders.ts";
export { mails, payments } from "./queues.ts";
export { nightly, payouts, sellers } from "./sellers.ts";
export { stock } from "./stock.ts";

/** Callers can test for these classes with `instanceof`, on any server. */
export const errors = define.errors({ Conflict, SoldOut });
