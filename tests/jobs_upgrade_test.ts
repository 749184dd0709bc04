/** A queue with a real node of 0.3.0: no option is silently ignored, whichever version owns the queue. */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { createNode } from "@devts/devts";
import {
  JobError,
  jobs,
  type JobsOptions,
  PermanentError,
  RetryLater,
} from "@devts/devts/jobs";
import { sqlite } from "@devts/node/storage/sqlite";
import { tinyJobs } from "../devts/jobs/tests/_database_cluster.ts";
import { eventually, Log } from "../node/tests/_support.ts";
import { ObjectsProcess } from "./harness/objects_process.ts";
import { checkoutOf } from "./harness/released.ts";

const root = await checkoutOf("0.3.0");
const newer = await checkoutOf("0.4.0");
const voters = ["server"];

/** Starts a node that stores nothing, and joins a server. */
async function client(
  stack: AsyncDisposableStack,
  address: string,
  options: JobsOptions = {},
) {
  const logger = new Log();
  const node = stack.use(createNode({ cluster: "test", logger }));
  await node.join(address);
  return {
    logger,
    queue: node.use("doubles", jobs<number, number>({ voters, ...options })),
  };
}

/** Starts the only server in version 0.3.0. Its worker doubles numbers. */
async function oldServer(
  stack: AsyncDisposableStack,
  file: string,
  at = "tcp://127.0.0.1:0",
) {
  assert(root !== null);
  const server = stack.use(
    new ObjectsProcess({ id: "server", voters, file, hasJobs: true }, [], root),
  );
  return { server, address: String(await server.order("listen", at)) };
}

async function fileOf(stack: AsyncDisposableStack): Promise<string> {
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  return `${folder}/server.db`;
}

Deno.test({
  name:
    "an owner of 0.3.0 takes plain jobs, refuses the rest with the cause, and all works once it is upgraded",
  ignore: root === null,
  async fn() {
    await using stack = new AsyncDisposableStack();
    const file = await fileOf(stack);
    const { server, address } = await oldServer(stack, file);
    const { queue } = await client(stack, address);
    // These calls start before the node knows the version of the owner.
    const early = assertRejects(
      () => queue.add(1, { attempts: 5 }),
      JobError,
      "0.3.0",
    );
    const ids = await Promise.all(
      Array.from(
        { length: 1_200 },
        (_, n) => queue.add(n, { delay: 3_600_000 }),
      ),
    );
    await early;
    assertEquals(
      await Array.fromAsync(queue.list("waiting"), ({ id }) => id),
      ids,
    );
    assertEquals(await queue.result(await queue.add(21)), 42);
    const [id = ""] = ids;
    const calls: (() => Promise<unknown>)[] = [
      () => queue.add(1, { id, replace: true }),
      () => queue.add(1, { backoff: 5 }),
      () => queue.add(1, { runTimeout: 5 }),
      () => queue.addMany([{ data: 1 }, { data: 2 }]),
      () => queue.pause(),
      () => queue.retry(id, { data: 2 }),
      () => queue.update(id, { delay: 0 }),
      () => queue.remove(id),
      () => queue.schedule("often", "0 2 * * *", { data: 1, overlap: "skip" }),
      () => queue.schedules(),
      () => Array.fromAsync(queue.list("waiting", { newestFirst: true })),
    ];
    for (const call of calls) {
      await assertRejects(
        call,
        JobError,
        "a node of devts 0.3.0 owns the queue",
      );
    }
    assertEquals((await queue.counts()).waiting, ids.length);
    const limited = await client(stack, address, {
      rate: { limit: 1, window: 1_000 },
    });
    await eventually(() =>
      limited.logger.of("warn").join().includes("does not enforce its rate")
    );

    await queue.cancel(id);
    await server[Symbol.asyncDispose]();
    const upgraded = stack.use(
      createNode({ cluster: "test", id: "server", logLevel: "none" }),
    );
    upgraded.use("doubles", jobs({ voters, storage: sqlite(file) }));
    await upgraded.listen(address);
    await queue.pause();
    const { delayed, cancelled, failed, paused } = await queue.stats();
    assertEquals([delayed, cancelled, failed, paused], [
      ids.length - 1,
      1,
      0,
      true,
    ]);
  },
});

