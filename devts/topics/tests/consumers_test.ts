/** Consumers on one node: order, retries, dead letters and batches. */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { testClock } from "@devts/devts/testing";
import { eventually } from "../../../node/tests/_support.ts";
import {
  type MessageContext,
  PermanentError,
  RetryLater,
  type Topic,
} from "../mod.ts";
import {
  assertRefuses,
  consumerOf,
  DAY,
  fill,
  MINUTE,
  type Numbered,
  range,
  started,
} from "./_support.ts";

/** The numbers that a consumer has handled, by key. */
class Handled {
  count = 0;
  readonly #byKey = new Map<string, number[]>();

  add(key: string, n: number): void {
    const all = this.#byKey.get(key) ?? [];
    this.#byKey.set(key, all);
    all.push(n);
    this.count++;
  }

  /** Checks that each key had its messages once and in order, and that there were `count`. */
  check(count: number): void {
    for (const all of this.#byKey.values()) {
      assertEquals(all, [...new Set(all)].sort((a, b) => a - b));
    }
    assertEquals(this.count, count);
  }
}

/** Publishes numbers, each with one of three keys. */
async function publishShort(to: Topic<number>, end: number): Promise<void> {
  for (let first = 0; first < end; first += 1_000) {
    const numbers = range(first, Math.min(end, first + 1_000));
    await to.publishMany(numbers.map((n) => ({ data: n, key: `k${n % 3}` })));
  }
}

Deno.test("workers share a consumer, and retries keep the order of each key", async () => {
  using clock = testClock();
  await using one = await started<Numbered>();
  const { events } = one;
  await fill(events, 0, 1_000);
  const [index, billing] = [new Handled(), new Handled()];
  const workers = new Set<number>();
  for (const worker of range(0, 3)) {
    events.consume("index", async ([n], { key, attempt }) => {
      await null;
      workers.add(worker);
      if (n % 97 === 0 && attempt < 3) throw new Error("not yet");
      index.add(key, n);
    }, { concurrency: 2 });
  }
  one.consume("billing", ([n], { key }) => billing.add(key, n));
  await clock.advance(0);
  billing.check(1_000);
  await clock.advance(MINUTE);
  index.check(1_000);
  assertEquals(workers.size, 3);
});

Deno.test("backoff doubles, RetryLater is no attempt, and PermanentError is the last", async () => {
  using clock = testClock(0);
  await using one = await started<string>();
  const { events } = one;
  const runs: string[] = [];
  one.consume("mail", (text, { attempt }) => {
    runs.push(`${text} ${attempt} at ${Date.now()}`);
    if (text === "never") throw new PermanentError("no address");
    if (text === "often") throw new Error("down");
    if (Date.now() < DAY) throw new RetryLater(DAY);
  }, { attempts: 3, backoff: 2_000, backoffJitter: 0 });
  await events.publishMany(
    ["never", "often", "later"].map((data) => ({ data })),
  );
  await clock.advance(1_000);
  const { retrying, failed, lag } = await consumerOf(events);
  assertEquals([retrying, failed, lag], [2, 1, 2]);
  await clock.advance(DAY);
  assertEquals(runs, [
    "never 1 at 0",
    "often 1 at 0",
    "later 1 at 0",
    "often 2 at 2000",
    "often 3 at 6000",
    `later 1 at ${DAY}`,
  ]);
});

Deno.test("a dead letter lets its key continue, outlasts retention, and can be retried or discarded", async () => {
  using clock = testClock();
  await using one = await started<number>({ maxAge: DAY });
  const { events, log } = one;
  const handled: number[] = [];
  let isBroken = true;
  one.consume("index", (n) => {
    if (isBroken && n < 3) throw new Error(`poison ${n}`);
    handled.push(n);
  }, { attempts: 2 });
  await events.publishMany(range(0, 4).map((data) => ({ data, key: "ada" })));
  await clock.advance(2 * DAY);
  assertEquals([handled, (await events.stats()).start], [[3], 4]);
  assertStringIncludes(
    log.of("warn").join(),
    'message 0 of the consumer "index" has failed',
  );
  const index = events.consumer("index");
  const dead = await Array.fromAsync(index.failed());
  assertEquals(dead.map(({ data }) => data), [0, 1, 2]);
  assertEquals(
    [dead[1]?.position, dead[1]?.key, dead[1]?.attempts],
    [1, "ada", 2],
  );
  assertStringIncludes(dead[1]?.error ?? "", "poison 1");
  assertEquals(await index.retry(0), 1);
  await clock.advance(MINUTE);
  assertEquals((await consumerOf(events)).failed, 3);
  isBroken = false;
  assertEquals([await index.discard(1), await index.retry()], [1, 2]);
  await clock.advance(0);
  assertEquals([handled, (await consumerOf(events)).failed], [[3, 0, 2], 0]);
});

