/** `step.call` with real objects, queues and workflows on one node. */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";
import { testClock } from "@devts/devts/testing";
import { topic } from "@devts/devts/topics";
import { memory } from "@devts/devts/transport/memory";
import { type Step, workflow, WorkflowError } from "@devts/devts/workflows";
import { eventually, Log } from "../../node/tests/_support.ts";

const MINUTE = 60_000;
const DAY = 86_400_000;

class Stock extends KeyedObject {
  take(count: number): number {
    const taken = this.taken() + count;
    this.store.set("taken", taken);
    if (taken <= 5) return 5 - taken;
    throw Object.assign(new Error("sold out"), { code: "empty" });
  }
  taken(): number {
    return this.store.get<number>("taken") ?? 0;
  }
}

function nodeOf(logger = new Log()): Node {
  const storage = memoryStorage();
  return createNode({ cluster: "shop", storage, logger, transport: memory() });
}

/** Resolves to the error with which a run has failed. */
async function causeOf(result: Promise<unknown>): Promise<Error> {
  const { cause } = await assertRejects(() => result, WorkflowError);
  assert(cause instanceof Error);
  return cause;
}

/** A child that notes its steps, waits for "go", and undoes its work if that fails. */
function parcelOf(
  notes: string[],
): (step: Step, name: string) => Promise<string> {
  return async (step, name) => {
    await step.do("pack", () => void notes.push(`pack ${name}`));
    try {
      await step.waitFor("go");
    } catch (error) {
      await step.shielded.sleep("return", MINUTE);
      await step.shielded.do("unpack", () => void notes.push(`unpack ${name}`));
      throw error;
    }
    return name;
  };
}

Deno.test("a run awaits a method, a job and a child that sleeps, with their types and links", async () => {
  using clock = testClock();
  await using node = nodeOf();
  const stock = node.use("stock", objects(Stock));
  const labels = node.use("labels", jobs<string, { at: Date }>());
  const news = node.use("news", topic<string>());
  labels.work(() => ({ at: new Date(0) }));
  const shipping = node.use(
    "shipping",
    workflow(async (step, at: Date) => {
      await step.sleep("truck", 3 * DAY);
      return at.getTime() + 1;
    }),
  );
  const orders = node.use(
    "orders",
    workflow(async (step, item: string) => {
      const left: number = await step.call("take", stock.get(item), "take", 2);
      const { at } = await step.call("label", labels, item, { priority: 1 });
      if (item === "") {
        // @ts-expect-error -- a string for a number
        await step.call("take", stock.get(item), "take", "2");
        // @ts-expect-error -- a number for a queue of strings
        await step.call("label", labels, 1);
        // @ts-expect-error -- a job has the id of its step
        await step.call("label", labels, item, { id: item });
        // @ts-expect-error -- the input is missing
        await step.call("ship", shipping);
        // @ts-expect-error -- a topic has no result
        await step.call("tell", news, "close");
      }
      return left + await step.call("ship", shipping, at, { id: "parcel" });
    }),
  );
  const id = await orders.start("tea");
  await clock.advance(3 * DAY);
  assertEquals(await orders.result(id), 4);
  const steps = (await orders.get(id))?.steps ?? [];
  assertEquals(steps.map(({ child }) => child), [
    { kind: "method", name: "stock", id: "tea", method: "take" },
    { kind: "job", name: "labels", id: steps[1]?.child?.id ?? "" },
    { kind: "run", name: "shipping", id: "parcel" },
  ]);
  const { parent } = await shipping.get("parcel") ?? {};
  assertEquals(parent, { workflow: "orders", id, step: "ship" });
  assert(orders.counters.replays < 25);
});

Deno.test("a method that throws is undone, and its error is that of the step", async () => {
  await using node = nodeOf();
  const stock = node.use("stock", objects(Stock));
  const orders = node.use(
    "orders",
    workflow((step) => step.call("take", stock.get("tea"), "take", 6)),
  );
  const error = await causeOf(orders.result(await orders.start()));
  assertEquals(
    [error.message, Reflect.get(error, "code")],
    ["sold out", "empty"],
  );
  assertEquals(await stock.get("tea").taken(), 0);
});

