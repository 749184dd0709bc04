import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { AsyncLocalStorage } from "node:async_hooks";
import { createNode } from "@devts/devts";
import { Node } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { memoryStorage } from "@devts/node/storage";
import { simulatedParts } from "@devts/node/testing";
import { memory } from "@devts/transport/memory";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import { eventually, Log, turns } from "../../node/tests/_support.ts";
import { Cluster } from "./tests/_cluster.ts";
import {
  JobError,
  type JobHandler,
  type Jobs,
  jobs,
  type JobsOptions,
  PermanentError,
} from "./mod.ts";

/** Runs a check with a queue on one node. */
async function withJobs<R>(
  check: (queue: Jobs<number, R>, node: Node) => Promise<void>,
  options: Partial<JobsOptions> = {},
): Promise<void> {
  await using node = createNode({ cluster: "test", logLevel: "none" });
  const registers = memoryRegisters();
  const storage = memoryStorage();
  const queue = node.use(
    "queue",
    jobs<number, R>({ registers, storage, backoff: 1, ...options }),
  );
  await check(queue, node);
}

Deno.test("jobs() does each job once, and keeps its result", () =>
  withJobs<number>(async (queue) => {
    const done: number[] = [];
    const ids = await Promise.all([1, 2, 3].map((n) => queue.add(n)));
    queue.work((n) => {
      done.push(n);
      return 2 * n;
    });
    assertEquals(await Promise.all(ids.map((id) => queue.result(id))), [
      2,
      4,
      6,
    ]);
    assertEquals(done.sort(), [1, 2, 3]);
    assertEquals(await queue.counts(), {
      waiting: 0,
      running: 0,
      done: 3,
      failed: 0,
    });
    assertEquals((await queue.get(ids[0] ?? ""))?.result, 2);
  }));

Deno.test("an error of jobs() has the name of the queue", async () => {
  const node = createNode({ cluster: "test", logLevel: "none" });
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const mails = node.use("mails", jobs(options));
  await node.close();
  await assertRejects(() => mails.add(1), Error, 'Jobs "mails"');
});

Deno.test("jobs() adds no second job with the same id", () =>
  withJobs(async (queue) => {
    for (const n of [1, 2]) await queue.add(n, { id: "order 7" });
    assertEquals((await queue.get("order 7"))?.data, 1);
    assertEquals((await queue.counts()).waiting, 1);
  }));

Deno.test("jobs() warns if jobs wait and no node processes them", async () => {
  const logger = new Log();
  const network = new VirtualNetwork({ seed: 1, latency: 2 });
  const added = Promise.withResolvers<string>();
  const start = (machine: VirtualMachine): void => {
    const node = new Node({ ...simulatedParts(machine), logger });
    const registers = memoryRegisters();
    const storage = memoryStorage();
    const queue = node.use("mails", jobs({ registers, storage }));
    queue.add(1).then(added.resolve, added.reject);
  };
  network.machine("a", { start });
  await network.clock.settle(added.promise);
  await network.clock.passUntil(() => logger.of("warn").length > 0);
  assertStringIncludes(logger.of("warn")[0] ?? "", 'call work() of "mails"');
});

Deno.test("jobs() runs a job again until it succeeds, or has failed too often", () =>
  withJobs<string>(async (queue) => {
    queue.work((n, { attempt }) => {
      if (attempt <= n) throw new RangeError("not yet");
      return `run ${attempt}`;
    });
    assertEquals(await queue.result(await queue.add(2)), "run 3");
    const id = await queue.add(3);
    const error = await assertRejects(() => queue.result(id), JobError);
    // The handler's line follows.
    const start = `The job "${id}" has failed: RangeError: not yet\n    at `;
    assertStringIncludes(error.message, start);
    assertStringIncludes(error.message, "jobs_test.ts");
    assert(!error.message.includes("worker.ts"), error.message);
    const [failed] = await Array.fromAsync(queue.list("failed"));
    assertEquals([failed?.id, failed?.data, failed?.attempts], [id, 3, 3]);
    assertEquals(await queue.retry(id), true);
    await assertRejects(() => queue.result(id), JobError);
  }));

