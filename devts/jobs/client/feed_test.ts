/** `addMany` with a source that it reads on demand. */
import {
  assert,
  assertEquals,
  assertLessOrEqual,
  assertRejects,
} from "@std/assert";
import { JobError, type JobInput } from "../mod.ts";
import { Cluster } from "../tests/_cluster.ts";

/** A cursor that counts what was read from it. */
class Source implements AsyncIterable<JobInput<string>> {
  read = 0;
  isClosed = false;
  readonly #count: number;
  readonly #itemOf: (
    at: number,
  ) => JobInput<string> | Promise<JobInput<string>>;

  constructor(
    count: number,
    itemOf = (at: number): JobInput<string> | Promise<JobInput<string>> => ({
      data: `${at}`,
      id: `${at}`,
    }),
  ) {
    this.#count = count;
    this.#itemOf = itemOf;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<JobInput<string>> {
    try {
      while (this.read < this.#count) yield await this.#itemOf(this.read++);
    } finally {
      this.isClosed = true;
    }
  }
}

async function waiting(cluster: Cluster): Promise<number> {
  return (await cluster.clock.settle(cluster.queue("A").counts())).waiting;
}

Deno.test("addMany adds the jobs of an async iterable in order, and reads at most two batches ahead", async () => {
  const cluster = await Cluster.start("Ab");
  const source = new Source(4_500);
  cluster.delay(200);
  const added = cluster.queue("b").addMany(source);
  await cluster.clock.pass(300);
  assertLessOrEqual(source.read, 2_001);
  assertEquals(await cluster.clock.settle(added), 4_500);
  const all = await cluster.clock.settle(
    Array.fromAsync(cluster.queue("A").list("waiting")),
  );
  assertEquals(all.map(({ data }) => Number(data)), all.map((_, at) => at));
  assertEquals(all.length, 4_500);
  assertEquals(
    await cluster.clock.settle(cluster.queue("A").addMany(new Source(0))),
    0,
  );
});

Deno.test("large jobs of an async iterable fill a batch sooner", async () => {
  const cluster = await Cluster.start("A");
  const source = new Source(12, () => ({ data: "x".repeat(200_000) }));
  assertEquals(
    await cluster.clock.settle(cluster.queue("A").addMany(source)),
    12,
  );
  assertEquals(await waiting(cluster), 12);
});

Deno.test("the jobs of a slow source do not wait for a full batch", async () => {
  const cluster = await Cluster.start("A");
  const more = Promise.withResolvers<JobInput<string>>();
  const added = cluster.queue("A").addMany(
    new Source(3, (at) => at < 2 ? { data: "" } : more.promise),
  );
  await cluster.clock.pass(500);
  assertEquals(await waiting(cluster), 2);
  more.resolve({ data: "" });
  assertEquals(
    [await cluster.clock.settle(added), await waiting(cluster)],
    [3, 3],
  );
});

Deno.test("if the source throws or an item is invalid, all earlier jobs are added", async () => {
  const cluster = await Cluster.start("A");
  const broken = new Error("the cursor broke");
  const throwing = new Source(
    2_000,
    (at) => at < 1_200 ? { data: "" } : Promise.reject(broken),
  );
  const add = (source: Source): Promise<number> =>
    cluster.clock.settle(cluster.queue("A").addMany(source));
  assert(await assertRejects(() => add(throwing)) === broken);
  assertEquals(await waiting(cluster), 1_200);
  const invalid = new Source(
    9,
    (at) => ({ data: "", id: at < 5 ? `${at}` : "" }),
  );
  await assertRejects(() => add(invalid), Error, "Cannot add item 5");
  assertEquals([await waiting(cluster), invalid.isClosed], [1_205, true]);
});

Deno.test("a full queue closes the source, and says how many jobs it has taken", async () => {
  const cluster = await Cluster.start("A", { maxJobs: 2_500 });
  const source = new Source(Infinity);
  const error = await assertRejects(
    () => cluster.clock.settle(cluster.queue("A").addMany(source)),
    JobError,
    "the first 2000 jobs were added",
  );
  assertEquals(
    [error.id, source.isClosed, await waiting(cluster)],
    ["2000", true, 2_000],
  );
});

Deno.test("a failure is reported although the source is silent", async () => {
  const cluster = await Cluster.start("A", { maxJobs: 1 });
  const source = new Source(
    3,
    (at) => at < 2 ? { data: "" } : new Promise(() => {}),
  );
  await assertRejects(
    () => cluster.clock.settle(cluster.queue("A").addMany(source)),
    JobError,
    "no job was added",
  );
});

Deno.test("an endless generator is read on demand, and closed once the queue is full", async () => {
  const cluster = await Cluster.start("A", { maxJobs: 1_000 });
  for (
    const [data, most] of [["", 100_001], ["x".repeat(2 ** 19), 128]] as const
  ) {
    let isClosed = false;
    const endless = function* (): Generator<JobInput<string>> {
      try {
        for (let read = 1;; read++) {
          assertLessOrEqual(read, most);
          yield { data };
        }
      } finally {
        isClosed = true;
      }
    };
    await assertRejects(
      () => cluster.clock.settle(cluster.queue("A").addMany(endless())),
      JobError,
      "is full",
    );
    assert(isClosed);
  }
});

Deno.test("a large generator resolves to its ids, and adds all jobs in order", async () => {
  const cluster = await Cluster.start("A");
  const ids = Array.from({ length: 140 }, (_, at) => `${at}`);
  const data = "x".repeat(2 ** 19);
  const queue = cluster.queue("A");
  const added = queue.addMany(ids.values().map((id) => ({ id, data })));
  assertEquals(await cluster.clock.settle(added), ids);
  const listed = Array.fromAsync(queue.list("waiting"), ({ id }) => id);
  assertEquals(await cluster.clock.settle(listed), ids);
});

Deno.test("a smaller iterable is read and checked before any job is added", async () => {
  const cluster = await Cluster.start("A");
  const queue = cluster.queue("A");
  const inputs = Array.from({ length: 2_500 }, () => ({ data: "" }));
  const invalid = [...inputs, { data: "", id: "" }].values();
  await assertRejects(() => queue.addMany(invalid), Error, "item 2500");
  assertEquals(await waiting(cluster), 0);
  const added = queue.addMany(inputs.values());
  inputs.length = 0;
  assertEquals((await cluster.clock.settle(added)).length, 2_500);
});