Deno.test("a failure passes up three levels, and retry passes down without repeating a step", async () => {
  using clock = testClock();
  await using node = nodeOf();
  const notes: string[] = [];
  let isBroken = true;
  const labels = node.use("labels", jobs<string, string>({ attempts: 1 }));
  labels.work((name) => {
    if (isBroken) throw new RangeError("no paper");
    return name;
  });
  const parcels = node.use(
    "parcels",
    workflow(async (step, name: string) => {
      await step.do("pack", () => void notes.push(name));
      await step.sleep("rest", name === "late" ? MINUTE : 0);
      return await step.call("label", labels, name);
    }),
  );
  const orders = node.use(
    "orders",
    workflow((step) =>
      Promise.all(["early", "late"].map((one) => step.call(one, parcels, one)))
    ),
  );
  const id = await orders.start();
  await clock.advance(2 * MINUTE);
  const { name, message } = await causeOf(orders.result(id));
  assertEquals([name, message], ["RangeError", "no paper"]);
  isBroken = false;
  await orders.retry(id);
  assertEquals(await orders.result(id), ["early", "late"]);
  assertEquals(notes.sort(), ["early", "late"]);
});

Deno.test("cancel lets the children compensate before their parent, which learns what has succeeded", async () => {
  using clock = testClock();
  await using node = nodeOf();
  const notes: string[] = [];
  const parcels = node.use("parcels", workflow(parcelOf(notes)));
  const labels = node.use("labels", jobs());
  const orders = node.use(
    "orders",
    workflow(async (step) => {
      const ends = await Promise.allSettled([
        ...["a", "b"].map((id) => step.call(id, parcels, id, { id })),
        step.call("label", labels, null),
      ]);
      const states = ends.map(({ status }) => status).join();
      await step.shielded.do("refund", () => void notes.push(states));
    }),
  );
  const id = await orders.start();
  await parcels.send("a", "go", null, { early: true });
  await clock.advance(MINUTE);
  await orders.cancel(id);
  await clock.advance(MINUTE / 2);
  assertEquals(await orders.cancel(id), false);
  await clock.advance(MINUTE);
  assertEquals(notes.slice(2), ["unpack b", "fulfilled,rejected,rejected"]);
  assertEquals((await labels.counts()).waiting, 0);
});

Deno.test("a run that ends or is removed cancels its open children", async () => {
  using clock = testClock();
  await using node = nodeOf();
  const notes: string[] = [];
  const parcels = node.use("parcels", workflow(parcelOf(notes)));
  const races = node.use(
    "races",
    workflow((step, time: number) =>
      Promise.race([
        step.call("ship", parcels, step.runId),
        step.sleep("limit", time),
      ])
    ),
  );
  await races.start(MINUTE, { id: "short" });
  await races.start(DAY, { id: "long" });
  await clock.advance(3 * MINUTE);
  await races.remove("long");
  await clock.advance(2 * MINUTE);
  assertEquals(notes.slice(2), ["unpack short", "unpack long"]);
  assertEquals((await Array.fromAsync(parcels.list("cancelled"))).length, 2);
});

Deno.test("a timeout cancels the child and waits for it, and retry starts it anew", async () => {
  using clock = testClock();
  await using node = nodeOf();
  const notes: string[] = [];
  const parcels = node.use("parcels", workflow(parcelOf(notes)));
  const orders = node.use(
    "orders",
    workflow((step) =>
      step.call("ship", parcels, "a", { id: "a", timeout: DAY })
    ),
  );
  const id = await orders.start();
  await clock.advance(DAY + MINUTE / 2);
  assertEquals((await orders.get(id))?.state, "running");
  await clock.advance(MINUTE);
  assertEquals((await causeOf(orders.result(id))).name, "TimeoutError");
  await orders.retry(id, { restart: true });
  await clock.advance(0);
  await parcels.send("a", "go");
  assertEquals(await orders.result(id), "a");
  assertEquals(notes, ["pack a", "unpack a", "pack a"]);
});

Deno.test("a step fails at once if its child is removed or replaced, or a stranger has the id", async () => {
  await using node = nodeOf();
  const parcels = node.use("parcels", workflow(parcelOf([])));
  const labels = node.use("labels", jobs<string>());
  const orders = node.use(
    "orders",
    workflow((step, id: string): Promise<unknown> =>
      id
        ? step.call("ship", parcels, id, { id })
        : step.call("label", labels, "")
    ),
  );
  const failure = async (
    input: string,
    change: (child: string) => unknown,
  ): Promise<string> => {
    const id = await orders.start(input);
    let child = "";
    await eventually(async () => {
      child = (await orders.get(id))?.steps[0]?.child?.id ?? "";
      return child !== "" &&
        await (input ? parcels : labels).get(child) !== null;
    });
    await change(child);
    return (await causeOf(orders.result(id))).message;
  };
  assertStringIncludes(
    await failure("a", (id) => parcels.remove(id)),
    "removed",
  );
  assertStringIncludes(await failure("", (id) => labels.remove(id)), "removed");
  assertStringIncludes(
    await failure("", (id) => labels.add("other", { id, replace: true })),
    "replaced",
  );
  await parcels.start("stranger", { id: "b" });
  assertStringIncludes(await failure("b", () => {}), "is taken by another run");
});

