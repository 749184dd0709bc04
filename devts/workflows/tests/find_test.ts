/** `find` and `count` of runs, with and without labels. */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { define, mount } from "@devts/devts/define";
import { jobs } from "@devts/devts/jobs";
import { SearchError } from "@devts/devts/search";
import { readLatest, TOP } from "../client/latest.ts";
import type { RunIndex } from "../client/run_index.ts";
import { RunLabelError, type Step, workflow } from "../mod.ts";
import { DAY, Lab } from "./_lab.ts";
import { foundIds } from "./_pages.ts";

const FEW = { partitions: 2 };
const labels = (input: string) => ({ input });

async function code(step: Step, input: string): Promise<void> {
  if (input === "fail") throw new Error("no");
  if (input === "wait") await step.waitFor("go");
  if (input === "sleep") await step.sleep("rest", DAY);
}

for (const options of [{}, { labels }]) {
  Deno.test(`pages are newest first ${options.labels ? "with" : "without"} labels`, async () => {
    await using lab = new Lab();
    const flow = await lab.deploy(code, { ...options, keep: Infinity }, FEW);
    for (let n = 0; n < 12; n++) {
      await flow.start(["wait", "sleep", "fail", ""][n % 4] ?? "", {
        id: `ä/${n}`,
      });
      await lab.clock.advance(1_000);
    }
    const expected = [
      ["running", [9, 8, 5, 4, 1, 0]],
      ["failed", [10, 6, 2]],
      ["done", [11, 7, 3]],
      ["overdue", []],
    ] as const;
    for (const [state, all] of expected) {
      assertEquals(
        await foundIds(flow, { state }, 2),
        all.map((n) => `ä/${n}`),
      );
      assertEquals(
        await flow.count({ state }, { max: 5 }),
        Math.min(all.length, 5),
      );
    }
    const first = await flow.find({ state: "running" }, { limit: 2 });
    await flow.remove("ä/8");
    await flow.start("wait");
    const second = await flow.find(
      { state: "running" },
      { limit: 1, after: first.next },
    );
    assertEquals(second.items.map(({ id }) => id), ["ä/5"]);
    for (
      const where of [
        {},
        { state: "faild" },
        { state: "done", input: undefined },
        { state: "overdue", input: "" },
      ]
    ) {
      await assertRejects(
        () => flow.find(where as never),
        Error,
        'Cannot search "flow"',
      );
    }
    for (const wrong of [{ after: "?" }, { limit: 0 }, { limit: 1_001 }]) {
      await assertRejects(
        () => flow.find({ state: "done" }, wrong),
        Error,
        'Cannot search "flow"',
      );
    }
  });
}

Deno.test("pages of many open runs without labels are partial, and have each idle run once, also if their alarms are equal", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(code, {}, { ...FEW, maxSorted: 10 });
  const waves: string[] = [];
  for (const [wave, length] of [30, 220, 5, 20].entries()) {
    const ids = Array.from({ length }, (_, n) => `${wave}-${n}`);
    await Promise.all(
      ids.map((id) => flow.start(wave < 3 ? "sleep" : "wait", { id })),
    );
    await lab.clock.advance(1_000);
    waves.unshift(...ids.map(() => `${wave}`));
  }
  const found = await foundIds(flow, { state: "running" }, 17, true);
  assertEquals(
    [found.map((id) => id[0]), new Set(found).size],
    [waves, waves.length],
  );
  const where = { state: "running" } as const;
  await assertRejects(() => flow.find(where), SearchError, "option `labels`");
  await assertRejects(() => flow.count(where), SearchError, "option `labels`");
  assertEquals(await flow.count(where, { max: 10 }), 10);
  assertEquals(await flow.count(where, { partial: true }), waves.length);
});

