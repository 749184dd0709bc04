/** The customers and sellers of a test. They use only the HTTP API, and retry each request at the next server. */
import { setTimeout as sleep } from "node:timers/promises";
import { assertEquals } from "@std/assert";
import { z } from "zod";
import type { Outcome, Purchase } from "../../marketplace/model.ts";
import type { Servers } from "../_servers.ts";

export const SELLERS = ["sam", "sue", "sid"] as const;
/** The items that each seller has at first. Orders ask for two vases, so those are always sold out. */
export const STOCK = { tea: 1_000_000, cup: 1_000_000, vase: 1 } as const;
/** The customer who is erased while an order waits. */
export const ERASED = "eve";
const CUSTOMERS = ["ada", "bob", "cem", "dan", "broke"] as const;
const OUTCOMES = ["shipped", "cancelled", "refunded", "shipped"] as const;
/** Number of clients that order at the same time. */
const CLIENTS = 8;

/** An order, and how it must end. That follows from its number, and not from an answer of the servers. */
export interface Plan extends Purchase {
  readonly state: Outcome | "rejected";
  readonly note: string | null;
}

function pick<T>(items: readonly [T, ...T[]], number: number): T {
  return items[number % items.length] ?? items[0];
}

function planOf(
  number: number,
  customer: string = pick(CUSTOMERS, number),
): Plan {
  const isSoldOut = number % 7 === 6;
  const note = isSoldOut
    ? "sold out"
    : customer === "broke"
    ? "not paid"
    : null;
  return {
    id: `o${number}`,
    seller: pick(SELLERS, number),
    customer,
    lines: [
      { sku: "tea", qty: 1, cents: 100 + number },
      { sku: isSoldOut ? "vase" : "cup", qty: 2, cents: 250 },
    ],
    total: 600 + number,
    state: note ? "rejected" : pick(OUTCOMES, number),
    note,
  };
}

export class Clients implements AsyncDisposable {
  readonly plans: Plan[] = [];
  readonly #servers: Servers;
  readonly #abort = new AbortController();
  #loops: Promise<void>[] = [];
  #isLoading = true;
  #finished = 0;

  constructor(servers: Servers) {
    this.#servers = servers;
  }

  /** The number of orders that have ended. Throws if a client has failed. */
  get finished(): number {
    this.#abort.signal.throwIfAborted();
    return this.#finished;
  }

  /** Registers the customers, and fills the stock. */
  async open(): Promise<void> {
    for (const id of [...CUSTOMERS, ERASED]) {
      await this.send(`PUT /customers/${id}`, 204, {
        email: `${id}@example.com`,
      });
    }
    for (const seller of SELLERS) {
      for (const [sku, qty] of Object.entries(STOCK)) {
        await this.send(`POST /stock/${seller}/${sku}`, 204, { qty });
      }
    }
  }

  /** Keeps ordering and paying out until `stop`. */
  load(): void {
    const loop = async (): Promise<void> => {
      while (this.#isLoading) {
        const plan = await this.place();
        await this.finish(plan);
        if (++this.#finished % 10 > 0) continue;
        await this.send(`POST /sellers/${plan.seller}/payouts`, 202);
      }
    };
    this.#loops = Array.from(
      { length: CLIENTS },
      () => loop().catch((error) => this.#abort.abort(error)),
    );
  }

  async stop(): Promise<void> {
    this.#isLoading = false;
    await Promise.all(this.#loops);
    this.#abort.signal.throwIfAborted();
  }

  /** Places the next order, and waits until it is paid or rejected. */
  async place(customer?: string): Promise<Plan> {
    const plan = planOf(this.plans.length, customer);
    this.plans.push(plan);
    await this.send("POST /orders", 202, plan, plan.id);
    await this.#reach(plan.id, plan.state === "rejected" ? "rejected" : "paid");
    return plan;
  }

  /** Takes a placed order to its planned state. */
  async finish({ id, state }: Plan): Promise<void> {
    const action = state === "cancelled" ? "cancel" : "ship";
    const status = state === "rejected" ? 409 : 202;
    await this.send(`POST /orders/${id}/${action}`, status);
    if (state === "refunded") {
      await this.#reach(id, "shipped");
      await this.send(`POST /orders/${id}/refund`, 202);
    }
    await this.#reach(id, state);
  }

  /** Sends a request such as `GET /orders/o1`, checks the status, and returns the body. */
  async send(
    request: string,
    status: number,
    body?: object,
    key: string = crypto.randomUUID(),
  ): Promise<string> {
    const [method = "", path = ""] = request.split(" ");
    const response = await this.#servers.fetch(path, {
      method,
      headers: { "idempotency-key": key },
      body: body ? JSON.stringify(body) : null,
      signal: this.#abort.signal,
    });
    const text = await response.text();
    assertEquals(response.status, status, `${request}: ${text}`);
    return text;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#abort.abort();
    await Promise.all(this.#loops);
  }

  async #reach(id: string, goal: string): Promise<void> {
    for (const end = performance.now() + 120_000;; await sleep(100)) {
      const text = await this.send(`GET /orders/${id}`, 200);
      const { state } = z.object({ state: z.string() }).parse(JSON.parse(text));
      if (state === goal) return;
      if (performance.now() > end) throw new Error(`Never ${goal}: ${text}`);
    }
  }
}