Deno.test("jobs() does a job once whose result cannot be stored, and says what to return", async () => {
  const logger = new Log();
  await using node = createNode({ cluster: "test", logger });
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const mails = node.use("mails", jobs<string, unknown>(options));
  let sent = 0;
  mails.work(() => {
    sent++;
    return new Response("sent");
  });
  const id = await mails.add("ada");
  const { message } = await assertRejects(() => mails.result(id), JobError);
  assertStringIncludes(message, "it has run, but its result cannot be stored");
  assertStringIncludes(message, "`await response.text()`; return data or not");
  assertStringIncludes(
    logger.of("warn").join(),
    message.split("has failed: ")[1] ?? "",
  );
  assertMatch(
    logger.of("warn").join(),
    /its handler is that of work\(\)\n +at .*_test.ts/,
  );
  assertEquals([sent, (await mails.get(id))?.attempts], [1, 1]);
});

Deno.test("the log says once that a job has failed, at its last run", async () => {
  const logger = new Log();
  await using node = createNode({ cluster: "test", logger });
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const mails = node.use("mails", jobs({ ...options, backoff: 1 }));
  mails.work(() => {
    throw new Error("no route");
  });
  const id = await mails.add("ada", { id: "one" });
  await assertRejects(() => mails.result(id), JobError);
  const failed = logger.of("warn").filter((line) =>
    line.includes("has failed")
  );
  assertEquals(failed.length, 1);
  assertStringIncludes(
    failed[0] ?? "",
    'the job "one" has failed: it threw in attempt 3: no route',
  );
});

Deno.test("result() of jobs() resolves after the queue had rested for minutes", async () => {
  const cluster = await Cluster.start("Ax");
  const { clock } = cluster;
  cluster.work("x", 10);
  let result = "";
  cluster.queue("x").add("job", { delay: 300_000 })
    .then((id) => cluster.queue("x").result(id))
    .then((found) => void (result = found));
  await clock.pass(299_000);
  assertEquals(result, "");
  await clock.pass(2_000);
  assertEquals(result, "x");
});

Deno.test("a job without data gets undefined, and so does its result", async () => {
  await using node = createNode({ cluster: "test", logLevel: "none" });
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const mails = node.use(
    "mails",
    jobs<{ to?: string } | null | undefined, unknown>(options),
  );
  mails.work((data) => {
    if (data === null) return null;
    const { to = "all" } = data ?? {};
    return data === undefined ? undefined : to;
  });
  const results = [undefined, null, {}].map(async (data) =>
    await mails.result(await mails.add(data))
  );
  assertEquals(await Promise.all(results), [undefined, null, "all"]);
});

Deno.test("jobs() shows the progress of a job, and runs as many as it may", () =>
  withJobs(async (queue) => {
    const begun = Promise.withResolvers<void>();
    const gate = Promise.withResolvers<void>();
    let running = 0;
    let most = 0;
    const handler: JobHandler<number, void> = async (n, { progress }) => {
      most = Math.max(most, ++running);
      progress({ step: n });
      begun.resolve();
      await gate.promise;
      running--;
    };
    for (let n = 0; n < 2; n++) queue.work(handler);
    const ids: string[] = [];
    for (let n = 0; n < 9; n++) ids.push(await queue.add(n));
    await begun.promise;
    const [first = ""] = ids;
    let progress: unknown = null;
    await eventually(() => {
      queue.get(first).then((job) => progress = job?.progress);
      return progress !== null;
    });
    assertEquals(progress, { step: 0 });
    assertEquals((await queue.counts()).running, 3);
    gate.resolve();
    await Promise.all(ids.map((id) => queue.result(id)));
    assertEquals(most, 3);
  }, { concurrency: 3 }));

Deno.test("a call of jobs() that fails does not crash a process that does not await it", async () => {
  const node = createNode({ cluster: "test", logLevel: "none" });
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const mails = node.use("mails", jobs<number>(options));
  await node.close();
  const calls = [
    ...[mails.add(1), mails.get("1"), mails.result("1"), mails.counts()],
    ...[mails.cancel("1"), mails.retry("1"), mails.unschedule("1")],
  ];
  // A rejection that nobody handles would end this process.
  await turns(3);
  for (const call of calls) await assertRejects(() => call);
});

Deno.test("jobs() begins with those of a higher priority, and respects the limits", () =>
  withJobs(async (queue) => {
    const order: number[] = [];
    let running = 0;
    let most = 0;
    const ids: string[] = [];
    for (const n of [1, 2, 3]) ids.push(await queue.add(n, { key: "ada" }));
    ids.push(await queue.add(4, { key: "bob", priority: 1 }));
    ids.push(await queue.add(5, { delay: 20 }));
    queue.work(async (n) => {
      order.push(n);
      if (n < 4) most = Math.max(most, ++running);
      await new Promise((resolve) => setTimeout(resolve, 1));
      if (n < 4) running--;
    });
    await Promise.all(ids.map((id) => queue.result(id)));
    assertEquals([order[0], most], [4, 1]);
    assertEquals(order.toSorted(), [1, 2, 3, 4, 5]);
    assertEquals(order.filter((n) => n < 4), [1, 2, 3]);
  }, { perKey: 1 }));