Deno.test("a call that the function does not await is still made, and a list has the run at once", async () => {
  const log = new Log();
  await using node = nodeOf(log);
  const stock = node.use("stock", objects(Stock));
  const labels = node.use("labels", jobs());
  const orders = node.use(
    "orders",
    workflow((step) => {
      step.call("take", stock.get("tea"), "take", 1);
      step.call("label", labels, null);
    }),
  );
  const id = await orders.start();
  await orders.result(id);
  const done = await Array.fromAsync(orders.list("done"));
  assertEquals(done.map((run) => run.id), [id]);
  await eventually(async () => await stock.get("tea").taken() === 1);
  assertStringIncludes(
    log.of("warn").join(),
    'without awaiting the step "label"',
  );
});

Deno.test("a run awaits more jobs than may be open, and replays for none of them", async () => {
  await using node = nodeOf();
  const squares = node.use("squares", jobs<number, number>());
  squares.work((n) => n * n);
  const numbers = Array.from({ length: 10_500 }, (_, n) => n);
  const sums = node.use(
    "sums",
    workflow(async (step) => {
      const all = numbers.map((n) => step.call("square", squares, n));
      return (await Promise.all(all)).reduce((a, b) => a + b);
    }),
  );
  const sum = await sums.result(await sums.start());
  assertEquals(sum, numbers.reduce((a, n) => a + n * n));
  assertEquals(sums.counters.replays, 0);
});

Deno.test("a child that was cancelled gets other step ids at a retry, also once it has expired", async () => {
  using clock = testClock();
  await using node = nodeOf();
  const ids: string[] = [];
  const parcels = node.use(
    "parcels",
    workflow(async (step) => {
      await step.do("reserve", ({ id }) => void ids.push(id));
      await step.waitFor("go");
    }),
  );
  const orders = node.use(
    "orders",
    workflow((step) =>
      step.call("ship", parcels, undefined, { timeout: MINUTE })
    ),
  );
  const id = await orders.start();
  await clock.advance(2 * DAY);
  await orders.retry(id, { restart: true });
  await clock.advance(0);
  assertEquals(new Set(ids).size, 2);
});

Deno.test("a child compensates once, if it was cancelled before its parent", async () => {
  using clock = testClock();
  await using node = nodeOf();
  const notes: string[] = [];
  const parcels = node.use("parcels", workflow(parcelOf(notes)));
  const stubborn = node.use(
    "stubborn",
    workflow((step) =>
      step.waitFor("go").catch(() => step.shielded.sleep("think", 5 * MINUTE))
    ),
  );
  const orders = node.use(
    "orders",
    workflow(async (step) => {
      await Promise.race([
        step.call("a", parcels, "a", { id: "a" }),
        step.call("b", stubborn),
      ]);
    }),
  );
  const id = await orders.start();
  await clock.advance(0);
  await parcels.cancel("a");
  await clock.advance(MINUTE / 2);
  await orders.cancel(id);
  await clock.advance(10 * MINUTE);
  assertEquals((await orders.get(id))?.state, "cancelled");
  assertEquals(notes, ["pack a", "unpack a"]);
});

Deno.test("the retry of a job continues its failed parent", async () => {
  using clock = testClock();
  await using node = nodeOf();
  let runs = 0;
  const labels = node.use("labels", jobs<null, number>({ attempts: 1 }));
  labels.work(() => ++runs > 1 ? runs : Promise.reject(new Error("no paper")));
  const orders = node.use(
    "orders",
    workflow((step) => step.call("label", labels, null)),
  );
  const id = await orders.start();
  await causeOf(orders.result(id));
  await labels.retry((await orders.get(id))?.steps[0]?.child?.id ?? "");
  await clock.advance(0);
  assertEquals([await orders.result(id), runs], [2, 2]);
});

