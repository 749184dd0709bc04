/** Messages from SQL keep their original through a rollback. */
import { assert, assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";
import { z } from "zod";
import { Postgres, POSTGRES_BIN, sql } from "../../devts/postgres/_server.ts";
import { checkoutOf, PREVIOUS } from "../harness/released.ts";

const root = await checkoutOf(PREVIOUS);

/** Prints what a reader and a consumer get, and the dead letters. */
const OLD_SERVER = `
import { createNode } from "@devts/devts";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";
await using node = createNode({ cluster: "shop", storage: postgres(Deno.args[0]), logLevel: "none" });
const orders = node.use("orders", topic());
await node.start({ listen: "tcp://127.0.0.1:0" });
const totalsOf = (all) => Array.fromAsync(all, ({ data }) => data.total);
orders.consume("billing", () => { throw new Error("no"); }, { attempts: 1, from: "start" });
while ((await orders.stats()).consumers[0]?.failed !== 2) await new Promise((go) => setTimeout(go, 20));
console.log(JSON.stringify([await totalsOf(orders.read({ follow: false })), await totalsOf(orders.consumer("billing").failed())]));
`;

Deno.test({
  name:
    `${PREVIOUS} reads the originals of messages from SQL, and keeps them as dead letters`,
  ignore: root === null || !POSTGRES_BIN,
  async fn() {
    assert(root !== null);
    await using server = await Postgres.start();
    const serverOf = () =>
      createNode({
        cluster: "shop",
        storage: postgres(server.url),
        logLevel: "none",
      });
    const given = [{ total: 5 }, { total: 7, note: "€".repeat(20_000) }];
    {
      await using node = serverOf();
      const total = z.number().transform((euros) => 100 * euros);
      const orders = node.use("orders", topic({ schema: z.object({ total }) }));
      await node.start({ listen: "tcp://127.0.0.1:0" });
      for (const data of given) {
        await sql(
          server.url,
          "select devts.publish('shop', 'orders', $1::jsonb)",
          [data],
        );
      }
      assertEquals((await orders.stats()).end, 2);
    }
    await Deno.writeTextFile(new URL("old_server.js", root), OLD_SERVER);
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "old_server.js", server.url],
      cwd: root,
      stderr: "inherit",
    }).output();
    assertEquals(JSON.parse(new TextDecoder().decode(stdout)), [[5, 7], [
      5,
      7,
    ]]);

    await using node = serverOf();
    const orders = node.use("orders", topic());
    await node.start({ listen: "tcp://127.0.0.1:0" });
    const failed = orders.consumer("billing").failed();
    assertEquals(await Array.fromAsync(failed, ({ data }) => data), given);
  },
});