Deno.test("a message that finds no room among the dead letters is kept, and retried", async () => {
  using clock = testClock();
  await using one = await started<Uint8Array>();
  const { events, log } = one;
  let isBroken = true;
  one.consume("index", () => {
    if (isBroken) throw new PermanentError("poison");
  });
  for (let i = 0; i < 22; i++) {
    await events.publish(new Uint8Array(2 ** 23 / 20));
  }
  await clock.advance(0);
  const { failed, retrying } = await consumerOf(events);
  assertEquals([failed, retrying], [20, 2]);
  assertStringIncludes(log.of("warn").join(), "dead letters of the consumer");
  isBroken = false;
  await clock.advance(MINUTE);
  assertEquals((await consumerOf(events)).lag, 0);
});

Deno.test("a failing message holds only its key, however many wait behind it", async () => {
  using clock = testClock();
  await using one = await started<number>();
  const { events } = one;
  await publishShort(events, 45_000);
  const handled = new Handled();
  let isBroken = true;
  one.consume("index", (n, { key }) => {
    if (n === 3 && isBroken) throw new Error("poison");
    handled.add(key, n);
  });
  await clock.advance(MINUTE);
  handled.check(30_001);
  const { position, lag, error } = await consumerOf(events);
  assertEquals([position, lag], [3, 14_999]);
  assertStringIncludes(error, "poison");
  isBroken = false;
  await clock.advance(2 * MINUTE);
  handled.check(45_000);
  assertEquals((await consumerOf(events)).position, 45_000);
});

Deno.test("a hanging message holds only its key", async () => {
  await using one = await started<number>();
  const { events } = one;
  await publishShort(events, 45_000);
  const handled = new Handled();
  const end = Promise.withResolvers<void>();
  one.consume("index", async (n, { key }) => {
    if (n === 3) await end.promise;
    handled.add(key, n);
  });
  await eventually(() => handled.count === 30_001);
  end.resolve();
  await eventually(async () => (await consumerOf(events)).lag === 0);
  handled.check(45_000);
});

Deno.test("runTimeout aborts the signal, and counts as an attempt", async () => {
  await using one = await started<string>();
  const { events } = one;
  const signals: AbortSignal[] = [];
  one.consume("slow", (_, { signal }) => {
    signals.push(signal);
    return new Promise(() => {});
  }, { runTimeout: 5, attempts: 2, backoff: 0 });
  await events.publish("a");
  await eventually(async () =>
    (await events.stats()).consumers[0]?.failed === 1
  );
  assertEquals(signals.map(({ aborted }) => aborted), [true, true]);
});

Deno.test("a batch that throws is split until one message is at fault", async () => {
  using clock = testClock();
  await using one = await started<number>();
  const { events } = one;
  await publishShort(events, 1_000);
  const handled = new Handled();
  const sizes: number[] = [];
  one.consumeBatches("index", (messages) => {
    sizes.push(messages.length);
    if (messages.some(({ data }) => data === 500)) throw new Error("poison");
    for (const { key, data } of messages) handled.add(key, data);
  }, { batchSize: 64, attempts: 2 });
  await clock.advance(MINUTE);
  handled.check(999);
  const dead = await Array.fromAsync(events.consumer("index").failed());
  assertEquals(dead.map(({ data }) => data), [500]);
  assertEquals(Math.max(...sizes), 64);
  assert(sizes.length < 70, `${sizes}`);
});

Deno.test("a consumer begins at `from`, keeps its position, and can seek to a position or a time", async () => {
  using clock = testClock();
  await using one = await started<number>();
  const { events } = one;
  const handled: number[] = [];
  const run = async (): Promise<number[]> => {
    await using _ = events.consume("index", (n) => void handled.push(n), {
      from: "end",
    });
    await clock.advance(MINUTE);
    return handled.splice(0);
  };
  await events.publish(0);
  assertEquals(await run(), []);
  const time = new Date();
  await events.publishMany([{ data: 1 }, { data: 2 }]);
  assertEquals([await run(), await run()], [[1, 2], []]);
  const index = events.consumer("index");
  await index.seek(2, { repeat: true });
  assertEquals(await run(), [2]);
  await index.seek(time, { repeat: true });
  assertEquals(await run(), [1, 2]);
  await assertRefuses("diverged", index.seek(4));
  await assertRefuses("trimmed", events.consume("new", run, { from: 4 }).ready);
});