Deno.test("while a queue is full, a step waits for room, and its timeout and its cancel do not", async () => {
  using clock = testClock();
  const log = new Log();
  await using node = nodeOf(log);
  const labels = node.use("labels", jobs<string, string>({ maxJobs: 1 }));
  const orders = node.use(
    "orders",
    workflow((step, timeout: number) =>
      step.call("label", labels, step.runId, { timeout })
    ),
  );
  await labels.add("first");
  await orders.start(MINUTE, { id: "late" });
  for (const id of ["cancelled", "patient"]) await orders.start(DAY, { id });
  await clock.advance(MINUTE);
  await orders.cancel("cancelled");
  await clock.advance(0);
  assertEquals((await orders.get("late"))?.error?.name, "TimeoutError");
  assertEquals((await orders.get("cancelled"))?.state, "cancelled");
  assertStringIncludes(
    log.of("warn").join(),
    'start a job of "labels": the queue',
  );
  // It asks for its answer meanwhile.
  await clock.advance(15 * MINUTE);
  const printed: string[] = [];
  labels.work((id) => (printed.push(id), id));
  await clock.advance(MINUTE);
  assertEquals(printed, ["first", "patient"]);
  await orders.retry("late");
  assertEquals(await orders.result("patient"), "patient");
  assertEquals(await orders.result("late"), "late");
});

Deno.test("a cancelled child that starts again replaces its children with explicit ids", async () => {
  using clock = testClock();
  await using node = nodeOf();
  const notes: string[] = [];
  const parcels = node.use("parcels", workflow(parcelOf(notes)));
  const pallets = node.use(
    "pallets",
    workflow((step, id: string) => step.call("parcel", parcels, id, { id })),
  );
  const shipments = node.use(
    "shipments",
    workflow((step) =>
      Promise.all([
        step.call("a", parcels, "a", { id: "a" }),
        step.call("b", pallets, "b"),
      ])
    ),
  );
  const orders = node.use(
    "orders",
    workflow((step) =>
      step.call("ship", shipments, undefined, { timeout: 5 * MINUTE })
    ),
  );
  const id = await orders.start();
  for (let round = 0; round < 2; round++) {
    await clock.advance(10 * MINUTE);
    assertEquals((await causeOf(orders.result(id))).name, "TimeoutError");
    await orders.retry(id, { restart: true });
  }
  await clock.advance(0);
  for (const parcel of ["a", "b"]) await parcels.send(parcel, "go");
  assertEquals(await orders.result(id), ["a", "b"]);
  assertEquals(notes.filter((note) => note === "pack b").length, 3);
  const stranger = orders.result(await orders.start());
  assertStringIncludes((await causeOf(stranger)).message, "is taken");
});

Deno.test("a late cancel passes the shielded steps, and rejects the next other one", async () => {
  using clock = testClock();
  await using node = nodeOf();
  const notes: string[] = [];
  const gate = Promise.withResolvers<void>();
  const stock = node.use("stock", objects(Stock));
  const parcels = node.use("parcels", workflow(parcelOf(notes)));
  const orders = node.use(
    "orders",
    workflow(async (step) => {
      const { shielded } = step;
      await Promise.race([step.sleep("loser", DAY), step.sleep("winner", 0)]);
      await shielded.do("refund", async ({ signal }) => {
        notes.push("refund");
        await gate.promise;
        signal.throwIfAborted();
      });
      await shielded.call("take", stock.get("tea"), "take", 6)
        .catch(({ message }) => shielded.do("note", () => notes.push(message)));
      await shielded.call("return", parcels, "a", { id: "a" });
      await step.do("ship", () => notes.push("ship"));
    }),
  );
  const id = await orders.start();
  await eventually(() => notes.length > 0);
  await orders.cancel(id);
  gate.resolve();
  await clock.advance(MINUTE);
  await parcels.send("a", "go");
  await clock.advance(MINUTE);
  assertEquals(notes, ["refund", "sold out", "pack a"]);
  assertEquals((await orders.get(id))?.state, "cancelled");
});

