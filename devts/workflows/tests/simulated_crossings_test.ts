/** The cancel of a step can cross the failure of its child. */
import { define, mount } from "@devts/devts/define";
import { simulateApp } from "@devts/devts/testing";
import { assert, assertEquals } from "@std/assert";

/** The children fail after 100 ms, so these timeouts fall before, into and after the delivery of their answers. */
const TIMEOUTS = Array.from({ length: 40 }, (_, n) => 90 + 3 * n);

async function decline(): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, 100));
  throw new Error("declined");
}

const payments = define.jobs("payments", decline, {
  attempts: 1,
  concurrency: 100,
});
const sales = define.workflow("sales", async (step) => {
  await step.sleep("wait", 100);
  throw new Error("declined");
});
// It does not decide on the failures for a day.
const orders = define.workflow("orders", async (step, timeout: number) => {
  await Promise.allSettled([
    step.call("charge", payments, undefined, { timeout }),
    step.call("sell", sales, undefined, { timeout }),
    step.sleep("pack", 86_400_000),
  ]);
});

Deno.test("a child that fails just as its step times out still awaits the verdict of its parent", async () => {
  await simulateApp({
    servers: 1,
    seeds: 1,
    faults: ["clock"],
    moments: /clients/,
    log() {},
    setup: (node) => mount(node, { payments, sales, orders }),
    async run(sim) {
      for (const timeout of TIMEOUTS) {
        await sim.request("order", (app) => app.orders.start(timeout));
      }
    },
    async check(app) {
      for (const children of [app.payments, app.sales]) {
        const failed = await Array.fromAsync<{ handling?: string }>(
          children.list("failed"),
        );
        assert(failed.length > 0 && failed.length < TIMEOUTS.length);
        const handlings = new Set(failed.map(({ handling }) => handling));
        assertEquals(handlings, new Set(["pending"]), children.name);
      }
    },
  });
});