Deno.test("jobs() cancels a job that runs", () =>
  withJobs(async (queue) => {
    const begun = Promise.withResolvers<void>();
    queue.work((_, { signal }) => {
      begun.resolve();
      return new Promise<void>((_, reject) =>
        signal.addEventListener("abort", () => reject(signal.reason))
      );
    });
    const id = await queue.add(1);
    await begun.promise;
    assertEquals(await queue.cancel(id), true);
    await assertRejects(() => queue.result(id), JobError, "cancelled");
    assertEquals(await queue.cancel(id), false);
  }));

Deno.test("jobs() goes on with a key after one of its waiting jobs was cancelled", () =>
  withJobs<string>(async (queue) => {
    const begun = Promise.withResolvers<void>();
    const gate = Promise.withResolvers<void>();
    for (const n of [1, 2, 3]) await queue.add(n, { id: `${n}`, key: "ada" });
    queue.work(async (n) => {
      begun.resolve();
      if (n === 1) await gate.promise;
      return `did ${n}`;
    });
    await begun.promise;
    assertEquals(await queue.cancel("2"), true);
    gate.resolve();
    assertEquals(await queue.result("3"), "did 3");
  }));

Deno.test("jobs() does the most urgent job of a key next", () =>
  withJobs(async (queue) => {
    const begun = Promise.withResolvers<void>();
    const gate = Promise.withResolvers<void>();
    const order: number[] = [];
    queue.work(async (n) => {
      order.push(n);
      begun.resolve();
      await gate.promise;
    });
    const key = "ada";
    const ids = [await queue.add(1, { key })];
    await begun.promise;
    for (const n of [2, 3]) ids.push(await queue.add(n, { key }));
    ids.push(await queue.add(4, { key, priority: 1 }));
    gate.resolve();
    await Promise.all(ids.map((id) => queue.result(id)));
    assertEquals(order, [1, 4, 2, 3]);
  }));

Deno.test("jobs() carries data and results that are longer than a message together", () =>
  withJobs<Uint8Array | (() => void)>(async (queue) => {
    const add = (bytes: Uint8Array): Promise<string> =>
      Reflect.apply(queue.add, queue, [bytes]);
    queue.work((n) => {
      const data: unknown = n;
      assert(data instanceof Uint8Array);
      if (data.length === 1) return () => {}; // no data
      return new Uint8Array(data[0] === 0 ? data.length : 2_000_000);
    });
    const long = new Uint8Array(600_000);
    const ids = await Promise.all(Array.from({ length: 12 }, () => add(long)));
    for (const id of ids) {
      const result = await queue.result(id);
      assert(result instanceof Uint8Array && result.length === long.length);
    }
    const failed = await Promise.all(
      [[1], [1, 2]].map((bytes) => add(new Uint8Array(bytes))),
    );
    for (const id of failed) {
      await assertRejects(() => queue.result(id), JobError);
    }
    await assertRejects(
      () => add(new Uint8Array(1_100_000)),
      RangeError,
      "its data takes",
    );
  }, { attempts: 1 }));

Deno.test("jobs() lists all jobs in a state", () =>
  withJobs(async (queue) => {
    const ids: string[] = [];
    for (let n = 0; n < 450; n++) ids.push(await queue.add(n));
    const waiting = await Array.fromAsync(queue.list("waiting"));
    assertEquals(waiting.map(({ id }) => id), ids);
  }));

Deno.test("jobs() refuses jobs above its limit, and malformed options", () =>
  withJobs(async (queue) => {
    await queue.add(1);
    await assertRejects(() => queue.add(2), JobError, "the queue is full");
    await assertRejects(
      () => queue.schedule("night", "0 25 * * *", { data: 1 }),
      TypeError,
      'Cannot schedule "0 25 * * *"',
    );
    assertThrows(() => jobs({ attempts: 0 }), RangeError, "attempts");
    const node = new Node(simulatedParts(new VirtualNetwork().machine("a")));
    const text = { registers: memoryRegisters(), storage: "jobs.db" as never };
    const use = (): unknown => node.use("queue", jobs(text));
    assertThrows(use, TypeError, 'pass sqlite("jobs.db")');
    await assertRejects(() => queue.add(1, { id: "" }), TypeError, "its id");
    for (const wrong of [{ priority: NaN }, { delay: -1 }]) {
      await assertRejects(() => queue.add(1, wrong), RangeError, "a number");
    }
  }, { maxJobs: 1 }));

