import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { createNode } from "@devts/devts";
import {
  PermanentError,
  workflow,
  WorkflowError,
} from "@devts/devts/workflows";
import { memoryStorage } from "@devts/node/storage";
import { eventually } from "../../node/tests/_support.ts";
import { ClusterWorkflows } from "../admin/workflows.ts";
import { type Result, run } from "./_run.ts";

Deno.test("`workflows` shows, retries, cancels and removes runs, and sends to them", async () => {
  await using node = createNode({
    cluster: "shop",
    logLevel: "none",
    storage: memoryStorage(),
  });
  let isDown = true;
  const orders = node.use(
    "orders",
    workflow(async (step, item: string) => {
      step.progress({ of: step.runId });
      await step.do("reserve", () => [item, undefined, 7n]);
      await step.do("charge", () => {
        if (isDown && item.startsWith("tea")) {
          throw new PermanentError(`no card for ${item}`);
        }
      });
      return (await step.waitFor("paid"))?.data;
    }),
  );
  const address = await node.listen("tcp://127.0.0.1:0");
  const cli = (...args: string[]): Promise<Result> =>
    run("workflows", ...args, "--join", address, "--cluster", "shop");
  await orders.start("tea\x1b[2J", { id: "007" });
  for (const id of ["a", "b"]) await orders.start("milk", { id });
  await assertRejects(() => orders.result("007"), WorkflowError);

  const [all, open, few, shown, json, ...wrong] = await Promise.all([
    cli("list"),
    cli("list", "orders"),
    cli("list", "orders", "running", "--count", "1", "--json"),
    cli("show", "orders", "007"),
    cli("show", "orders", "007", "--count", "1", "--json"),
    cli("list", "order"),
    cli("list", "orders", "faild"),
    cli("send", "orders", "008", "paid"),
    cli("retry", "orders", "a"),
  ]);
  assertMatch(
    all.out,
    /^workflow +failed +blocked +overdue .*\norders +1 +0 +0 /,
  );
  assertMatch(
    open.out,
    /\n007 +failed .*no card for tea.*\n(. +running .*\n){2}$/,
  );
  assertEquals(JSON.parse(few.out).length, 1);
  assertMatch(few.errors, /more than 1 running runs: raise --count/);
  assertMatch(
    shown.out,
    /^error +PermanentError: no card.*\n +at .*workflows_test.ts/m,
  );
  assertMatch(
    shown.out,
    /^reserve +do +done +1 .*null,"7"\]\ncharge +do +failed /m,
  );
  assertMatch(shown.out, /^progress +\{"of":"007"\}$/m);
  assertEquals(JSON.parse(json.out).progress, { of: "007" });
  assert(!(open.out + shown.out + json.out).includes("\x1b"));
  const { input, steps } = JSON.parse(json.out);
  assertEquals(
    [input, steps.length, steps[0].name],
    ["tea\x1b[2J", 1, "charge"],
  );
  assertEquals(wrong.map(({ code }) => code), [1, 2, 1, 1]);
  assertMatch(
    wrong.map(({ errors }) => errors).join(""),
    /"order".*orders.*"faild".*failed.*no run "008".*it is running/s,
  );

  isDown = false;
  const changes = await Promise.all([
    cli("retry", "orders", "007"),
    cli("send", "orders", "007", "paid", '{"cents":5}'),
    cli("cancel", "orders", "a"),
    cli("remove", "orders", "b"),
  ]);
  assertEquals(changes.map(({ code }) => code), [0, 0, 0, 0]);
  assertEquals(await orders.result("007"), { cents: 5 });
  await assertRejects(() => orders.result("a"), WorkflowError, "was cancelled");
  assertEquals(await orders.get("b"), null);
});

