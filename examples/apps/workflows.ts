/**
 * Three workflows: an onboarding that waits up to three days and refunds if a later step fails, an import with
 * fan-in, and an order with a child run for each parcel. `tests/workflows_test.ts` passes those days in milliseconds.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 examples/apps/workflows.ts
 * ```
 *
 * @module
 */
import { createNode, type Node } from "@devts/devts";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";
import { workflow } from "@devts/devts/workflows";

const DAY = 86_400_000;

/** The services of a shop. A test passes others. */
export interface Shop {
  welcome(user: string): unknown;
  /** Charges once for each key. */
  charge(user: string, key: string): unknown;
  provision(user: string): unknown;
  refund(user: string): unknown;
  load(file: string): unknown;
  report(loaded: number, failed: number): unknown;
}

export const onboarding = (shop: Shop) =>
  workflow(async (step, user: string) => {
    await step.do("mail", () => shop.welcome(user));
    await step.waitFor("acted", { timeout: 3 * DAY });
    await step.do("charge", ({ id }) => shop.charge(user, id));
    await step.do("provision", () => shop.provision(user))
      .catch(() => step.shielded.do("refund", () => shop.refund(user)));
  });

export const imports = (shop: Shop) =>
  workflow(async (step, files: string[]) => {
    const parts = files.map((file) => step.do(file, () => shop.load(file)));
    const ends = await Promise.allSettled(parts);
    const failed = ends.filter(({ status }) => status === "rejected").length;
    await step.do("report", () => shop.report(files.length - failed, failed));
  }, { concurrency: 50 });

/** Counts the parcels that a user has paid for. */
export class Account extends KeyedObject {
  add(parcels: number): number {
    const sum = (this.store.get<number>("parcels") ?? 0) + parcels;
    this.store.set("parcels", sum);
    return sum;
  }
}

/** Who orders, and the ids of the parcels. */
export interface Order {
  readonly user: string;
  readonly ids: readonly string[];
}

/** Books a parcel once for each key. */
export type Book = (parcel: string, key: string) => unknown;

export function useOrders(node: Node, book: Book) {
  const accounts = node.use("accounts", objects(Account));
  const parcel = workflow(async (step) => {
    await step.do("book", ({ id }) => book(step.runId, id));
    await step.waitFor("delivered");
  });
  const parcels = node.use("parcels", parcel);
  const order = workflow(async (step, { user, ids }: Order) => {
    const vote = await step.waitFor(["approved", "rejected"], { timeout: DAY });
    if (vote?.name !== "approved") return 0;
    await step.call("pay", accounts.get(user), "add", ids.length);
    const ends = await Promise.allSettled(
      ids.map((id) => step.call(id, parcels, undefined, { id })),
    );
    const lost = ends.filter(({ status }) => status === "rejected").length;
    await step.shielded.call("refund", accounts.get(user), "add", -lost);
    return ids.length - lost;
  });
  return { accounts, parcels, orders: node.use("orders", order) };
}

if (import.meta.main) {
  const shop: Shop = {
    welcome: (user) => console.log(`welcomed ${user}`),
    charge: (user, key) => console.log(`charged ${user} with the key ${key}`),
    provision: (user) => console.log(`provisioned ${user}`),
    refund: (user) => console.log(`refunded ${user}`),
    load: (file) => console.log(`loaded ${file}`),
    report: (loaded, failed) =>
      console.log(`${loaded} loaded, ${failed} failed`),
  };
  const storage = memoryStorage(); // on servers: postgres(url)
  const node = createNode({ cluster: "shop", defaults: "1.0", storage });
  const users = node.use("onboarding", onboarding(shop));
  const files = node.use("imports", imports(shop));
  await node.start();
  await users.start("ada", { id: "ada" });
  await users.send("ada", "acted");
  await users.result("ada");
  await files.result(await files.start(["january.csv", "february.csv"]));
  await node.close();
}
