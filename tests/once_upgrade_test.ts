/** An owner of the previous release does not identify its work, so `once` waits for the upgrade. */
import { assert, assertEquals } from "@std/assert";
import pg from "pg";
import { createNode } from "@devts/devts";
import { jobs, type Once } from "@devts/devts/jobs";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";
import { eventually, Log } from "../node/tests/_support.ts";
import { Postgres, POSTGRES_BIN, sql } from "./harness/_postgres.ts";
import { startShop } from "./harness/once_program.ts";
import { checkoutOf } from "./harness/released.ts";

const PROGRAM = new URL("./harness/once_program.ts", import.meta.url);
const root = await checkoutOf("0.5.0");

Deno.test({
  name:
    "once waits and warns while 0.5.0 owns its work, and commits after the upgrade",
  ignore: root === null || !POSTGRES_BIN,
  async fn() {
    assert(root !== null);
    await using server = await Postgres.start();
    const { url } = server;
    await sql(url, "create table sales (item text)");
    const sold = (): Promise<unknown> =>
      sql(url, "select item from sales order by 1");
    await using stack = new AsyncDisposableStack();
    const config = new URL("deno.json", root).pathname;
    const old = stack.use(
      new Deno.Command(Deno.execPath(), {
        args: ["run", "-A", "--config", config, PROGRAM.pathname, url],
        stdin: "piped",
        stdout: "piped",
      }).spawn(),
    );
    const output = old.stdout.getReader();
    await output.read();
    await output.cancel();

    const pool = new pg.Pool({ connectionString: url });
    stack.defer(() => pool.end());
    const logger = new Log();
    const storage = postgres(url, { callOnly: true });
    const node = stack.use(createNode({ cluster: "shop", storage, logger }));
    const queue = node.use("queue", jobs<string>({ timeout: 120_000 }));
    const sales = node.use("sales", topic<string>({ timeout: 120_000 }));
    await node.start({ listen: "tcp://127.0.0.1:0" });
    const sell = async (
      item: string,
      { once }: { once: Once },
    ): Promise<void> => {
      await once(
        pool,
        (tx) => tx.query("insert into sales values ($1)", [item]),
      );
    };
    await using _worker = queue.work(sell);
    await using _consumer = sales.consume("sell", sell);
    const [id] = await Promise.all([
      queue.add("job"),
      sales.publish("message"),
    ]);
    await eventually(() =>
      logger.of("warn").filter((line) => line.includes("devts 0.6")).length >= 2
    );
    assertEquals(await sold(), []);

    await old.stdin.close();
    await old.status;
    stack.use(await startShop(url));
    await queue.result(id);
    await eventually(async () => (await sales.stats()).consumers[0]?.lag === 0);
    assertEquals(await sold(), [{ item: "job" }, { item: "message" }]);
  },
});
