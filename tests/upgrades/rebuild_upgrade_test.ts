/** A rebuild pauses its consumer if the owner or the worker runs the previous release. */
import { assert, assertEquals } from "@std/assert";
import pg from "pg";
import { eventually } from "../../node/tests/_support.ts";
import { Postgres, POSTGRES_BIN, sql } from "../harness/_postgres.ts";
import { start } from "../harness/rebuild_program.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const PROGRAM = new URL("../harness/rebuild_program.ts", import.meta.url);
const root = await sharedCheckoutOf(PREVIOUS);

for (
  const [oldRole, newRole] of [["owner", "worker"], [
    "worker",
    "owner",
  ]] as const
) {
  Deno.test({
    name: `a rebuild pauses a consumer whose ${oldRole} runs ${PREVIOUS}`,
    ignore: root === null || !POSTGRES_BIN,
    async fn() {
      assert(root !== null);
      await using server = await Postgres.start();
      const { url } = server;
      await sql(url, "create table sales (item text)");
      const sold = async (): Promise<number> =>
        (await sql(url, "select from sales")).length;
      await using stack = new AsyncDisposableStack();
      const config = new URL("deno.json", root).pathname;
      const old = new Deno.Command(Deno.execPath(), {
        args: ["run", "-A", "--config", config, PROGRAM.pathname, url, oldRole],
        stdin: "piped",
      }).spawn();
      stack.defer(async () => {
        await old.stdin.close();
        await old.status;
      });
      const { sales } = stack.use(await start(url, newRole));
      await sales.publish("first");
      await eventually(async () => await sold() === 1);
      await sales.consumer("sell").caughtUp();

      const transaction = new pg.Client(url);
      await transaction.connect();
      stack.defer(() => transaction.end());
      await transaction.query("begin");
      await sales.consumer("sell").seek(0, { transaction });
      // Each of these commits would wake a consumer that is not paused.
      for (let n = 0; n < 30; n++) await sales.publish("later");
      assertEquals(await sold(), 1);
      await transaction.query("delete from sales; commit");
      await sales.consumer("sell").caughtUp();
      assertEquals(await sold(), 31);
    },
  });
}
