/** A damaged segment in the only replica of its topic loses only its own messages. */
import { assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { sqlite } from "@devts/devts/storage/sqlite";
import { memory } from "@devts/transport/memory";
import { flipEach, tempFolder } from "../../../node/storage/_files.ts";
import { eventually } from "../../../node/tests/_support.ts";
import { type Topic, topic } from "../mod.ts";

/** A message of this length gets a segment of its own. */
const PADDING = " ".repeat(200_000);

Deno.test("a consumer stops at a damaged segment, and gets all other messages after a seek", async () => {
  using folder = tempFolder();
  const path = `${folder.path}/a.db`;
  const serve = async (
    use: (orders: Topic<string>) => Promise<void>,
  ): Promise<void> => {
    await using node = createNode({
      cluster: "shop",
      storage: sqlite(path),
      transport: memory(),
      logLevel: "none",
    });
    const orders = node.use("orders", topic<string>());
    await node.start();
    await use(orders);
  };
  await serve(async (orders) => {
    for (const n of [0, 1, 2, 3]) await orders.publish(`order ${n}${PADDING}`);
  });
  flipEach(path, /order 1/g, 6);
  await serve(async (orders) => {
    const handled: string[] = [];
    orders.consume("billing", (text) => {
      handled.push(text.trim());
    }, { from: "start" });
    await eventually(async () => {
      const [stats] = (await orders.stats()).consumers;
      return stats?.position === 1 && stats.error.includes("messages 1 to 1");
    });
    await orders.publish("order 4");
    await orders.consumer("billing").seek(2);
    await eventually(() => handled.length === 4);
    assertEquals(handled.sort(), ["order 0", "order 2", "order 3", "order 4"]);
  });
});
