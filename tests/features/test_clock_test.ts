import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { coordination } from "@devts/devts/coordination";
import { jobs, RetryLater } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { rateLimit } from "@devts/devts/rate-limit";
import { sessions } from "@devts/devts/sessions";
import { memoryStorage } from "@devts/devts/storage";
import { testClock } from "@devts/devts/testing";
import { topic } from "@devts/devts/topics";
import { memory } from "@devts/devts/transport/memory";
import { workflow } from "@devts/devts/workflows";
import { TEST_TIME } from "@devts/node/internal";
import { turns } from "../../node/tests/_support.ts";

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const START = Date.UTC(2031, 0, 1);

/** Creates a node whose warnings go to `warnings`. */
function nodeOf(
  warnings: string[] = [],
  options: Partial<Parameters<typeof createNode>[0]> = {},
): Node {
  const note = (message: string): void => void warnings.push(message);
  return createNode({
    cluster: "test",
    transport: memory(),
    storage: memoryStorage(),
    logger: { debug() {}, info() {}, warn: note, error: note },
    ...options,
  });
}

class Timer extends KeyedObject {
  set(delay: number, times = 1): void {
    this.store.set("plan", [delay, times]);
    this.setAlarm(Date.now() + delay);
  }

  fired(): Date[] {
    return this.store.list("fired/");
  }

  override async onAlarm(): Promise<void> {
    await new Promise((resolve) => setTimeout(resolve, 2));
    this.store.append("fired/", new Date());
    const [delay = 0, times = 0] = this.store.get<number[]>("plan") ?? [];
    if (times > 1) this.set(delay, times - 1);
  }
}

Deno.test("a test clock stops Date until it is disposed", async () => {
  const before = Date.now();
  const Real = Date;
  {
    using clock = testClock(new Date(START));
    assertEquals(new Date().getTime(), START);
    await clock.advance(DAY);
    assertEquals(Date.now(), START + DAY);
    assertEquals(Date(), new Real(START + DAY).toString());
    assertEquals(new Date(5).getTime(), 5);
    assert(new Real() instanceof Date && new Date() instanceof Real);
    assertThrows(() => testClock(), Error, "the last one was not disposed");
    await assertRejects(() => clock.advance(-1), RangeError, "not -1");
    await assertRejects(() => clock.advance(NaN), RangeError);
  }
  assert(Date === Real && Date.now() >= before && Date.now() < START);
  const clock = testClock();
  clock[Symbol.dispose]();
  await assertRejects(() => clock.advance(1), Error, "it was disposed");
  assertThrows(() => testClock(new Date("soon")), RangeError);
});

Deno.test("alarms fire at their own times, and no earlier", async () => {
  using clock = testClock(START);
  await using node = nodeOf();
  const timer = node.use("timers", objects(Timer)).get("tea");
  await timer.set(DAY, 3);
  await clock.advance(DAY - 1);
  assertEquals(await timer.fired(), []);
  await clock.advance(2 * DAY + 1);
  const days = [1, 2, 3].map((n) => new Date(START + n * DAY));
  assertEquals(await timer.fired(), days);
});

Deno.test("a clock that starts after its node finds the alarms that are only stored", async () => {
  await using node = nodeOf();
  const timer = node.use("timers", objects(Timer)).get("tea");
  for (const round of [1, 2]) {
    await timer.set(DAY);
    using clock = testClock();
    await clock.advance(DAY + 1);
    assertEquals((await timer.fired()).length, round);
  }
});

Deno.test("delays, retries, schedules and the retention of jobs follow the clock", async () => {
  using clock = testClock(START);
  await using node = nodeOf();
  const queue = node.use(
    "mails",
    jobs<string>({ backoff: HOUR, backoffJitter: 0, keep: DAY }),
  );
  const runs: [string, number][] = [];
  queue.work((name, { attempt }) => {
    runs.push([name, (Date.now() - START) / HOUR]);
    if (name === "flaky" && attempt < 3) throw new Error("refused");
    if (name === "later" && Date.now() === START) {
      throw new RetryLater(5 * HOUR);
    }
  });
  const id = await queue.add("delayed", { delay: 30 * HOUR });
  await queue.add("flaky");
  await queue.add("later");
  await queue.schedule("report", "0 9 * * *", { data: "report" });
  await clock.advance(30 * HOUR);
  assertEquals(runs, [
    ["flaky", 0],
    ["later", 0],
    ["flaky", 1],
    ["flaky", 2],
    ["later", 5],
    ["report", 9],
    ["delayed", 30],
  ]);
  assertEquals((await queue.get(id))?.state, "done");
  await clock.advance(2 * DAY);
  assertEquals(await queue.get(id), null);
});

