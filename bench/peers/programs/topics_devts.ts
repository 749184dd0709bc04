/**
 * A node of `bench/topics` with the built package of devts. Without a storage, it only calls.
 *
 * @module
 */
import process from "node:process";
import { getHeapStatistics } from "node:v8";
import type { Node } from "@devts/devts";
import type { Consumer, Topic } from "@devts/devts/topics";
import { collectGarbage, quiet } from "../../harness/serve.ts";
import { load } from "./built.ts";
import { nextOrder, type Order, repeat, serveLog } from "./topics_client.ts";

const { createNode } = await load<typeof import("@devts/devts")>("mod");
const { define, DefinedObject, mount } = await load<
  typeof import("@devts/devts/define")
>("define");
const { sqlite } = await load<typeof import("@devts/devts/storage/sqlite")>(
  "storage/sqlite",
);
const { postgres } = await load<typeof import("@devts/devts/storage/postgres")>(
  "storage/postgres",
);

const { backup } = await load<typeof import("@devts/devts/backup")>("backup");

class Cart extends DefinedObject {
  set(order: Order): void {
    this.store.set("order", order);
  }
}

const MIB = 2 ** 20;
const topic = define.topic<Order>("orders");
let node: Node;
let orders: Topic<Order>;
let write: () => Promise<void>;
let save: (path: string) => Promise<unknown>;
let from = 0;
let consumers = 0;
/** Number of messages that the consumer of `follow` has handled. */
let handled = 0;

/** Starts a consumer at a position, even on a node with `callOnly`. */
async function consumeFrom(
  name: string,
  position: number | "end",
  handler: (order: Order) => void,
): Promise<Consumer<Order>> {
  await orders.consumer(name).seek(position, { repeat: true });
  const consumer = define.consumer(name, () => topic, handler);
  return mount(node, { consumer }, { work: true }).consumer;
}

await serveLog(async (args) => {
  const place = args.text("storage");
  const words = (name: string): string[] =>
    args.text(name).split(" ").filter(Boolean);
  const [id, voters] = [args.text("id"), words("voters")];
  node = createNode({
    cluster: "bench",
    logger: quiet,
    ...place.startsWith("postgres:")
      ? { storage: postgres(place, { callOnly: id === "client" }) }
      : { id, voters, ...place && { storage: sqlite(place) } },
  });
  orders = mount(node, { topic }).topic;
  save = (path) => backup(node, path);
  if (args.has("hasObjects")) {
    const { carts } = mount(node, { carts: define.objects("carts", Cart) });
    const cart = carts.get("ada");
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
      const { promise, resolve } = Promise.withResolvers<void>();
      const consumer = await consumeFrom(
        `billing ${consumers++}`,
        from,
        (order) => {
          handle(order);
          if (--count === 0) resolve();
        },
      );
      await promise;
      await consumer.caughtUp();
      // Only this stops the workers of a definition, so each turn has its own consumer.
      await consumer.remove();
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
    await consumeFrom(args.text("name"), "end", () => void handled++);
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