Deno.test("jobs() gives the unfinished jobs of a closed node to others, and keeps the results of finished ones", async () => {
  type Result = string | undefined;
  const registers = memoryRegisters();
  const storage = memoryStorage();
  const start = (node: Node): Jobs<number, Result> =>
    node.use("queue", jobs<number, Result>({ registers, storage }));
  const options = { cluster: "test", id: "one", logLevel: "none" } as const;
  const ids: string[] = [];
  {
    await using node = createNode(options);
    const begun = [1, 2, 3, 4].map(() => Promise.withResolvers<void>());
    const aborted = Promise.withResolvers<undefined>();
    const queue = start(node);
    queue.work((n, context) => {
      begun[n - 1]?.resolve();
      if (n === 4) return aborted.promise; // never looks at its signal
      const { signal } = context;
      return new Promise((resolve, reject) =>
        signal.addEventListener("abort", () => {
          aborted.resolve(undefined);
          if (n === 1) reject(signal.reason);
          else resolve(n === 2 ? "a part" : undefined);
        })
      );
    });
    for (const n of [1, 2, 3, 4]) ids.push(await queue.add(n));
    await Promise.all(begun.map(({ promise }) => promise));
  }
  await using node = createNode(options);
  const queue = start(node);
  queue.work((n, { attempt }) => `job ${n}, run ${attempt}`);
  assertEquals(await Promise.all(ids.map((id) => queue.result(id))), [
    ...["job 1, run 1", "job 2, run 1", "job 3, run 1", undefined],
  ]);
});

Deno.test("jobs() needs a single partition for each queue, and all servers own some", async () => {
  await using stack = new AsyncDisposableStack();
  const registers = memoryRegisters();
  const transport = memory();
  const queues: Jobs<number, number>[][] = [];
  for (const id of ["a", "b", "c"]) {
    const node = stack.use(
      createNode({ cluster: "test", id, transport, logLevel: "none" }),
    );
    await node.listen(`memory://${id}`);
    if (id !== "a") await node.join("memory://a", "memory://b");
    const options = { registers, copies: 3, storage: memoryStorage() };
    queues.push(
      Array.from(
        { length: 30 },
        (_, i) => node.use(`queue ${i}`, jobs<number, number>(options)),
      ),
    );
  }
  await Promise.all(queues.flat().map(({ ready }) => ready));
  const first = queues[0] ?? [];
  const ids = await Promise.all(first.map((queue) => queue.add(1)));
  assertEquals(ids.length, 30);
  const owned = (): number[] =>
    queues.map((own) =>
      own.reduce((sum, { counters }) => sum + counters.ownedPartitions, 0)
    );
  // A queue has no owner during a handoff.
  await eventually(() => owned().reduce((sum, count) => sum + count) === 30);
  assert(Math.max(...owned()) < 30, `${owned()}`);
});

Deno.test("jobs() adds a job at each time of a schedule", () =>
  withJobs(async (queue) => {
    const { promise, resolve } = Promise.withResolvers<string>();
    queue.work((n, { id }) => n === 7 && resolve(id));
    await queue.schedule("often", "* * * * * *", { data: 7 });
    assertEquals(
      new Date((await promise).replace("often@", "")).getMilliseconds(),
      0,
    );
    await queue.unschedule("often");
  }));

Deno.test("jobs() needs no options for a schedule of jobs without data", async () => {
  await using node = createNode({ cluster: "test", logLevel: "none" });
  const around = { registers: memoryRegisters(), storage: memoryStorage() };
  const queue = node.use("queue", jobs<string | undefined>(around));
  const { promise, resolve } = Promise.withResolvers<void>();
  queue.work(() => resolve());
  await queue.schedule("often", "* * * * * *");
  await promise;
  const numbers = node.use("numbers", jobs<number>(around));
  // @ts-expect-error These jobs have data.
  const _wrong = (): unknown => numbers.schedule("often", "* * * * * *");
});

Deno.test("calls of BullMQ in plain JavaScript lead to those of jobs()", () =>
  withJobs(async (queue) => {
    for (const state of [["completed"], [], ["toString"]]) {
      assertThrows(
        () => Reflect.apply(queue.list, queue, state),
        TypeError,
        "the state is one of waiting, running, done, failed, ready, delayed, cancelled, not",
      );
    }
    for (const others of [[{ id: "u7" }, { attempts: 5 }], [{ to: "ada" }]]) {
      await assertRejects(
        () => Reflect.apply(queue.add, queue, ["welcome", ...others]),
        TypeError,
        "add(data, options) takes no name",
      );
    }
    assertEquals((await queue.counts()).waiting, 0);
  }));

