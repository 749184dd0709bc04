/** Large runs take bounded memory, and are listed and deleted unread. */
import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { createNode } from "@devts/devts";
import { memoryStorage } from "@devts/devts/storage";
import { testClock } from "@devts/devts/testing";
import { memory } from "@devts/devts/transport/memory";
import { memoryRegisters } from "@devts/node/coordination";
import { eventually } from "../../../node/tests/_support.ts";
import { type Step, type Workflow, workflow } from "../mod.ts";
import { testRule } from "./_faults.ts";
import { DAY, HOUR, idsOf, Lab } from "./_lab.ts";

const SIZE = 100_000;

async function makeReport(step: Step, size = SIZE): Promise<void> {
  await step.do("make", () => new Uint8Array(size));
  await step.sleep("morning", HOUR);
}

testRule(
  "large runs that wake together wait for memory, but small ones and calls do not",
  async (lab) => {
    const gate = Promise.withResolvers<void>();
    const run = async (step: Step, size: number): Promise<void> => {
      await makeReport(step, size);
      await step.do("mail", () => (lab.seen.push(size), gate.promise));
    };
    const evening = await lab.deploy(run);
    for (let n = 0; n < 20; n++) await evening.start(SIZE, { id: `${n}` });
    await lab.clock.advance(1);
    await evening.start(1);
    await lab.clock.advance(0);
    const flow = await lab.deploy(run, {}, { maxMemory: 3 * SIZE });
    const morning = lab.clock.advance(HOUR - 1);
    try {
      await eventually(() => lab.seen.length >= 3);
      await flow.start(0);
      assertEquals((await flow.get("19"))?.state, "running");
      lab.skip(HOUR);
      await eventually(() => lab.seen.includes(1));
      assertEquals(lab.seen.filter((size) => size === SIZE).length, 3);
    } finally {
      gate.resolve();
      await morning;
    }
    await lab.clock.advance(HOUR);
    assertEquals(flow.counters.doneRuns, 22);
  },
  { file: "workflow.ts", code: "rules.maxMemory,", fault: "Infinity," },
);

testRule("large runs that rest are evicted early", async (lab) => {
  const flow = await lab.deploy(
    (step) => makeReport(step),
    {},
    { maxMemory: 3 * SIZE },
  );
  for (let n = 0; n < 20; n++) {
    await flow.start(undefined, { id: `${n}` });
    await lab.clock.advance(0);
  }
  for (let n = 0; n < 20; n++) await flow.get(`${n}`);
  assert(flow.counters.objects <= 3, `${flow.counters.objects} are in memory`);
}, { file: "workflow.ts", code: "rules.maxMemory,", fault: "Infinity," });

Deno.test("large runs whose steps await each other all end, and few execute at once", async () => {
  await using lab = new Lab();
  const gate = Promise.withResolvers<void>();
  const text = "x".repeat(SIZE);
  let [running, most] = [0, 0];
  const flow: Workflow<[number, string], void> = await lab.deploy(
    (step, [levels]: [number, string]) =>
      step.do("part", async () => {
        most = Math.max(most, ++running);
        await gate.promise;
        if (levels > 1) await flow.result(await flow.start([levels - 1, text]));
        running--;
      }),
    {},
    { maxMemory: 3 * SIZE },
  );
  for (let n = 0; n < 12; n++) {
    flow.result(await flow.start([3, text])).catch(() => {});
  }
  gate.resolve();
  await eventually(() => flow.counters.doneRuns === 36);
  assert(most <= 3 * 3, `${most} have executed at once`);
});

testRule(
  "large runs that await children are evicted later, and with a warning",
  async (lab) => {
    const flow: Workflow<string, unknown> = await lab.deploy(
      (step, text: string): Promise<unknown> =>
        text ? step.call("part", flow, "") : step.waitFor("go"),
      { idle: HOUR },
      { maxMemory: SIZE },
    );
    for (const warnings of [0, 0, 0, 1]) {
      await flow.start("x".repeat(SIZE));
      await lab.clock.advance(0);
      assertEquals(lab.log.of("warn").length, warnings);
    }
    assertEquals(flow.counters.objects, 3 + 4);
  },
  { file: "workflow.ts", code: "= hasSpareHeap;", fault: "= () => false;" },
);