Deno.test("a run is not missed if it begins to wait while its partition is read", async () => {
  let alarm = 1_000;
  const index: Partial<RunIndex> = {
    partitions: () => Promise.resolve(1),
    readAll(_, [, from], until) {
      const entry = ["run/a", alarm] as const;
      const found = from <= alarm && alarm <= until ? [entry] : [];
      alarm = TOP.time;
      return Promise.resolve(found);
    },
  };
  // Without a database, it needs no other method.
  const { found } = await readLatest(
    index as RunIndex,
    [[0, TOP.time]],
    TOP,
    10,
  );
  assertEquals(found.map(({ key }) => key), ["run/a"]);
});

Deno.test("labels reach old runs, and follow their states until they expire", async () => {
  await using lab = new Lab();
  const old = await lab.deploy(code, {}, FEW);
  await old.start("wait", { id: "a" });
  await old.send("unstarted", "go", null, { early: true });
  await assertRejects(
    () => old.find({ input: "wait" }),
    TypeError,
    "pass the option `labels`",
  );
  const flow = await lab.deploy(code, { labels }, FEW);
  assertEquals(await foundIds(flow, { state: "running" }), ["a"]);
  assertEquals(await foundIds(flow, { input: "wait", state: "running" }), [
    "a",
  ]);
  assertEquals((await flow.get("a"))?.labels, { input: "wait" });
  await flow.send("a", "go");
  await flow.result("a");
  assertEquals(await flow.count({ input: "wait", state: "running" }), 0);
  assertEquals(await foundIds(flow, { input: "wait", state: "done" }), ["a"]);
  await lab.clock.advance(2 * DAY);
  assertEquals(await flow.count({ input: "wait" }), 0);
});

Deno.test("start refuses an input whose labels fail, and a published run with it is found by its state", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(code, {
    labels(input: string) {
      if (input === "throws") throw new Error("no customer");
      return input === "async"
        ? Promise.reject(new Error()) as never
        : { state: "mine" };
    },
  }, FEW);
  const starts = lab.use("starts", jobs<string>());
  starts.work((id, { publish }) => publish(flow, id, { id }));
  for (const id of ["throws", "async", "state"]) {
    await assertRejects(() => flow.start(id), RunLabelError);
    await starts.add(id);
    await lab.clock.advance(0);
    await flow.result(id);
  }
  assertEquals(await flow.count({ state: "done", $error: true }), 3);
  const page = await flow.find({ state: "done" });
  assertEquals(page.items[0]?.labels.$error, true);
  const count = (state: string): Promise<number> =>
    flow.count({ state, customer: "c7" } as never);
  await assertRejects(() => count("done"), Error, "could be missing");
  assertEquals(await count("running"), 0);
  assert(
    [...lab.log.of("warn"), ...lab.log.of("error")].some((line) =>
      line.includes("no customer")
    ),
  );
});

Deno.test("the labels of both forms have types", async () => {
  await using lab = new Lab();
  await lab.deploy(code, {}, FEW);
  assert(lab.node);
  const released = lab.use(
    "released",
    workflow((_, order: { buyer: string }) => order.buyer, {
      labels: ({ buyer }) => ({ buyer }),
      indexes: [["buyer", "state"]],
    }),
  );
  const { defined } = mount(lab.node, {
    defined: define.workflow(
      "defined",
      (_, order: { buyer: string }) => order.buyer,
      { labels: ({ buyer }) => ({ buyer }) },
    ),
  });
  for (const flow of [released, defined]) {
    await flow.result(await flow.start({ buyer: "ada" }));
    const { items } = await flow.find({ buyer: "ada", state: "done" });
    assertEquals(items.map(({ labels }) => labels.buyer?.toUpperCase()), [
      "ADA",
    ]);
  }
  // @ts-expect-error: the label is misspelt.
  assertEquals(await released.count({ byer: "ada" }), 0);
  // @ts-expect-error: the label is a string.
  assertEquals(await defined.count({ buyer: 7 }), 0);
  // @ts-expect-error: devts sets the state.
  workflow(code, { labels: () => ({ state: "mine" }) });
  // @ts-expect-error: there is no such label.
  workflow(code, { labels, indexes: [["buyer", "state"]] });
  assertThrows(
    // @ts-expect-error: an index needs labels.
    () => workflow(code, { indexes: [["buyer", "state"]] }),
    TypeError,
  );
});