Deno.test("schedule() waits for servers that start a minute later", async () => {
  const cluster = await Cluster.start("ABC");
  const { clock } = cluster;
  cluster.crash("BC");
  let isStored = false;
  const stored = cluster.queue("A").schedule("often", "* * * * *", { data: "" })
    .then(() => void (isStored = true));
  await clock.pass(60_000);
  assert(!isStored);
  cluster.restart("BC");
  await clock.settle(stored);
});

Deno.test("jobs() asks nothing of nodes without the queue", async () => {
  const network = new VirtualNetwork();
  const { clock } = network;
  const nodes = ["a", "b"].map((id) =>
    new Node(simulatedParts(network.machine(id)))
  );
  const [host, other] = nodes;
  assert(host && other);
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const queue = host.use("queue", jobs({ ...options, copies: 1 }));
  await clock.settle(host.listen("virtual://a"));
  await clock.settle(other.join("virtual://a"));
  await clock.settle(queue.ready);
  await clock.pass(2_000);
  assertEquals([host.members.size, other.counters.unhandled], [1, 0]);
  await clock.settle(Promise.all(nodes.map((node) => node.close())));
});

Deno.test("a handler sees the async context of no request", () =>
  withJobs<string>(async (queue) => {
    const request = new AsyncLocalStorage<string>();
    request.run("first", () => queue.work(() => request.getStore() ?? "none"));
    const seen = ["ada", "bob"].map((user) =>
      request.run(user, async () => await queue.result(await queue.add(1)))
    );
    assertEquals(await Promise.all(seen), ["none", "none"]);
  }));

Deno.test("the id and the error of a job stay text in the log, and the error has a limit in bytes", async () => {
  const logger = new Log();
  await using node = createNode({
    cluster: "test",
    logger,
    storage: memoryStorage(),
  });
  const mails = node.use("mails", jobs({ attempts: 1 }));
  mails.work(() => {
    throw new Error(`\uFEFF\x1b[2J\nINFO forged${"😀".repeat(1_000)}`);
  });
  const id = await mails.add(1, { id: 'a"\nINFO forged' });
  await assertRejects(() => mails.result(id), JobError);
  const log = logger.of("warn").join("\n");
  assertStringIncludes(log, 'the job "a\\"\\nINFO forged" has failed');
  assert(!log.includes("\x1b") && !log.includes("\nINFO"));
  const { error = "" } = await mails.get(id) ?? {};
  assert(
    error.includes("😀\n") && error.isWellFormed() &&
      new TextEncoder().encode(error).length <= 1_000,
  );
});

Deno.test("instanceof accepts the errors of another copy of the module, but not those of a base class", async () => {
  const other:
    & typeof import("./errors.ts")
    & typeof import("../work/attempts/errors.ts") = {
      ...await import(`${import.meta.resolve("./errors.ts")}?copy`),
      ...await import(
        `${import.meta.resolve("../work/attempts/errors.ts")}?copy`
      ),
    };
  class Bounced extends PermanentError {}
  assert(
    other.JobError !== JobError &&
      new other.JobError("1", "") instanceof JobError,
  );
  assert(
    new Bounced() instanceof other.PermanentError &&
      new Bounced() instanceof Bounced,
  );
  assert(
    !(new PermanentError() instanceof Bounced) &&
      !(new Error() instanceof JobError),
  );
});

Deno.test("an option from the environment is refused with its name, and shown as a string", () =>
  withJobs(async (queue) => {
    const five = "5" as never;
    const wanted = 'not "5", which is a string';
    for (
      const name of ["delay", "priority", "attempts", "backoff", "runTimeout"]
    ) {
      await assertRejects(
        () => queue.add(1, { [name]: five }),
        RangeError,
        wanted,
      );
    }
    assertThrows(
      () => queue.work(() => {}, { concurrency: five }),
      RangeError,
      wanted,
    );
    assertThrows(
      () => jobs({ rate: { limit: five, window: 1 } }),
      RangeError,
      wanted,
    );
    const data = 1;
    await assertRejects(
      () => queue.schedule("a", undefined as never, { data }),
      TypeError,
      "cron expression",
    );
    for (const name of ["missed", "overlap"]) {
      await assertRejects(
        () => queue.schedule("a", "0 2 * * *", { data, [name]: "all" }),
        TypeError,
        name,
      );
    }
  }));