Deno.test("a cancel rejects the steps beside shielded ones, which go on", async () => {
  using clock = testClock();
  await using node = nodeOf();
  const parcels = node.use("parcels", workflow(parcelOf([])));
  const orders = node.use(
    "orders",
    workflow(async (step) => {
      const ends = await Promise.allSettled([
        step.call("a", parcels, "a"),
        step.sleep("rest", DAY),
        step.shielded.call("b", parcels, "b", { id: "b" }),
        step.shielded.sleep("pause", 5 * MINUTE),
        step.shielded.do("flaky", { backoff: 3 * MINUTE }, ({ attempt }) => {
          if (attempt === 1) throw new Error("again");
        }),
      ]);
      return await step.shielded.do(
        "report",
        () => ends.map(({ status }) => status[0]),
      );
    }),
  );
  const id = await orders.start();
  await clock.advance(0);
  await orders.cancel(id);
  await clock.advance(10 * MINUTE);
  await parcels.send("b", "go");
  await clock.advance(0);
  const { state, steps = [] } = await orders.get(id) ?? {};
  assertEquals([state, steps.at(-1)?.result], ["cancelled", [..."rrfff"]]);
});

Deno.test("the log warns if a cancel rejects a step after a failure, and not otherwise", async () => {
  using clock = testClock();
  const log = new Log();
  await using node = nodeOf(log);
  const stock = node.use("stock", objects(Stock));
  const parcels = node.use("parcels", workflow(parcelOf([])));
  const orders = node.use(
    "orders",
    workflow(async (step, count: number) => {
      await step.call("take", stock.get("tea"), "take", count)
        .catch(() => step.call("return", parcels, "a"));
      await step.call("ship", parcels, "b");
    }),
  );
  for (const count of [1, 99]) {
    const id = await orders.start(count);
    await clock.advance(0);
    await orders.cancel(id);
    await clock.advance(MINUTE);
  }
  assertEquals(log.of("warn").join().match(/(?<=refused the step ")\w+/g), [
    "return",
  ]);
});

Deno.test("a call of an async method fails the run, although the function catches its error", async () => {
  class Slow extends KeyedObject {
    async take(): Promise<void> {}
  }
  const log = new Log();
  await using node = nodeOf(log);
  const failures: unknown[] = [];
  node.onSystem(
    "failure",
    ({ kind, id, name }) => void failures.push([kind, id, name]),
  );
  const slow = node.use("slow", objects(Slow));
  const orders = node.use(
    "orders",
    workflow((step) =>
      step.call("take", slow.get("tea"), "take").catch(() => "sold out")
    ),
  );
  const id = await orders.start();
  await causeOf(orders.result(id));
  assertEquals(failures, [["run", id, undefined]]);
  assertStringIncludes(log.of("warn").join(), "is async");
});

Deno.test("a child gets its arguments as they were at the call, also if it waits for room", async () => {
  class Echo extends KeyedObject {
    echo(page: number[]): number[] {
      return page;
    }
  }
  using clock = testClock();
  await using node = nodeOf();
  const echoes = node.use("echoes", objects(Echo));
  const queue = node.use("queue", jobs<number[], number[]>({ maxJobs: 1 }));
  queue.work((page) => page);
  const child = node.use("child", workflow((_, page: number[]) => page));
  const pages = node.use(
    "pages",
    workflow((step) => {
      const [page, options] = [[0], { id: "" }];
      return Promise.all([1, 2, 3].flatMap((n) => {
        [page[0], options.id] = [n, `child ${n}`];
        return [
          step.call("method", echoes.get("a"), "echo", page),
          step.call("job", queue, page),
          step.call("run", child, page, options),
        ];
      }));
    }),
  );
  const id = await pages.start();
  await clock.advance(MINUTE);
  assertEquals((await pages.result(id)).join(""), "111222333");
});

Deno.test("a failed child keeps its step ids at a retry, unless it is gone and starts again", async () => {
  using clock = testClock();
  await using node = nodeOf();
  const ids = new Set<string>();
  const sales = node.use(
    "sales",
    workflow((step) =>
      step.do("charge", ({ id }) => {
        ids.add(id);
        throw new Error("declined");
      }), { attempts: 1, keepFailed: DAY }),
  );
  const orders = node.use(
    "orders",
    workflow((step) => step.call("sell", sales, undefined, { id: "a" })),
  );
  const id = await orders.start();
  const sizes = [];
  // The failed parent keeps its child beyond the child's own `keepFailed`.
  for (const fate of ["kept", "removed", "kept", "old"]) {
    await clock.advance(fate === "old" ? 2 * DAY : 0);
    if (fate === "removed") await sales.remove("a");
    await orders.retry(id, { restart: fate === "removed" });
    await causeOf(orders.result(id));
    sizes.push(ids.size);
  }
  assertEquals(sizes, [1, 2, 2, 2]);
});