Deno.test("sessions and rate limits expire, and a lock stays", async () => {
  using clock = testClock();
  const warnings: string[] = [];
  await using node = nodeOf(warnings);
  const all = node.use("sessions", sessions());
  const rule = { limit: 1, window: HOUR };
  const limits = [
    node.use("stored", rateLimit({ ...rule, storage: memoryStorage() })),
    node.use("plain", rateLimit(rule)),
  ];
  const takes = (): Promise<boolean[]> =>
    Promise.all(limits.map(async (one) => (await one.take("ada")).isAllowed));
  await using lock = await node.use("locks", coordination()).lock("report");
  await all.create("7f3a", { user: "ada" }, DAY);
  assertEquals([await takes(), await takes()], [[true, true], [false, false]]);
  await clock.advance(DAY - 1);
  assertEquals(await all.get("7f3a"), { user: "ada" });
  assertEquals(await takes(), [true, true]);
  await clock.advance(DAY);
  assertEquals(await all.get("7f3a"), null);
  assert(!lock.signal.aborted);
  assertEquals(warnings, []);
});

Deno.test("a clock can start at 0", async () => {
  using clock = testClock(0);
  await using node = nodeOf();
  const times: number[] = [];
  const note = (): void => void times.push(Date.now());
  const timer = node.use("timers", objects(Timer)).get("a");
  const mails = node.use("mails", jobs<null>());
  const orders = node.use("orders", topic<null>());
  const naps = node.use(
    "naps",
    workflow(async (step, time: number) => {
      await step.do("before", note);
      await step.sleep("nap", time);
      await step.do("after", note);
    }),
  );
  mails.work(note);
  orders.consume("notes", note);
  await timer.set(0);
  await Promise.all([mails.add(null), orders.publish(null), naps.start(HOUR)]);
  await clock.advance(0);
  assertEquals([times, await timer.fired()], [[0, 0, 0], [new Date(0)]]);
  await clock.advance(DAY);
  assertEquals(times, [0, 0, 0, HOUR]);
});

Deno.test("a handler that waits for a later time is named before a test runner gives up", async () => {
  using clock = testClock(START);
  const warned = Promise.withResolvers<string>();
  const { resolve: warn } = warned;
  await using node = nodeOf([], {
    logger: { debug() {}, info() {}, warn, error: warn },
  });
  const mails = node.use("mails", jobs<null>());
  mails.work(async () => void await warned.promise);
  await mails.add(null, { id: "welcome" });
  await clock.advance(DAY);
  assertMatch(
    await warned.promise,
    /"welcome" of "mails" has not finished in 3 s/,
  );
});

Deno.test("a slow commit does not pass for a handler that waits", async () => {
  using clock = testClock(START);
  const warnings: string[] = [];
  const end = performance.now() + 3_500;
  const work = { busyWith: () => performance.now() < end ? "a commit" : null };
  TEST_TIME.work.set(work, {
    name: "mails",
    signal: new AbortController().signal,
    wallClock: Date.now,
    logger: { warn: (line) => warnings.push(line) },
  });
  await clock.advance(0).finally(() => TEST_TIME.work.delete(work));
  assertEquals(warnings, []);
});

Deno.test("a handler that blocks the process does not pass for one that waits", async () => {
  using clock = testClock(START);
  const warnings: string[] = [];
  await using node = nodeOf(warnings);
  const mails = node.use("mails", jobs<null>());
  mails.work(async () => {
    await turns(20);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3_100);
    await turns(20);
  });
  const id = await mails.add(null, { delay: HOUR });
  await clock.advance(HOUR);
  assertEquals((await mails.get(id))?.state, "done");
  assertEquals(warnings.filter((line) => line.includes("test clock")), []);
});

Deno.test("three servers pass a month without a failover or a warning", async () => {
  using clock = testClock(START);
  await using stack = new AsyncDisposableStack();
  const warnings: string[] = [];
  const transport = memory();
  const voters = ["a", "b", "c"];
  const nodes = voters.map((id) =>
    stack.use(nodeOf(warnings, { id, transport, voters }))
  );
  const queues = nodes.map((node) => node.use("mails", jobs<number>()));
  const join = await Promise.all(
    nodes.map((node) => node.listen(`memory://${node.id}`)),
  );
  await Promise.all(nodes.map((node) => node.join(...join)));
  await Promise.all(queues.map(({ ready }) => ready));
  const days: number[] = [];
  for (const queue of queues) {
    queue.work((day) => {
      assertEquals(Date.now(), START + day * DAY);
      days.push(day);
    });
  }
  const month = Array.from({ length: 30 }, (_, at) => at + 1);
  await queues[0]?.addMany(month.map((data) => ({ data, delay: data * DAY })));
  warnings.length = 0;
  await clock.advance(30 * DAY);
  assertEquals(days, month);
  assertEquals(warnings, []);
});

Deno.test("Temporal.Now follows the clock, and disposing it restores the globals", async () => {
  const globals = (): unknown[] => [
    Temporal.Now.instant,
    Math.random,
    crypto.randomUUID,
  ];
  const before = globals();
  {
    using clock = testClock(Date.UTC(2040, 0, 1));
    await clock.advance(3_600_000);
    const { Now } = Temporal;
    assertEquals(
      [
        Now.instant(),
        Now.zonedDateTimeISO().toInstant(),
        Now.plainDateTimeISO("+02:00"),
        Now.plainDateISO("-02:00"),
        Now.plainTimeISO("UTC"),
      ].map(String),
      [
        "2040-01-01T01:00:00Z",
        "2040-01-01T01:00:00Z",
        "2040-01-01T03:00:00",
        "2039-12-31",
        "01:00:00",
      ],
    );
  }
  assertEquals(globals(), before);
});
