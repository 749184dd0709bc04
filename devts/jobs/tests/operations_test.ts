/** Tests operations on many failed or waiting jobs, in virtual time. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { define, mount } from "../../define/mod.ts";
import { Cluster } from "./_cluster.ts";
import { JobError, type JobsOptions } from "../mod.ts";

async function start(options: JobsOptions = {}, ids = "Aw") {
  const cluster = await Cluster.start(ids, options);
  const { clock } = cluster;
  const queue = cluster.queue(ids.at(-1) ?? "");
  const wait = <T>(promise: Promise<T>): Promise<T> => clock.settle(promise);
  const waiting = (): Promise<string[]> =>
    wait(Array.fromAsync(queue.list("waiting"), ({ id }) => id));
  /** Lets all waiting jobs fail. */
  const fail = async (error: unknown = new Error("a bug")): Promise<void> => {
    const work = queue.work(() => Promise.reject(error), { concurrency: 100 });
    for (let open = 1; open > 0;) {
      const { waiting, running } = await wait(queue.counts());
      open = waiting + running;
    }
    await wait(Promise.resolve(work[Symbol.asyncDispose]()));
  };
  return { cluster, clock, queue, wait, waiting, fail };
}

function idsUpTo(length: number): string[] {
  return Array.from({ length }, (_, n) => String(n));
}

Deno.test("retryAll keeps the order in which jobs were added, also of those that were retried or changed", async () => {
  const { queue, wait, waiting, fail } = await start({ attempts: 1 });
  const ids = idsUpTo(1_100);
  await wait(
    queue.addMany([...ids, "cancelled"].map((id) => ({ id, data: id }))),
  );
  await wait(queue.cancel("cancelled"));
  await fail();
  await wait(queue.retry("0", { data: "corrected" }));
  await fail();
  assertEquals(await wait(queue.retryAll()), ids.length);
  assertEquals(await waiting(), ids);
  assertEquals(await wait(queue.retryAll()), 0);
});

Deno.test("promoteAll starts the jobs of a key in order, across a failover", async () => {
  const { cluster, clock, queue, wait } = await start({}, "ABCw");
  const ids = idsUpTo(2_100);
  await wait(
    queue.addMany(
      ids.map((id, n) => ({
        id,
        data: id,
        key: String(n % 100),
        delay: 1e9 - n,
      })),
    ),
  );
  const done: number[] = [];
  queue.work((id) => String(done.push(Number(id))), { concurrency: 100 });
  const promoted = queue.promoteAll();
  await clock.pass(3);
  await cluster.failOver();
  assertEquals(await wait(promoted), ids.length);
  await clock.passUntil(() => done.length === ids.length);
  assertEquals(
    done.filter((n) => n % 100 === 7),
    idsUpTo(21).map((n) => 100 * Number(n) + 7),
  );
});

Deno.test("a slow commit does not let the next attempts of a rate start with it", async () => {
  const rate = { limit: 2, window: 300 };
  const { cluster, clock, queue, wait } = await start({ rate }, "ABC");
  await wait(queue.counts());
  const owner =
    [..."ABC"].find((id) => cluster.queue(id).counters.ownedPartitions > 0) ??
      "";
  const own = cluster.queue(owner);
  const { begun } = cluster.work(owner, 1);
  await wait(own.addMany(idsUpTo(8).map((data) => ({ data }))));
  await clock.passUntil(() => begun.length === 4);
  // The commit of the next two takes longer than a window.
  await clock.pass(250);
  cluster.delay(200);
  await clock.pass(350);
  cluster.delay(2);
  await clock.passUntil(() => begun.length === 8);
  const gaps = begun.slice(rate.limit).map((at, n) => at - Number(begun[n]));
  assert(gaps.every((gap) => gap >= rate.window - 10), `${gaps}`);
});

Deno.test("an unknown field of a rate is refused", async () => {
  const rate = { limit: 1, window: 1_000, groupKey: "tenant" };
  const node = (await Cluster.start("A")).node("A");
  const mails = define.jobs("mails", () => {}, { rate });
  assertThrows(() => mount(node, { mails }), TypeError, "no option `groupKey`");
});

