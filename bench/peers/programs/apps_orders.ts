/** The orders that `bench:apps` searches. */

/** The labels, or the indexed columns, of an order. */
export type Order = Readonly<Record<"seller" | "state", string>>;

/** Orders with an index for the seller, and one for the state. */
export interface Orders {
  save(key: string, order: Order): Promise<unknown>;
  /** Resolves to the 50 newest orders with these values. */
  find(order: Order): Promise<readonly { readonly key: string }[]>;
}

const ORDERS = 10_000;
const SELLERS = 25;
/** Number of combinations of a seller and a state. */
const KINDS = 2 * SELLERS;
const PAGE = 50;

function orderOf(n: number): Order {
  return { seller: `seller ${n % SELLERS}`, state: n % 2 ? "open" : "paid" };
}

/** Stores all orders. */
export async function fillOrders({ save }: Orders): Promise<void> {
  await Promise.all(Array.from({ length: KINDS }, async (_, kind) => {
    for (let n = kind; n < ORDERS; n += KINDS) await save(`${n}`, orderOf(n));
  }));
}

/** Searches for any seller and state, and checks the results. */
export async function searchOrders({ find }: Orders): Promise<void> {
  const kind = Math.floor(KINDS * Math.random());
  const page = await find(orderOf(kind));
  if (
    page.length !== PAGE || page.some(({ key }) => Number(key) % KINDS !== kind)
  ) {
    throw new Error("A search returned other orders");
  }
}
