/** Two nodes whose spans and metrics `telemetry_test.ts` receives from Deno. */
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";
import { telemetry } from "@devts/devts/telemetry";
import { type Step, workflow } from "@devts/devts/workflows";
import { topic } from "@devts/devts/topics";
import * as api from "@opentelemetry/api";

const options = { cluster: "test", middleware: [telemetry(api)] };
await using shop = createNode({ ...options, id: "shop" });
await using till = createNode({ ...options, id: "till" });
till.on("stock", () => 7);
shop.on("price", async () => {
  await new Promise((resolve) => setTimeout(resolve, 20));
  return await shop.request("till", "stock");
});
shop.on("order", () => {});
shop.on("broken", () => {
  throw new TypeError("there is no price");
});
await till.join(await shop.listen("tcp://127.0.0.1:0"));
await till.ready({ handles: ["price", "order", "broken"] });
await till.request("shop", "price");
await till.deliver("order", { id: 1 });
await till.request("shop", "broken").catch(() => {});
// Too long for a header: the event is sent without it.
const baggage = api.propagation.createBaggage({
  one: { value: "x".repeat(3_000) },
  two: { value: "x".repeat(3_000) },
});
await api.context.with(
  api.propagation.setBaggage(api.context.active(), baggage),
  () => till.request("shop", "price"),
);

// "shop" owns all keys, and "till" processes the jobs.
const voters = ["shop"];
const stored = { voters, storage: memoryStorage() };
const mails = shop.use("mails", jobs<string>({ ...stored, backoff: 1 }));
class Cart extends KeyedObject {
  async pay(): Promise<string> {
    await shop.request("till", "stock");
    return await mails.add("receipt");
  }

  async refund(): Promise<void> {
    await Promise.resolve();
    throw new RangeError("nothing was paid");
  }
}
const own = shop.use("carts", objects(Cart, stored));
const carts = till.use("carts", objects(Cart, { voters }));
till.use("mails", jobs<string>({ voters, backoff: 1 })).work(
  async (_, { attempt }) => {
    await till.deliver("order", { id: 2 });
    if (attempt === 1) throw new Error("try again");
  },
);
// The first two travel in one event.
const ids = await Promise.all([
  carts.get("ada").pay(),
  carts.get("bob", { idempotencyKey: "once" }).pay(),
]);
ids.push(await own.get("eve").pay());
for (const id of ids) await mails.result(id);
await carts.get("ada").refund().catch(() => {});

// The handler returns a thenable, as the queries of ORMs are.
const queries = shop.use(
  "queries",
  jobs<null, unknown>({ ...stored, attempts: 1 }),
);
let executions = 0;
queries.work((): unknown => ({
  then: (_: unknown, reject: (reason: unknown) => void) =>
    reject(`execution ${++executions}`),
}));
await queries.result(await queries.add(null)).catch(() => {});
if (executions !== 1) throw new Error(`the query ran ${executions} times`);

const parcels = shop.use("parcels", topic(stored));
for (const parcel of [1, 2, 3]) await parcels.publish(parcel);
await new Promise<void>((resolve) =>
  parcels.consumeBatches("depot", (batch) => {
    if (batch.some(({ data }) => data === 3)) resolve();
  })
);

// "till" starts a run, and "shop" executes it.
const run = async (step: Step): Promise<void> => {
  await step.do("reserve", () => shop.request("till", "stock"));
  await step.sleep("rest", 1);
  await step.do("charge", { backoff: 1 }, ({ attempt }) => {
    if (attempt === 1) throw new Error("try again");
  });
};
shop.use("checkout", workflow(run, stored));
const checkout = till.use("checkout", workflow(run, { voters }));
await checkout.result(await checkout.start());

class Shelf extends KeyedObject {
  take(): void {}
}
const shelves = shop.use("shelves", objects(Shelf, stored));
const labels = shop.use("labels", jobs<null>(stored));
labels.work(() => {});
const courier = shop.use(
  "courier",
  workflow((step, _: null) => step.do("book", () => {}), stored),
);
const shipping = shop.use(
  "shipping",
  workflow(async (step, _: null) => {
    await step.call("take", shelves.get("tea"), "take");
    await step.call("label", labels, null);
    await step.call("ship", courier, null);
  }, stored),
);
await shipping.result(await shipping.start(null));

await shop.use("sales", topic(stored)).publish("tea");
await new Promise((resolve) =>
  till.use("sales", topic({ voters })).consume(
    "billing",
    () => till.request("shop", "order").then(resolve),
  )
);
