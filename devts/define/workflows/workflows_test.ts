/** The rules of defined workflows, on one server. The simulations of `../../workflows/tests/` add crashes. */
import {
  assert,
  assertEquals,
  assertInstanceOf,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { createNode, type Node, type WorkFailure } from "@devts/devts";
import { memoryStorage } from "@devts/devts/storage";
import { type TestClock, testClock } from "@devts/devts/testing";
import { memory } from "@devts/devts/transport/memory";
import {
  type Run,
  RunConflictError,
  type Workflow,
  WorkflowError,
  type WorkflowOptions,
} from "@devts/devts/workflows";
import { Log } from "../../../node/tests/_support.ts";
import { DAY, HOUR, START } from "../../workflows/tests/_lab.ts";
import {
  define,
  DefinedObject,
  type DefinedStep,
  type DefinedWorkflow,
  mount,
} from "../mod.ts";
import { testDefined } from "../tests/_world.ts";

type Messages = { paid: number; dropped: void };
type Step = DefinedStep<unknown, Messages>;
type Code = (step: Step, input: unknown) => unknown;

class Notes extends DefinedObject {
  add(note: unknown): void {
    this.store.append("note/", note);
  }
  all(): unknown[] {
    return this.store.list("note/");
  }
  open(id: string, input: object): void {
    this.publish(orders, input, { id });
  }
  pay(id: string, early: boolean): void {
    this.publish(orders.at(id)).send("paid", 5, { early });
  }
}
const notes = define.objects("notes", Notes);
const book = notes.at("book");
const orders = define.workflow(
  "orders",
  async (step: Step, _: object) => (await step.waitFor("paid"))?.data,
);

/** Reads the time for each warning, as real loggers do. */
class StampingLog extends Log {
  /** The warnings about runs. A busy machine causes others. */
  get warnings(): string[] {
    return this.of("warn").filter((line) => line.includes(' run "'));
  }

  override warn(text: string): void {
    super.warn(`${new Date().toISOString()} ${text}`);
  }
}

class Server implements AsyncDisposable {
  readonly clock: TestClock = testClock(START);
  readonly log = new StampingLog();
  readonly failures: WorkFailure[] = [];
  readonly node: Node = createNode({
    cluster: "test",
    storage: memoryStorage(),
    transport: memory(),
    logger: this.log,
  });
  readonly app = mount(this.node, { notes, orders });
  #flows = 0;

  constructor() {
    this.node.onSystem("failure", (failure) => this.failures.push(failure));
  }

  /** Mounts a function, and starts its run "r". */
  async start(
    code: Code,
    options?: WorkflowOptions,
  ): Promise<DefinedWorkflow<unknown, unknown, Messages>> {
    const { flow } = mount(this.node, {
      flow: define.workflow(`flow${++this.#flows}`, code, options),
    });
    await flow.start(null, { id: "r" });
    await this.clock.advance(0);
    return flow;
  }

  /** Returns the run "r" some hours later. */
  async later(
    flow: Workflow<unknown, unknown, Messages>,
  ): Promise<Run<unknown, unknown>> {
    await this.clock.advance(6 * HOUR);
    const run = await flow.get("r");
    assert(run);
    return run;
  }

  notes(): Promise<unknown[]> {
    return this.app.notes.get("book").all();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.node.close();
    this.clock[Symbol.dispose]();
  }
}

Deno.test("a mistake fails the run whatever it catches, and a retry after the fix goes on", async () => {
  await using server = new Server();
  const mistakes: [RegExp, (step: Step) => unknown][] = [
    [/no method was called/, (step) => void step.call("s", book)],
    [/the object was awaited/, (step) => step.call("s", book)],
    [/add was awaited, but not called/, (step) => step.call("s", book).add],
    [/cannot be stored/, (step) => step.call("s", orders, { f() {} })],
    [/the id of the run/, (step) => step.call("s", orders, {}, { id: "" })],
    // @ts-expect-error: the options come before the function
    [/write step\.do/, (step) => step.do("s", () => {}, { attempts: 1 })],
    // @ts-expect-error: a misspelled option
    [/write `retired`/, (step) => step.patched("s", { retierd: true })],
    [/pass steps themselves/, (step) => step.race({})],
    [/time must be/, (step) => step.shielded.sleep("s", NaN)],
    [/Date\.now\(\) outside a step.*step\.now\(\)/, () => Date.now()],
    [/new Date\(\) outside/, () => new Date()],
    [/Temporal\.Now outside/, () => Temporal.Now.plainDateISO()],
    [/Math\.random\(\) outside.*step\.random\(\)/, () => Math.random()],
    [/randomUUID\(\) outside/, () => crypto.randomUUID()],
  ];
  let use: (step: Step) => unknown = () => {};
  const flow = await server.start(async (step) => {
    try {
      await use(step);
      return await step.do("ship", () => "shipped");
    } catch {
      await step.shielded.call("reject", book).add("rejected");
    }
  });
  for (const [message, mistake] of mistakes) {
    use = mistake;
    const id = await flow.start(null);
    assertMatch(
      (await assertRejects(() => flow.result(id), WorkflowError)).message,
      message,
    );
    use = (step) => step.call("s", book).all();
    await flow.retry(id);
    assertEquals(await flow.result(id), "shipped");
  }
  assertEquals(await server.notes(), []);
});

Deno.test("so does a mistake in a step, or in a call that the function does not await", async () => {
  await using server = new Server();
  const mistakes: [RegExp, Code][] = [
    [
      /step\.now\(\) inside a step/,
      (step) => step.do("s", () => step.now()).catch(() => {}),
    ],
    [/no method was called/, (step) => void step.call("s", book)],
    [/cannot be stored/, (step) => void step.call("s", orders, { f() {} })],
  ];
  for (const [message, code] of mistakes) {
    const { error } = await server.later(await server.start(code));
    assertMatch(error?.message ?? "", message);
  }
});

Deno.test("the arguments of a call may await a step that reads the time", async () => {
  await using server = new Server();
  await server.later(
    await server.start(async (step) =>
      await step.call("note", book).add(await step.do("time", () => Date.now()))
    ),
  );
  assertEquals(await server.notes(), [START]);
});

Deno.test("each replay gets the same times and random numbers, and each run its own", async () => {
  await using server = new Server();
  const [times, numbers] = [new Set<number>(), new Set<number>()];
  const flow = await server.start(async (step) => {
    for (let n = 0; n < 3; n++) {
      times.add(new Date(step.now()).getTime() - START);
      numbers.add(step.random()).add(step.shielded.random());
      await step.sleep("rest", HOUR);
    }
  });
  await flow.start(null);
  assertEquals((await server.later(flow)).steps.length, 3);
  assert(flow.counters.replays >= 6);
  assertEquals([[...times], numbers.size], [[0, HOUR, 2 * HOUR], 12]);
  assert([...numbers].every((one) => one >= 0 && one < 1));
});

Deno.test("after a cancel, only the shielded steps run of those that are not awaited", async () => {
  await using server = new Server();
  const flow = await server.start(async (step) => {
    await step.waitFor("paid").catch(() => {});
    step.call("ship", book).add("shipped");
    step.shielded.call("refund", book).add("refunded");
  });
  await flow.cancel("r");
  // The logger has read the time during a turn, which is no mistake of the function.
  assertEquals((await server.later(flow)).state, "cancelled");
  assertMatch(server.log.warnings.join(), /refused the step "ship"/);
  assertEquals(await server.notes(), ["refunded"]);
});

Deno.test("a loop that catches each cancel fails, and a retry lets a long one finish", async () => {
  await using server = new Server();
  const flow = await server.start(async (step) => {
    for (let n = 0; n < 1_005; n++) {
      await step.sleep("rest", HOUR).catch(() => {});
    }
  });
  await flow.cancel("r");
  await assertRejects(
    () => flow.result("r"),
    Error,
    "1000 times: leave the loop",
  );
  await flow.retry("r");
  assertEquals((await server.later(flow)).state, "cancelled");
});

Deno.test("a second start needs an equal input, and a message needs a run", async () => {
  await using server = new Server();
  const { app } = server;
  const input = {
    at: new Date(0),
    lines: [{ sku: "tea", qty: 1 }],
    bytes: Uint8Array.of(1),
  };
  const missing = await assertRejects(
    () => app.orders.send("a", "paid", 1),
    WorkflowError,
    "early: true",
  );
  assertEquals(missing.reason, "missing");
  await app.orders.send("a", "paid", 2, { early: true });
  await app.orders.start(input, { id: "a" });
  await app.orders.start(
    { ...input, lines: [{ qty: 1, sku: "tea" }] },
    { id: "a" },
  );
  await assertRejects(
    () => app.orders.start({ ...input, at: new Date(1) }, { id: "a" }),
    RunConflictError,
  );
  assertEquals([await app.orders.result("a"), server.failures], [2, []]);
  const parent = await server.start((step) =>
    step.call("order", orders, {}, { id: "a" })
  );
  await assertRejects(() => parent.result("r"), Error, "is taken");
});

Deno.test("what is published to a wrong id is reported, and holds up nothing", async () => {
  await using server = new Server();
  const { app, clock, failures, log } = server;
  const source = app.notes.get("source");
  await source.open("a", { qty: 1 });
  await source.open("a", { qty: 1 });
  await source.pay("early", true);
  await clock.advance(0);
  assertEquals(log.warnings, []);
  await source.open("a", { qty: 2 });
  for (const id of ["late", "never", "a"]) {
    await clock.advance(HOUR);
    await source.pay(id, false);
  }
  for (const id of ["early", "late"]) await source.open(id, {});
  await clock.advance(0);
  for (const id of ["a", "early", "late"]) {
    assertEquals(await app.orders.result(id), 5);
  }
  await clock.advance(DAY);
  assertEquals(failures.map(({ id, isLast }) => `${id} ${isLast}`), [
    "a true",
    "late false",
    "never false",
    "never true",
  ]);
  assertInstanceOf(failures[0]?.error, RunConflictError);
  const { refusedStarts, unexpectedMessages } = app.orders.counters;
  assertEquals(
    [refusedStarts, unexpectedMessages, log.warnings.length],
    [1, 2, 4],
  );
});

Deno.test("wrong options throw", async () => {
  await using server = new Server();
  const { orders } = server.app;
  // @ts-expect-error: a misspelled option
  await assertRejects(() => orders.start({}, { ID: "a" }), TypeError, "`id`");
  // @ts-expect-error: a misspelled option
  const sent = orders.send("a", "paid", 1, { erly: true });
  await assertRejects(() => sent, TypeError, "`early`");
  // @ts-expect-error: an option of another method
  await assertRejects(() => orders.result("a", { timeout: 1 }), TypeError);
  for (const options of [{ keep: 0 }, { idle: -1 }]) {
    assertThrows(() => define.workflow("flow", () => {}, options), RangeError);
  }
});

testDefined(
  "the log warns if a sleep ends earlier than new code asks, unless a patch keeps its time",
  async ({ start, clock, warnings }) => {
    let isNew = false;
    const flow = define.workflow("flow", (step, name: string) => {
      const isLong = isNew && (name === "changed" || step.patched("longer"));
      return step.sleep(name, isLong ? DAY : HOUR);
    });
    const { app } = await start({ flow });
    for (const name of ["changed", "changed", "patched"]) {
      await app.flow.start(name);
    }
    await clock.advance(1_000);
    isNew = true;
    await app.flow.start("new");
    await clock.advance(2 * DAY);
    assertEquals(warnings.length, 1);
    assertMatch(warnings.join(), /"changed" ends earlier than the code/);
  },
);

Deno.test("failed descendants stay as long as their parent, so its retry repeats no step", async () => {
  using clock = testClock({ start: START });
  await using node = createNode({
    cluster: "shop",
    storage: memoryStorage(),
    transport: memory(),
    logLevel: "none",
  });
  let isDown = true;
  const charged: string[] = [];
  const brief = { attempts: 1, keepFailed: HOUR };
  const payments = define.workflow("payments", async (step, id: string) => {
    await step.do("charge", () => charged.push(id));
    await step.do("confirm", () => assert(!isDown));
  }, brief);
  const sales = define.workflow(
    "sales",
    (step, id: string) => step.call("pay", payments, id, { id }),
    brief,
  );
  const carts = define.workflow(
    "carts",
    (step, id: string) => step.call("sell", sales, id, { id }),
  );
  const app = mount(node, { payments, sales, carts });
  await node.start();
  for (const id of ["left", "retried"]) await app.carts.start(id, { id });
  await clock.advance(6 * DAY);
  isDown = false;
  await app.carts.retry("retried");
  await app.carts.result("retried");
  assertEquals(charged.sort(), ["left", "retried"]);
  await clock.advance(2 * DAY);
  assertEquals(await app.payments.get("left"), null);
});
