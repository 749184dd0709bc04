/** A slow database delays work, and loses none. In virtual time. */
import { assertEquals } from "@std/assert";
import { KeyedObject, objects } from "@devts/node/objects";
import { jobsWith } from "../jobs.ts";
import { SIZES } from "../owner/sizes.ts";
import { DatabaseCluster } from "./_database_cluster.ts";

for (const statement of [1_200, 3_000]) {
  Deno.test(`while each statement takes ${statement} ms, what objects publish arrives once`, async () => {
    const cluster = new DatabaseCluster({ jobsWith, sizes: SIZES }, {});
    const { clock, database } = cluster;
    const { node, queue } = await cluster.startServer();
    class Cart extends KeyedObject {
      buy(item: string): void {
        this.publish(queue, item);
      }
    }
    const carts = node.use("carts", objects(Cart));
    await clock.settle(carts.ready);
    await clock.pass(3_000);
    const done: string[] = [];
    queue.work((item) => (done.push(item), item));
    database.latency = statement / 2;
    for (const item of "abc") await clock.settle(carts.get(item).buy(item));
    await clock.pass(90_000);
    assertEquals(done.sort(), ["a", "b", "c"]);
  });
}
