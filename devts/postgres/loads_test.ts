/** The statements that reading a key costs. */
import { assert, assertEquals, assertLessOrEqual } from "@std/assert";
import pg from "pg";
import { createNode } from "@devts/devts";
import { topic } from "@devts/devts/topics";
import { Postgres, POSTGRES_BIN } from "./_server.ts";
import { postgres } from "./mod.ts";

Deno.test({
  name: "a replay reads each segment of a topic with one call",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using database = await Postgres.start();
    await using stack = new AsyncDisposableStack();
    const pool = stack.adopt(
      new pg.Pool({ connectionString: database.url }),
      (pool) => pool.end(),
    );
    let reads: string[] = [];
    const query = (text: string, values: string[]): Promise<unknown> => {
      reads.push(...values.join().match(/(?<="key":")segment\/\w+/g) ?? []);
      return pool.query(text, values);
    };
    const start = async () => {
      const storage = postgres({ query });
      const node = stack.use(
        createNode({ cluster: "shop", storage, logLevel: "none" }),
      );
      const orders = node.use("orders", topic<string>());
      await node.start({ listen: "tcp://127.0.0.1:0" });
      return { node, orders };
    };
    const all = Array.from({ length: 200 }, (_, n) => `${n}`.padEnd(10_000));
    const first = await start();
    for (const data of all) await first.orders.publish(data);
    await first.node.close();
    const { orders } = await start();
    await orders.stats();
    reads = [];
    const messages = await Array.fromAsync(orders.read({ follow: false }));
    assertEquals(messages.map(({ data }) => data), all);
    assert(reads.length > 3, `${reads}`);
    // The owner may also write a segment that its predecessor has not.
    assertLessOrEqual(reads.length, new Set(reads).size + 2, `${reads}`);
  },
});