Deno.test("the log warns as the answers of children fill a history", async () => {
  await using lab = new Lab();
  const flow: Workflow<boolean, unknown> = await lab.deploy(
    async (step, isPart: boolean): Promise<unknown> => {
      if (isPart) return new Uint8Array(SIZE);
      return (await Promise.all(
        [1, 2, 3, 4].map(() => step.call("part", flow, true)),
      )).length;
    },
    {},
    { maxBytes: 3 * SIZE },
  );
  assertEquals(await flow.result(await flow.start(false)), 4);
  assertMatch(lab.log.of("warn").join(), /to 2\d{5} bytes.* to 3\d{5} bytes/);
});

Deno.test("maxExecuting limits the runs of a server", async () => {
  await using lab = new Lab();
  let [running, most] = [0, 0];
  const flow = await lab.deploy((step) =>
    step.do("work", async () => {
      most = Math.max(most, ++running);
      await eventually(() => most > 1);
      running--;
    }), { maxExecuting: 2 });
  await Promise.all([1, 2, 3, 4, 5].map(() => flow.start()));
  await lab.clock.advance(0);
  assertEquals([most, flow.counters.doneRuns], [2, 5]);
  assertThrows(
    () => workflow(() => {}, { maxExecuting: 0 }),
    RangeError,
    "maxExecuting",
  );
});

Deno.test("a large run that has expired unread is gone, and its id starts afresh", async () => {
  await using lab = new Lab();
  const run = async (step: Step): Promise<void> => {
    await step.do("note", lab.effect("note"));
    await makeReport(step);
  };
  await (await lab.deploy(run)).start(undefined, { id: "r" });
  await lab.clock.advance(HOUR);
  const expiring = await lab.deploy(run);
  assertEquals(await idsOf(expiring, "done"), ["r"]);
  await lab.clock.advance(DAY);
  const flow = await lab.deploy(run);
  assertEquals([await idsOf(flow, "done"), await flow.get("r")], [[], null]);
  await flow.start(undefined, { id: "r" });
  await lab.clock.advance(HOUR);
  assertEquals([lab.seen, flow.counters.doneRuns], [["note", "note"], 1]);
});

Deno.test("three replicas list and expire large runs, and none keeps their rows", async () => {
  using clock = testClock();
  await using stack = new AsyncDisposableStack();
  const [transport, registers] = [memory(), memoryRegisters()];
  let made = 0;
  const run = (step: Step): Promise<Uint8Array> =>
    step.do("make", () => (made++, new Uint8Array(SIZE)));
  const servers = ["a", "b", "c"].map((id) => {
    const node = stack.use(
      createNode({ cluster: "test", id, transport, logLevel: "none" }),
    );
    const options = {
      storage: memoryStorage(),
      registers,
      copies: 3,
      idle: 50,
    };
    return { node, flow: node.use("flow", workflow(run, options)) };
  });
  await Promise.all(
    servers.map(({ node }) =>
      node.start({ listen: `memory://${node.id}`, join: "memory://a" })
    ),
  );
  const [first, second] = servers;
  assert(first && second);
  const ids = ["1", "2", "3", "4", "5", "6"];
  for (const id of ids) await first.flow.start(undefined, { id });
  await clock.advance(0);
  await eventually(() =>
    servers.every(({ flow }) => flow.counters.objects === 0)
  );
  assertEquals(await idsOf(first.flow, "done"), ids);
  await clock.advance(DAY);
  // Other replicas own its runs from now on.
  await first.node.drain();
  for (const id of ids) {
    assertEquals(await second.flow.get(id), null);
    await second.flow.result(await second.flow.start(undefined, { id }));
  }
  assertEquals(made, 12);
});

testRule(
  "the copies of arguments have a limit, which counts only open calls",
  async (lab) => {
    const page = ["x".repeat(SIZE)];
    const flow: Workflow<string | string[], void> = await lab.deploy(
      async (step, how: string | string[]): Promise<void> => {
        if (Array.isArray(how)) return;
        const calls = [];
        for (let n = 0; n < 4; n++) {
          calls.push(step.call("part", flow, page));
          if (how === "in turn") await Promise.all(calls);
        }
        await Promise.all(calls);
      },
      {},
      { maxBytes: 3 * SIZE, maxOpenCalls: 1 },
    );
    await flow.result(await flow.start("in turn"));
    assertEquals(lab.log.of("warn"), []);
    await flow.result(await flow.start("at once"));
    assertMatch(lab.log.of("warn").join(), /arguments are not copied/);
  },
  { file: "invocation.ts", code: "!this.#copies.add(call)", fault: "false" },
);
