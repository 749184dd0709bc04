/** The `handling` of a failed child: `pending` while its parent owns it, and `handled` once that has let it go. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { jobsWith } from "../../jobs/jobs.ts";
import { JobError, type Jobs, jobs } from "../../jobs/mod.ts";
import { handledOf, TOTALS, totalsOf } from "../../jobs/owner/index_rows.ts";
import { DatabaseCluster, TINY } from "../../jobs/tests/_database_cluster.ts";
import { type Step, type Workflow, workflow } from "../mod.ts";
import { DAY, HOUR, idsOf, Lab } from "./_lab.ts";
import { Shop } from "./_shop.ts";
import { readerOf } from "../../inspect/_reader.ts";

interface Sale {
  readonly flow: Workflow<void, unknown>;
  readonly payments: Jobs<null, void>;
  /** Resolves to the `handling` of the run "sale" and of its job. */
  handlings(): Promise<unknown[]>;
  readonly job: string;
}

function decline(): never {
  throw new Error("declined");
}

/** Starts the run "order". It awaits the run "sale", which fails with the job that it awaits. */
async function saleOf(
  lab: Lab,
  order: (sale: Promise<unknown>, step: Step) => Promise<unknown>,
): Promise<Sale> {
  const flow: Sale["flow"] = await lab.deploy((step): Promise<unknown> =>
    step.runId === "sale"
      ? step.call("charge", payments, null)
      : order(step.call("sell", flow, undefined, { id: "sale" }), step)
  );
  const payments = lab.use("payments", jobs<null, void>({ attempts: 1 }));
  payments.work(() => {
    lab.seen.push("attempt");
    decline();
  });
  await flow.start(undefined, { id: "order" });
  await lab.clock.advance(0);
  const job = (await flow.get("sale"))?.steps[0]?.child?.id ?? "";
  async function handlings(): Promise<unknown[]> {
    await lab.clock.advance(0);
    return [await flow.get("sale"), await payments.get(job)].map((one) =>
      one && one.handling
    );
  }
  return { flow, payments, job, handlings };
}

function awaitPacking(sale: Promise<unknown>, step: Step): Promise<unknown> {
  return Promise.allSettled([sale, step.waitFor("packed")]).then(() => {});
}

Deno.test("once a parent goes on, its failed descendants are handled, and expire", async () => {
  await using lab = new Lab();
  const { flow, payments, job, handlings } = await saleOf(
    lab,
    (sale, step) => sale.catch(() => step.waitFor("card")),
  );
  assertEquals(await handlings(), ["handled", "handled"]);
  const { failed, handled } = await payments.stats();
  assertEquals([failed, handled, await payments.retryAll()], [1, 1, 0]);
  assertEquals(await idsOf(flow, "failed"), ["sale"]);
  const { state, cancelled, parent, error = "" } = await payments.get(job) ??
    {};
  assertEquals([state, cancelled], ["failed", false]);
  assertEquals(parent, { workflow: "flow", id: "sale", step: "charge" });
  assertMatch(error, /declined/);
  await assertRejects(
    () => payments.result(job),
    JobError,
    "declined",
  );
  await lab.clock.advance(6 * DAY);
  assertEquals(await handlings(), ["handled", "handled"]);
  await lab.clock.advance(2 * DAY);
  assertEquals(await handlings(), [null, null]);
});

Deno.test("until then, they are pending, and a retry waits for the parent", async () => {
  await using lab = new Lab();
  const { flow, payments, handlings } = await saleOf(lab, awaitPacking);
  assertEquals(await handlings(), ["pending", "pending"]);
  assertEquals(await payments.retryAll(), 1);
  await lab.clock.advance(0);
  assertEquals(lab.seen, ["attempt"]);
  await flow.send("order", "packed");
  assertEquals(await handlings(), ["handled", "handled"]);
  assertEquals(lab.seen, ["attempt"]);
});

