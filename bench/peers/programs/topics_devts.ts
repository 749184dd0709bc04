/**
 * A node of `bench/topics` with the built package of devts. Without a storage, it only calls.
 *
 * @module
 */
import process from "node:process";
import { getHeapStatistics } from "node:v8";
import type { Topic } from "@devts/devts/topics";
import { collectGarbage, quiet } from "../../serve.ts";
import { load } from "./built.ts";
import { nextOrder, type Order, repeat, serveLog } from "./topics_client.ts";

const { createNode } = await load<typeof import("@devts/devts")>("mod");
const { KeyedObject, objects } = await load<
  typeof import("@devts/devts/objects")
>("objects");
const { topic } = await load<typeof import("@devts/devts/topics")>("topics");
const { sqlite } = await load<typeof import("@devts/devts/storage/sqlite")>(
  "storage/sqlite",
);
const { postgres } = await load<typeof import("@devts/devts/storage/postgres")>(
  "storage/postgres",
);

const { backup } = await load<typeof import("@devts/devts/backup")>("backup");

class Cart extends KeyedObject {
  set(order: Order): void {
    this.store.set("order", order);
  }
}

const MIB = 2 ** 20;
let orders: Topic<Order>;
let write: () => Promise<void>;
let save: (path: string) => Promise<unknown>;
let from = 0;
/** Number of messages that the consumer of `follow` has handled. */
let handled = 0;

await serveLog(async (args) => {
  const place = args.text("storage");
  const words = (name: string): string[] =>
    args.text(name).split(" ").filter(Boolean);
  const [id, voters] = [args.text("id"), words("voters")];
  const node = createNode({
    cluster: "bench",
    logger: quiet,
    ...place.startsWith("postgres:")
      ? { storage: postgres(place, { callOnly: id === "client" }) }
      : { id, voters, ...place && { storage: sqlite(place) } },
  });
  orders = node.use("orders", topic<Order>());
  save = (path) => backup(node, path);
  if (args.has("hasObjects")) {
    const cart = node.use("carts", objects(Cart)).get("ada");
    write = () => cart.set(nextOrder());
  }
  await node.start({ listen: args.text("listen"), join: words("join") });
  return {
    publish: (order, hasKey) =>
      orders.publish(order, hasKey ? { key: order.user } : {}),
    publishMany: (all) =>
      orders.publishMany(all.map((data) => ({ data, key: data.user }))),
    size: async () => (await orders.stats()).end,
    async mark() {
      from = (await orders.stats()).end;
    },
    async consume(count, handle) {
      await orders.consumer("billing").seek(from);
      const { promise, resolve } = Promise.withResolvers<void>();
      const worker = orders.consume("billing", (order) => {
        handle(order);
        if (--count === 0) resolve();
      });
      await promise;
      await worker[Symbol.asyncDispose]();
    },
    async replay(_, handle) {
      for await (const { data } of orders.read({ from, follow: false })) {
        handle(data);
      }
    },
  };
}, {
  write: (args) => repeat(args, write),
  /** Starts a consumer at the end of the topic. */
  async follow(args) {
    const name = args.text("name");
    await orders.consumer(name).seek("end");
    orders.consume(name, () => void handled++);
    return {};
  },
  handled: () => ({ count: handled }),
  backup: (args) => save(args.text("path")).then(() => ({})),
  owns: () => ({ partitions: orders.counters.ownedPartitions }),
  memory() {
    collectGarbage();
    const { rss, heapUsed, external } = process.memoryUsage();
    return {
      used: (heapUsed + external) / MIB,
      heap: getHeapStatistics().total_physical_size / MIB,
      resident: rss / MIB,
    };
  },
});