Deno.test("a long error keeps its causes, the end of its message, and its stack", async () => {
  const { queue, wait, fail } = await start({ attempts: 1 });
  const id = await wait(queue.add(""));
  const root = new Error("duplicate key");
  const cause = new Error(`driver ${"😀".repeat(900)} 23505`, { cause: root });
  await fail(
    new TypeError(`Failed query: ${"($1, $&), ".repeat(500)}end`, { cause }),
  );
  const { error = "" } = await wait(queue.get(id)) ?? {};
  assertMatch(
    error,
    /^TypeError: Failed query: .* … .*end: driver 😀+ … 😀+ 23505: duplicate key\n +at /u,
  );
  assert(new TextEncoder().encode(error).length <= 1_000);
});

Deno.test("a thousand failed jobs write a few messages, and one that counts the others", async () => {
  const { cluster, clock, queue, wait, fail } = await start({ backoff: 1 });
  await wait(queue.addMany(idsUpTo(1_000).map((data) => ({ data }))));
  await fail();
  await clock.pass(60_000);
  assertEquals(cluster.warnings("w").length, 11);
  assertMatch(
    cluster.warnings("w").at(-1) ?? "",
    /995 more jobs have failed, and 1995 more attempts .*: a bug$/,
  );
  await wait(queue.add("", { id: "next", attempts: 1 }));
  await fail();
  assertStringIncludes(cluster.warnings("w").at(-1) ?? "", '"next" has failed');
});

for (const isBlocked of [true, false]) {
  const cause = isBlocked ? "its event loop was blocked" : "it was cut off";
  Deno.test(`a worker that has lost its jobs says that ${cause}`, async () => {
    const cluster = await Cluster.start("ABCwx", { lease: 5_000 });
    await cluster.begin(cluster.work("w", 600_000));
    const other = cluster.work("x", 600_000);
    if (isBlocked) cluster.machine("w").pause();
    else cluster.cut("w");
    await cluster.clock.passUntil(() => other.begun.length > 0);
    if (isBlocked) cluster.machine("w").resume();
    else cluster.heal();
    const warning = (): string =>
      cluster.warnings("w").find((line) => line.includes("of this worker")) ??
        "";
    await cluster.clock.passUntil(() => warning() !== "");
    assertEquals(warning().includes("raise `lease`"), isBlocked, warning());
    assertEquals(warning().includes("could not reach the queue"), !isBlocked);
  });
}

Deno.test("the log shortens a long error", async () => {
  const { cluster, queue, wait, fail } = await start({ attempts: 1 });
  await wait(queue.add(""));
  await fail(new Error(`start ${"x".repeat(2_000_000)} end`));
  const [warning = ""] = cluster.warnings("w");
  assert(warning.length < 2_000, `it has ${warning.length} characters`);
  assertMatch(warning, /start x+ … x+ end/);
});

Deno.test("a generator function finishes no job, and a copy of the context has the signal", async () => {
  const { queue, wait } = await start({ attempts: 1 });
  const signals: unknown[] = [];
  const bodies = [function* () {}, async function* () {}];
  queue.work((n, context) => {
    signals.push({ ...context }.signal);
    return bodies[Number(n)]?.() as never;
  });
  for (const n of ["0", "1"]) {
    const id = await wait(queue.add(n));
    await assertRejects(() => wait(queue.result(id)), JobError, "has run, but");
  }
  assertEquals(signals.map((one) => one instanceof AbortSignal), [true, true]);
});

Deno.test("a worker whose answers were late does not say that others got the jobs that it has finished", async () => {
  const cluster = await Cluster.start("Aw", { lease: 3_000 });
  const { clock } = cluster;
  const worker = cluster.work("w", 500);
  await cluster.begin(worker);
  // Each call takes effect, and times out.
  cluster.delay(600);
  await clock.pass(8_000);
  cluster.delay(2);
  await clock.pass(5_000);
  assertEquals((await clock.settle(cluster.queue("w").counts())).done, 1);
  assertEquals(worker.begun.length, 1);
  assertEquals(
    cluster.warnings("w").filter((line) => line.includes("of this worker")),
    [],
  );
});