Deno.test({
  name:
    "after a rollback to 0.3.0, the rows still open, and workers say what is not enforced",
  ignore: root === null,
  async fn() {
    await using stack = new AsyncDisposableStack();
    const file = await fileOf(stack);
    const node = stack.use(
      createNode({ cluster: "test", id: "server", logLevel: "none" }),
    );
    node.use(
      "doubles",
      jobs({
        voters,
        storage: sqlite(file),
        rate: { limit: 100, window: 1_000 },
      }),
    );
    const address = await node.listen("tcp://127.0.0.1:0");
    const { queue, logger } = await client(stack, address);
    const gate = Promise.withResolvers<void>();
    stack.defer(() => gate.resolve());
    const work = queue.work(async (n) => {
      await gate.promise;
      throw n === 1 ? new PermanentError("never") : new RetryLater(1);
    });
    const [permanent = "", later = ""] = await queue.addMany([{
      data: 1,
      attempts: 9,
    }, { data: 2 }]);
    await eventually(() => work.running === 2);
    await queue.pause();
    await node.close();
    await oldServer(stack, file, address);
    await eventually(() =>
      logger.of("warn").join().includes("does not enforce its pause")
    );
    assertEquals((await queue.counts()).running, 2);
    gate.resolve();
    await assertRejects(() => queue.result(permanent), JobError, "never");
    // The worker of 0.3.0 gets the retry.
    assertEquals(await queue.result(later), 4);
    assertStringIncludes(
      logger.of("warn").join(),
      "RetryLater, which counts as an ordinary error",
    );
  },
});

Deno.test({
  name: "retryAll and promoteAll work with an owner of 0.4.0, which lacks them",
  ignore: newer === null,
  async fn() {
    assert(newer !== null);
    await using stack = new AsyncDisposableStack();
    const options = {
      id: "server",
      voters,
      file: await fileOf(stack),
      hasJobs: true,
    };
    const server = stack.use(new ObjectsProcess(options, [], newer));
    const address = await server.order("listen", "tcp://127.0.0.1:0");
    const { queue } = await client(stack, String(address));
    const inputs = ["a", "b", "c"].map((id) => ({ id, data: 1, delay: 1e7 }));
    await queue.addMany(inputs);
    assertEquals([await queue.retryAll(), await queue.promoteAll()], [0, 3]);
    assertEquals(await queue.result("c"), 2);
  },
});

Deno.test({
  name:
    "a long queue survives a rollback to 0.4.0, whose owner does not get the workers of a ratePerKey",
  ignore: newer === null,
  async fn() {
    assert(newer !== null);
    await using stack = new AsyncDisposableStack();
    const file = await fileOf(stack);
    const options = { ratePerKey: { limit: 100, window: 1_000 } };
    const upgraded = async (at: string) => {
      const node = stack.use(
        createNode({ cluster: "test", id: "server", logLevel: "none" }),
      );
      node.use(
        "doubles",
        tinyJobs({ voters, storage: sqlite(file), ...options }),
      );
      return { node, address: await node.listen(at) };
    };
    const { node, address } = await upgraded("tcp://127.0.0.1:0");
    const { queue, logger } = await client(stack, address, options);
    const inputs = Array.from({ length: 60 }, (_, n) => ({
      id: `${n}`,
      data: n,
      key: `${n % 2}`,
      delay: n < 30 ? 0 : 1e7,
    }));
    for (const input of inputs) await queue.addMany([input]);
    await node.close();

    const old = stack.use(
      new ObjectsProcess(
        { id: "server", voters, file, hasJobs: true },
        [],
        newer,
      ),
    );
    await old.order("listen", address);
    await eventually(() =>
      logger.of("warn").join().includes("does not enforce its ratePerKey")
    );
    const started: number[] = [];
    queue.work((n) => (started.push(n), 2 * n));
    // The worker of 0.4.0 runs the jobs, and knows no indexes.
    assertEquals([await queue.result("28"), await queue.result("29")], [
      56,
      58,
    ]);
    assert(await queue.cancel("30"));
    await queue.add(60, { id: "60", key: "0", delay: 1e7 });
    assertEquals(started, []);
    await old.kill();

    await upgraded(address);
    await queue.counts();
    await eventually(() => queue.stats().then(({ delayed }) => delayed === 30));
    assertEquals(await queue.promoteAll(), 30);
    await Promise.all([queue.result("59"), queue.result("60")]);
    assertEquals(started.sort(), Array.from({ length: 30 }, (_, n) => 31 + n));
  },
});
