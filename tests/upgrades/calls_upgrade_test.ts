/** Stuck durable calls arrive once after an upgrade. The file may have been used after a rollback by 0.5.0, which cannot send them. */
import { assert, assertEquals } from "@std/assert";
import { testClock } from "@devts/devts/testing";
import { bankOf, ordersOf } from "../harness/calls_program.ts";
import { PREVIOUS, runWith, sharedCheckoutOf } from "../harness/released.ts";

const PROGRAM = new URL("../harness/calls_program.ts", import.meta.url);
const previous = await sharedCheckoutOf(PREVIOUS);

for (const version of ["0.5.0", "0.6.0", PREVIOUS] as const) {
  const root = await sharedCheckoutOf(version);
  Deno.test({
    name:
      `after a run of ${version}, calls arrive once, a held result counts, and a step gets the answer of its job`,
    ignore: root === null,
    async fn() {
      assert(previous && root);
      await using stack = new AsyncDisposableStack();
      const folder = await Deno.makeTempDir();
      stack.defer(() => Deno.remove(folder, { recursive: true }));
      const file = `${folder}/a.db`;
      const ids: string[] = JSON.parse(await runWith(previous, PROGRAM, file));
      await runWith(root, PROGRAM, file, ...ids);

      using clock = testClock();
      const bank = bankOf(file, false);
      await using node = bank.node;
      const orders = ordersOf(bank);
      await node.start({ listen: "tcp://127.0.0.1:0" });
      await clock.advance(15 * 60_000);
      assertEquals(await orders.result("one"), "tea by the old server");
      assertEquals(await bank.accounts.get("ada").entries(), [1]);
      assertEquals(await bank.accounts.get("bob").entries(), [13, 13, 13]);
    },
  });
}