Deno.test("`workflows retry-all` retries each failed run once, over several pages", async () => {
  await using node = createNode({
    cluster: "shop",
    logLevel: "none",
    storage: memoryStorage(),
  });
  let isDown = true;
  let attempts = 0;
  const orders = node.use(
    "orders",
    workflow((step, n: number) =>
      step.do("charge", () => {
        attempts++;
        if (isDown || n < 10) throw new PermanentError("declined");
      })
    ),
  );
  const join = [
    "--join",
    await node.listen("tcp://127.0.0.1:0"),
    "--cluster",
    "shop",
  ];
  const ids = await Promise.all(
    Array.from({ length: 520 }, (_, n) => orders.start(n)),
  );
  const countFailed = async (): Promise<number> =>
    (await Promise.allSettled(ids.map((id) => orders.result(id))))
      .filter(({ status }) => status === "rejected").length;
  assertEquals(await countFailed(), 520);
  isDown = false;
  const { out } = await run("workflows", "retry-all", "orders", ...join);
  assertEquals(out, 'Retried 520 failed runs of "orders".\n');
  assertEquals([await countFailed(), attempts], [10, 2 * 520]);
});

Deno.test("`workflows retry-all` also asks for the retry of a child whose parent still works", async () => {
  await using node = createNode({
    cluster: "shop",
    logLevel: "none",
    storage: memoryStorage(),
  });
  const sales = node.use(
    "sales",
    workflow(() => Promise.reject(new Error("declined"))),
  );
  const orders = node.use(
    "orders",
    workflow((step) =>
      Promise.allSettled([step.call("sell", sales), step.waitFor("packed")])
    ),
  );
  const join = [
    "--join",
    await node.listen("tcp://127.0.0.1:0"),
    "--cluster",
    "shop",
  ];
  await Promise.all([orders.start(), sales.start()]);
  await eventually(async () =>
    (await Array.fromAsync(sales.list("failed"))).length === 2
  );
  const { out } = await run("workflows", "retry-all", "sales", ...join);
  assertEquals(out, 'Retried 2 failed runs of "sales".\n');
});

Deno.test("`workflows patches` says whether a run needs an old branch, also one that has not woken", async () => {
  await using node = createNode({
    cluster: "shop",
    logLevel: "none",
    storage: memoryStorage(),
  });
  let version = 1;
  const orders = node.use(
    "orders",
    workflow(async (step) => {
      const isNew = version === 3 || version === 2 && step.patched("fraud");
      if (isNew) await step.do("check", () => {});
      await step.waitFor("paid");
    }),
  );
  const address = await node.listen("tcp://127.0.0.1:0");
  const patches = (): Promise<Result> =>
    run(
      "workflows",
      "patches",
      "orders",
      "--join",
      address,
      "--cluster",
      "shop",
    );
  const start = async (id: string): Promise<void> => {
    await orders.start(undefined, { id });
    await eventually(async () =>
      (await orders.get(id))?.steps.at(-1)?.name === "paid"
    );
  };
  await start("old");
  assertMatch((await patches()).out, /^No running, blocked or failed run/);
  version = 2;
  await start("new");
  assertMatch((await patches()).out, /^fraud +1 +1 +keep .* "old"$/m);
  version = 3;
  const broken = await patches();
  assertEquals(broken.code, 1);
  assertMatch(broken.errors, /does not match the history of 2/);
  version = 2;
  await orders.send("old", "paid");
  await orders.result("old");
  assertMatch((await patches()).out, /^fraud +0 +1 +no run needs/m);
});

Deno.test("a search for patches reports its progress, and stops with its caller", async () => {
  await using node = createNode({
    cluster: "shop",
    logLevel: "none",
    storage: memoryStorage(),
  });
  let replays: number | null = null;
  const flow = node.use(
    "flow",
    workflow((step) => {
      // The first replay takes longer than a request may work.
      if (replays !== null && replays++ === 0) {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
      }
      return step.waitFor(`${step.patched("new")}`);
    }),
  );
  await node.listen("tcp://127.0.0.1:0");
  await Promise.all(Array.from({ length: 50 }, () => flow.start()));
  await eventually(async () =>
    (await Array.fromAsync(flow.list("running"))).filter(({ due }) =>
      due === null
    ).length === 50
  );
  const all = node.use("tool", (scope) => new ClusterWorkflows(scope));
  replays = 0;
  await assertRejects(
    () => all.patches("flow", 10_000, (runs) => assert(runs === 0, "gone")),
    Error,
    "gone",
  );
  const { patches } = await all.patches("flow", 10_000, () => {});
  assertEquals([patches[0]?.newRuns, replays], [50, 16 + 50]);
});