Deno.test("they stay pending if the parent fails too, until its retry goes on", async () => {
  await using lab = new Lab();
  let catches = false;
  const { flow, handlings } = await saleOf(
    lab,
    (sale) => catches ? sale.catch(() => {}) : sale,
  );
  assertEquals(await idsOf(flow, "failed"), ["order", "sale"]);
  assertEquals(await handlings(), ["pending", "pending"]);
  catches = true;
  await flow.retry("order");
  assertEquals(await handlings(), ["handled", "handled"]);
});

Deno.test("they are pending if they fail after their parent", async () => {
  await using lab = new Lab();
  const { handlings } = await saleOf(
    lab,
    (_, step) => step.sleep("check", 0).then(decline),
  );
  assertEquals(await handlings(), ["pending", "pending"]);
});

Deno.test("they are handled if the parent is removed", async () => {
  await using lab = new Lab();
  const { flow, handlings } = await saleOf(lab, awaitPacking);
  await flow.remove("order");
  assertEquals(await handlings(), ["handled", "handled"]);
});

Deno.test("only includeHandled retries a handled job, which then stands alone", async () => {
  await using lab = new Lab();
  const { flow, payments, job, handlings } = await saleOf(
    lab,
    (sale) => sale.catch(() => {}),
  );
  assertEquals(
    [await payments.retry(job), await flow.retry("sale")],
    [false, false],
  );
  assert(await payments.retry(job, { includeHandled: true }));
  assertEquals(await handlings(), ["handled", undefined]);
  assertEquals(lab.seen, ["attempt", "attempt"]);
});

Deno.test("a long queue lets go of jobs that are not in memory", async () => {
  const cluster = new DatabaseCluster(
    { jobsWith, sizes: TINY },
    { attempts: 1 },
  );
  const { clock } = cluster;
  const { node, queue, codec } = await cluster.startServer();
  const names = Array.from({ length: 40 }, (_, n) => `${n}`.padEnd(1_000));
  const orders = node.use(
    "orders",
    workflow((step) =>
      awaitPacking(
        Promise.allSettled(
          names.map((name) => step.call("charge", queue, name)),
        ),
        step,
      )
    ),
  );
  const id = await clock.settle(orders.start());
  await clock.pass(5_000);
  await clock.settle(queue.add("alone"));
  queue.work(decline);
  await clock.pass(15_000);
  assert(cluster.isLong);
  assertEquals(await clock.settle(queue.retryAll()), 41);
  await clock.settle(orders.send(id, "packed"));
  await clock.pass(5_000);
  await cluster.failOver();
  const client = await cluster.startClient();
  const { failed, handled } = await clock.settle(client.stats());
  assertEquals([failed, handled], [41, 40]);
  // An owner of 0.6.0 has changed the totals, but not this number.
  const totals = totalsOf(cluster.stored().rows.get(TOTALS), codec);
  assert(totals);
  const later = [totals, { ...totals, failed: 1 }, { ...totals, last: 999 }];
  assertEquals(later.map(handledOf), [40, 0, 0]);
  assertEquals(await clock.settle(client.retryAll()), 1);
  await clock.pass(5_000);
  const { failed: left } = await clock.settle(client.stats());
  assert(left >= 40);
  assertEquals(
    await clock.settle(client.retryAll({ includeHandled: true })),
    left,
  );
  await clock.settle(client.removeAll("failed"));
  assertEquals((await clock.settle(client.stats())).handled, undefined);
});

Deno.test("the metrics that alerts use leave out handled children", async () => {
  await using lab = new Lab();
  await saleOf(lab, (sale) => sale.catch(() => {}));
  assert(lab.node);
  const response = await readerOf(lab.node)("metrics");
  const text = await response.text();
  assertMatch(text, /^devts_jobs\{.*"failed"\} 0$/m);
  assertMatch(text, /^devts_jobs\{.*"handled"\} 1$/m);
  assertMatch(text, /^devts_workflow_runs\{.*"failed"\} 0$/m);
});

