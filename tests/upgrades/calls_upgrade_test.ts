/** Stuck durable calls arrive once through a rollback. A file may also have been used by 0.5.0, which cannot send them. */
import { assert, assertEquals } from "@std/assert";
import { testClock } from "@devts/devts/testing";
import { type Workflow, workflow } from "@devts/devts/workflows";
import { eventually } from "../../node/tests/_support.ts";
import { bankOf } from "../harness/calls_program.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const PROGRAM = new URL("../harness/calls_program.ts", import.meta.url);

for (const version of ["0.5.0", "0.6.0", PREVIOUS] as const) {
  const root = await sharedCheckoutOf(version);
  Deno.test({
    name:
      `through a rollback to ${version}, calls arrive once, a held result counts, and a step gets the answer of its job`,
    ignore: root === null,
    async fn() {
      assert(root !== null);
      await using stack = new AsyncDisposableStack();
      const folder = await Deno.makeTempDir();
      stack.defer(() => Deno.remove(folder, { recursive: true }));
      const file = `${folder}/a.db`;
      let key = "";
      async function serve(
        isBroken: boolean,
        work: (
          bank: ReturnType<typeof bankOf>,
          orders: Workflow<void, string>,
        ) => Promise<void>,
      ): Promise<void> {
        const bank = bankOf(file, () => isBroken);
        const { accounts, labels } = bank;
        await using node = bank.node;
        const orders = node.use(
          "orders",
          workflow(async (step) => {
            await step.do(
              "pay",
              ({ id }) =>
                accounts.get("ada", { idempotencyKey: key = id }).deposit(1),
            );
            return await step.call("label", labels, "tea");
          }),
        );
        await node.start({ listen: "tcp://127.0.0.1:0" });
        await work(bank, orders);
      }
      let label = "";
      await serve(
        true,
        async ({ accounts, payouts, events, labels }, orders) => {
          payouts.work((to, { publish }) =>
            publish(accounts.get(to), "deposit", 13)
          );
          await events.consume("pay", (to, { publish }) => {
            if (to) publish(accounts.get(to), "deposit", 13);
          }).ready;
          await accounts.get("ada").pay("bob");
          await Promise.all([payouts.add("bob"), events.publish("bob")]);
          await orders.start(undefined, { id: "one" });
          await eventually(async () => {
            label = (await orders.get("one"))?.steps[1]?.child?.id ?? "";
            return label !== "" && await labels.get(label) !== null &&
              payouts.counters.stuckItems + events.counters.stuckItems === 2;
          });
        },
      );
      const config = new URL("deno.json", root).pathname;
      const { success, stderr } = await new Deno.Command(Deno.execPath(), {
        args: [
          "run",
          "-A",
          "--config",
          config,
          PROGRAM.pathname,
          file,
          key,
          label,
        ],
      }).output();
      assert(success, new TextDecoder().decode(stderr));
      using clock = testClock();
      await serve(false, async ({ accounts }, orders) => {
        await clock.advance(15 * 60_000);
        assertEquals(await orders.result("one"), "tea by the old server");
        assertEquals(await accounts.get("ada").entries(), [1]);
        assertEquals(await accounts.get("bob").entries(), [13, 13, 13]);
      });
    },
  });
}
