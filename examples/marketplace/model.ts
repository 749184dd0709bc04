/** The data and the errors that the features share. All amounts are in cents. */

export interface Line {
  readonly sku: string;
  readonly qty: number;
  /** The price of one item. */
  readonly cents: number;
}

export interface NewOrder {
  readonly id: string;
  readonly seller: string;
  readonly customer: string;
  readonly lines: readonly Line[];
}

/** An order with its price. It is the input of the workflows, so it has no email address. */
export interface Purchase extends NewOrder {
  readonly total: number;
}

/** The states in which an order waits for a workflow or for its seller. */
export const OPEN = [
  "placed",
  "paid",
  "shipping",
  "cancelling",
  "refunding",
] as const;

/** The states about which the customer gets a mail. */
export type Outcome = "shipped" | "cancelled" | "refunded";

export type OrderState = typeof OPEN[number] | Outcome | "rejected";

export interface OrderData extends Purchase {
  /** The customer's address, or `null` after an erasure. */
  readonly email: string | null;
  readonly state: OrderState;
  /** The reason why the checkout has rejected or cancelled the order. */
  readonly note: string | null;
  readonly placedAt: number;
}

/** An order after a change. */
export interface OrderEvent {
  readonly order: OrderData;
  /** The amount that the change adds to the seller's sales. */
  readonly sales: number;
}

/** The numbers of items of one article. Open orders have reserved those in `held`. */
export interface Level {
  readonly free: number;
  readonly held: number;
  readonly sold: number;
}

/** A line in a seller's statement. Money that leaves the account is negative. */
export interface Booking {
  readonly cents: number;
  readonly why: string;
}

/** Money that the payment provider moves. */
export interface Payment {
  readonly kind: "charge" | "refund" | "payout";
  /** The id of the order or the payout. The provider moves money once for each kind and id. */
  readonly id: string;
  /** The customer or the seller. */
  readonly who: string;
  readonly cents: number;
}

export interface Mail {
  readonly customer: string;
  readonly text: string;
}

/** The state of an order or a customer does not allow the request. */
export class Conflict extends Error {}

/** Fewer items are free than an order needs. */
export class SoldOut extends Error {}

/** The provider refuses a payment, and would also refuse a retry. */
export class Declined extends Error {}

export const DAY = 86_400_000;

/** Returns what the seller earns. The marketplace keeps a tenth. */
export function shareOf(total: number): number {
  return total - Math.floor(total / 10);
}

/** Returns the day of a time in UTC, such as `2027-01-05`. */
export function dayOf(time: number): string {
  return new Date(time).toISOString().slice(0, 10);
}