for (const state of ["waiting", "running"] as const) {
  Deno.test(`a retried job is cancelled if its run is removed while it is ${state}`, async () => {
    const shop = await Shop.open();
    const charges = shop.queue("charges", shop.flaky("charge", 3_000));
    const orders = shop.flow(
      "orders",
      (step) => step.call("charge", charges, null),
    );
    await shop.start(orders);
    await shop.pass(5_000);
    if (state === "waiting") await shop.ask(charges.pause());
    await shop.ask(charges.retryAll());
    assertEquals((await shop.ask(charges.counts()))[state], 1);
    await shop.ask(orders.remove("order"));
    await shop.ask(charges.resume());
    await shop.pass(5_000);
    shop.isDown = false;
    assertEquals(await shop.ask(charges.retryAll()), 0);
    await shop.pass(5_000);
    assertEquals(shop.seen, []);
  });
}

Deno.test("a failed job is handled if an ancestor is removed while its run goes on", async () => {
  const shop = await Shop.open();
  const charges = shop.queue("charges", shop.flaky("charge"));
  const sales = shop.flow(
    "sales",
    (step) => awaitPacking(step.call("charge", charges, null), step),
  );
  const orders = shop.flow("orders", (step) => step.call("sell", sales));
  await shop.start(orders);
  await shop.ask(orders.remove("order"));
  assertEquals((await shop.failed(charges)).map(({ handling }) => handling), [
    "handled",
  ]);
});

Deno.test("no retry runs a job whose run was removed by a server that lacks the queue", async () => {
  await using lab = new Lab();
  const queue = jobs<null, void>({ attempts: 1 });
  const pay = (step: Step): Promise<void> => step.call("pay", payments, null);
  let flow = await lab.deploy(pay);
  let payments = lab.use("payments", queue);
  await payments.ready;
  const id = await flow.start();
  await lab.clock.advance(1_000);
  flow = await lab.deploy(pay);
  await flow.remove(id);
  await lab.clock.advance(1_000);
  payments = await lab.restart((node) => node.use("payments", queue));
  payments.work(decline);
  await lab.clock.advance(1_000);
  await lab.deploy(pay);
  payments = lab.use("payments", queue);
  payments.work(() => void lab.seen.push("pay"));
  await payments.retryAll();
  await lab.clock.advance(HOUR);
  assertEquals(lab.seen, []);
  const failed = await Array.fromAsync(payments.list("failed"));
  assertEquals(failed.map(({ handling }) => handling), ["handled"]);
});

Deno.test("an expired run sends nothing to a retired queue that never took its job", async () => {
  await using lab = new Lab();
  const pay = (step: Step): Promise<void> =>
    Promise.race([step.call("pay", payments, null), step.sleep("wait", 100)]);
  let flow = await lab.deploy(pay, { keep: HOUR });
  const payments = lab.use("payments", jobs<null, void>({ maxJobs: 1 }));
  await payments.add(null);
  const id = await flow.start();
  await lab.clock.advance(10_000);
  flow = await lab.deploy(pay, { keep: HOUR });
  await lab.clock.advance(2 * HOUR);
  assertEquals(await flow.get(id), null);
  assertEquals(lab.log.of("warn").filter((text) => /outbox/.test(text)), []);
});

Deno.test("a large root that expires lets go of its tree, whose failed compensation can still be retried", async () => {
  const shop = await Shop.open();
  const refunds = shop.queue("refunds", shop.flaky("refund"));
  const sales = shop.flow(
    "sales",
    (step) =>
      step.sleep("wait", DAY).catch(() =>
        step.shielded.call("refund", refunds, null)
      ),
  );
  const orders = shop.flow("orders", async (step) => {
    for (let n = 0; n < 60; n++) {
      await step.do("load", () => "x".repeat(50_000));
    }
    await step.call("sell", sales, null, { id: "sale" });
  }, { keepFailed: 60_000 });
  await shop.start(orders);
  await shop.pass(5_000);
  await shop.ask(orders.cancel("order"));
  await shop.pass(120_000);
  assertEquals(
    [await shop.stateOf(orders), await shop.stateOf(sales, "sale")],
    ["missing", "failed"],
  );
  shop.isDown = false;
  await shop.ask(refunds.retryAll());
  assertEquals(
    [await shop.stateOf(sales, "sale"), shop.seen],
    ["cancelled", ["refund"]],
  );
});