Deno.test("seek aborts a running handler, waits for it, and ignores its result", async () => {
  await using one = await started<number>();
  const { events } = one;
  const signals: AbortSignal[] = [];
  const ends = range(0, 2).map(() => Promise.withResolvers<true>());
  const worker = events.consume(
    "index",
    (_, { signal }) => ends[signals.push(signal) - 1]?.promise,
  );
  await events.publish(0);
  await eventually(() => signals.length === 1);
  await events.consumer("index").seek("start", { repeat: true });
  await eventually(() => signals[0]?.aborted === true);
  // By its second report after the abort, the worker would have got the message again.
  const { calls } = events.counters;
  await eventually(() => events.counters.calls >= calls + 2);
  assertEquals(signals.length, 1);
  ends[0]?.resolve(true);
  await eventually(() => signals.length === 2);
  assertEquals(worker.running, 1);
  assertEquals((await consumerOf(events)).lag, 1);
  ends[1]?.resolve(true);
  await eventually(async () => (await consumerOf(events)).lag === 0);
});

Deno.test("remove stops the workers, which would otherwise begin again", async () => {
  await using one = await started<number>();
  const { events, log } = one;
  await events.consume("index", () => {}).ready;
  assertEquals(await events.consumer("index").remove(), true);
  await eventually(() => log.of("warn").join().includes("it was removed"));
  assertEquals((await events.stats()).consumers, []);
  assertEquals(await events.consumer("index").remove(), false);
});

Deno.test("a disposal waits for a handler that a seek has aborted, and then the next worker starts", async () => {
  await using one = await started<number>();
  const { events } = one;
  const end = Promise.withResolvers<void>();
  const seen: string[] = [];
  const worker = events.consume("index", async (_, { signal }) => {
    signal.onabort = () => seen.push("aborted");
    await end.promise;
    seen.push("returned");
  });
  await events.publish(0);
  await eventually(() => worker.running === 1);
  await events.consumer("index").seek("start", { repeat: true });
  await eventually(() => seen.includes("aborted"));
  const disposed = Promise.resolve(worker[Symbol.asyncDispose]())
    .then(() => seen.push("disposed"));
  // These follow the last report of a worker that does not wait.
  for (const n of range(1, 5)) await events.publish(n);
  end.resolve();
  await disposed;
  assertEquals(seen, ["aborted", "returned", "disposed"]);
  one.consume("index", () => void seen.push("again"));
  await eventually(() => seen.includes("again"));
});

Deno.test("a drain lets a handler finish, and starts no further one", async () => {
  await using one = await started<number>();
  const { events, node } = one;
  const end = Promise.withResolvers<void>();
  const handled: number[] = [];
  const worker = events.consume("index", async (n) => {
    await end.promise;
    handled.push(n);
  });
  await events.publishMany(range(0, 3).map((data) => ({ data, key: "ada" })));
  await eventually(() => worker.running === 1);
  const drained = node.drain();
  end.resolve();
  assertEquals([await drained, handled], [true, [0]]);
  await assertRejects(() => events.publish(3), Error, "closed");
});

Deno.test("the log has the start and the cause of a long error", async () => {
  await using one = await started<number>();
  const { events, log } = one;
  one.consume("index", () => {
    const cause = new Error("the disk is full");
    throw new Error(`Failed query: ${"$1, ".repeat(100_000)}`, { cause });
  });
  await events.publish(0);
  await eventually(() => log.of("warn").length > 0);
  const [line = ""] = log.of("warn");
  assert(line.length < 2_000, `the line has ${line.length} characters`);
  assertStringIncludes(line, "Failed query");
  assertStringIncludes(line, "the disk is full");
});

Deno.test("a handler that awaits the disposal of its worker is reported", async () => {
  await using one = await started<number>({ lease: 1_000 });
  const { events, log } = one;
  const end = Promise.withResolvers<void>();
  const worker = events.consume(
    "index",
    (): Promise<void> =>
      Promise.race([worker[Symbol.asyncDispose](), end.promise]),
  );
  await events.publish(0);
  await eventually(() => log.of("warn").length > 0);
  assertStringIncludes(log.of("warn").join(), "handler of message 0");
  end.resolve();
  await worker[Symbol.asyncDispose]();
  assertEquals((await consumerOf(events)).lag, 0);
});

Deno.test("a generator, whose body would never run, acknowledges no message", async () => {
  await using one = await started<number>();
  const { events } = one;
  async function* handle(n: unknown): AsyncGenerator<unknown> {
    yield n;
  }
  const why = "a generator";
  assertThrows(() => events.consume("index", handle), TypeError, why);
  assertThrows(
    () => events.consumeBatches("index", function* () {}),
    TypeError,
    why,
  );
  one.consume("index", async (n) => handle(await n), { attempts: 1 });
  await events.publish(0);
  await eventually(async () => (await events.stats()).consumers[0]?.lag === 0);
  const [letter] = await Array.fromAsync(events.consumer("index").failed());
  assertStringIncludes(letter?.error ?? "", why);
});

Deno.test("a copy of a handler's context has its signal", async () => {
  await using one = await started<number>();
  await one.events.publish(0);
  const { signal } = await new Promise<MessageContext>((resolve) =>
    one.consume("index", (_, context) => resolve({ ...context }))
  );
  assert(signal instanceof AbortSignal);
});
