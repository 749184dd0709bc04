/** The statements that a list of keys costs. */
import { assert, assertEquals, assertLess } from "@std/assert";
import pg from "pg";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/node/objects";
import {
  AdminClient,
  listKeys,
  partitionOf,
} from "@devts/node/objects/internal";
import { Postgres, POSTGRES_BIN } from "./_server.ts";
import { postgres } from "./mod.ts";

class Chat extends KeyedObject {
  open(): void {
    this.store.set("open", true);
  }
}

Deno.test({
  name: "a list of keys reads many partitions in one statement",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using database = await Postgres.start();
    await using stack = new AsyncDisposableStack();
    const pool = stack.adopt(
      new pg.Pool({ connectionString: database.url }),
      (pool) => pool.end(),
    );
    /** The number of pages that each statement has read. */
    const reads: number[] = [];
    const query = (text: string, values: string[]): Promise<unknown> => {
      const pages = values.join().match(/"prefix":"[^"]*","after":/g);
      if (pages) reads.push(pages.length);
      return pool.query(text, values);
    };
    const storage = postgres({ query });
    const node = stack.use(
      createNode({ cluster: "shop", storage, logLevel: "none" }),
    );
    const chats = node.use("chats", objects(Chat));
    await node.start({ listen: "tcp://127.0.0.1:0" });
    await chats.get("ada/1").open();
    const of = (key: string): number =>
      partitionOf(key, chats.counters.partitions);
    const keys = Array.from({ length: 500 }, (_, n) => `bob/${n}`);
    // One partition has more pages than are read ahead.
    for (let n = 0; keys.length < 950; n++) {
      if (of(`eve/${n}`) === 40) keys.push(`eve/${n}`);
    }
    await Promise.all(keys.map((key) => chats.get(key).open()));
    const ordered = ["ada/1", ...keys].sort().sort((a, b) => of(a) - of(b));
    const client = await AdminClient.of(node);
    const [feature] = await client.features();
    assert(feature);
    const lists: Record<string, (prefix: string) => AsyncIterable<string>> = {
      "keys()": (prefix) => chats.keys({ prefix }),
      "the command line": (prefix) => listKeys(client, feature, prefix),
    };
    for (const [name, list] of Object.entries(lists)) {
      await test.step(name, async () => {
        for (const prefix of ["ada/", ""]) {
          reads.length = 0;
          assertEquals(
            await Array.fromAsync(list(prefix)),
            ordered.filter((key) => key.startsWith(prefix)),
          );
          assert(reads.length > 0 && reads.length < 64, `${reads}`);
        }
        // A loop that ends at once has read ahead only a little. The whole list after it lets those reads finish.
        reads.length = 0;
        for await (const _ of list("")) break;
        assertEquals(await Array.fromAsync(list("nobody")), []);
        const pages = reads.reduce((sum, count) => sum + count);
        assertLess(pages - chats.counters.partitions, 65);
      });
    }
    await test.step("a page does not read the rest of its partition", async () => {
      const client = stack.adopt(await pool.connect(), (one) => one.release());
      await client.query(`begin; insert into devts.keys
        select gen_random_uuid(), 'large', 0, n::text, 1, 1, 1, 5 from generate_series(1, 10000) n`);
      const read = async (): Promise<number> => {
        const { rows } = await client.query(
          "select sum(pg_stat_get_xact_tuples_returned(indexrelid)) as n from pg_index where indrelid = 'devts.keys'::regclass",
        );
        return Number(rows[0].n);
      };
      const page = { i: 0, part: 0, prefix: "", after: "", since: 5, until: 5 };
      const args = JSON.stringify({ feature: "large", ...page, items: [page] });
      const scanning: string[] = [];
      for (
        const op of [
          "list",
          "find_results",
          "snapshot_keys",
          "alarms",
          "feature_keys",
        ]
      ) {
        const before = await read();
        await client.query("select devts.call($1, $2)", [op, args]);
        if (await read() - before > 2_000) scanning.push(op);
      }
      await client.query("rollback");
      assertEquals(scanning, []);
    });
  },
});
