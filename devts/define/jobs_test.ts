/** The options that only `define.jobs` has. The queue's simulations test them through failovers. */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { MAX_DEPTH } from "@devts/node/internal";
import { z } from "zod";
import { createNode, type Node } from "@devts/devts";
import { gateway } from "@devts/devts/gateway";
import { memoryStorage } from "@devts/devts/storage";
import { testClock } from "@devts/devts/testing";
import { memory } from "@devts/devts/transport/memory";
import { Log } from "../../node/tests/_support.ts";
import { define, type FailedJob, mount, PermanentError } from "./mod.ts";

function newNode(logger = new Log()): Node {
  return createNode({
    cluster: crypto.randomUUID(),
    storage: memoryStorage(),
    transport: memory(),
    logger,
  });
}

function fail(_: string): never {
  throw new PermanentError("no");
}

Deno.test("a schema refuses bad data, and its output is stored on each path", async () => {
  using clock = testClock();
  await using node = newNode();
  const schema = z.number().positive().transform(Math.ceil);
  const seen = new Set<number>();
  const pay = define.jobs("pay", (cents, { attempt }) => {
    seen.add(cents);
    if (attempt === 1) throw new Error("again");
  }, { schema, schedules: { rent: { cron: "* * * * *", data: 0.5 } } });
  const orders = define.workflow("orders", async (step) => {
    await step.do("publish", ({ publish }) => publish(pay, 1.5));
    await step.call("call", pay, 2.5);
  });
  const app = mount(node, { pay, orders });
  await node.start();
  await app.orders.start();
  await app.pay.add(3.5);
  await app.pay.addMany([{ data: 4.5 }]);
  await app.pay.update(await app.pay.add(99, { delay: 1_000 }), { data: 5.5 });
  await app.pay.schedule("fee", "* * * * *", { data: 6.5 });
  const route = { jobs: app.pay, add: () => true };
  const api = gateway({
    authorize: () => "ada",
    jobs: { plain: route, checked: { ...route, data: schema } },
  });
  const post = async (name: string, data: number): Promise<number> => {
    const init = {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ data }),
    };
    return (await api(new Request(`http://localhost/jobs/${name}`, init)))
      .status;
  };
  assertEquals(
    [
      await post("plain", 7.5),
      await post("checked", 8.5),
      await post("plain", -1),
    ],
    [200, 200, 400],
  );
  await assertRejects(() => app.pay.add(-1), TypeError, "its data is invalid");
  await assertRejects(
    () => app.pay.addMany([{ data: 10 }, { data: -1 }]),
    TypeError,
    "item 1",
  );
  await clock.advance(130_000);
  assertEquals([...seen].sort(), [1, 2, 3, 4, 5, 6, 7, 8, 9]);
});

Deno.test("a schema must accept its own output unchanged, as stored data can come back as input", async () => {
  await using node = newNode();
  const cents = z.number().transform((euros) => 100 * euros);
  const schemas: z.ZodType[] = [
    z.object({ cents }),
    // It refuses its output, but would accept the JSON of that.
    z.object({ cents, at: z.string().transform((text) => new Date(text)) }),
    z.custom<{ cents: number }>().transform((data) => {
      data.cents *= 100;
      return data;
    }),
  ];
  const queues = schemas.map((schema, at) =>
    define.jobs(`pay${at}`, (_: unknown) => {}, { schema })
  );
  const app = mount(node, Object.fromEntries(queues.entries()));
  await node.start();
  for (const pay of Object.values(app)) {
    await assertRejects(
      () => pay.add({ cents: 20, at: "2030-01-01" }),
      TypeError,
      "transform the data in the handler",
    );
  }
});

Deno.test("each job of a schedule gets its own defaults, and fails if the schema refuses it", async () => {
  using clock = testClock();
  await using node = newNode();
  let isValid = true;
  const id = z.uuid().default(() => crypto.randomUUID());
  const seen: string[] = [];
  const files = define.jobs("files", ({ id }) => void seen.push(id), {
    schema: z.object({ id }).prefault({}).refine(() => isValid, "too late"),
    schedules: { declared: { cron: "* * * * *" } },
  });
  const app = mount(node, { files });
  await node.start();
  await app.files.schedule("own", "* * * * *", { data: {} });
  await clock.advance(190_000);
  const count = seen.length;
  assert(count >= 6);
  assertEquals(new Set(seen).size, count);
  isValid = false;
  await clock.advance(70_000);
  const [failed] = await Array.fromAsync(app.files.list("failed"));
  assertEquals(
    [failed?.error, seen.length],
    ["PermanentError: its data is invalid: too late", count],
  );
});

Deno.test("a declared schedule whose last time has passed only warns", async () => {
  const log = new Log();
  await using node = newNode(log);
  const cron = "0 0 9 1 1 ? 2020";
  const sales = define.jobs("sales", () => {}, {
    schedules: { launch: { cron } },
  });
  const app = mount(node, { sales });
  await node.start();
  assertEquals(await app.sales.schedules(), []);
  assert(log.of("warn").some((line) => line.includes('"launch" has no time')));
  await assertRejects(() => app.sales.schedule("a", cron), TypeError, "future");
});

Deno.test("add takes the input of the schema, and onFailed gets its output at each failure", async () => {
  using clock = testClock();
  await using node = newNode();
  const seen: [string, string][] = [];
  const imports = define.jobs("imports", fail, {
    schema: z.number().or(z.string()).transform(String),
    onFailed: () => cleanup,
  });
  const cleanup = define.jobs(
    "cleanup",
    ({ id, data }: FailedJob<string>) => void seen.push([id, data]),
  );
  define.jobs<string>("other", fail, { schema: z.string() });
  // @ts-expect-error The handler takes other data.
  define.jobs("other", (_: number) => {}, { schema: z.string() });
  // @ts-expect-error The queue takes other data.
  define.jobs("other", (_: number) => {}, { onFailed: () => cleanup });
  const app = mount(node, { imports, cleanup });
  await node.start();
  await app.imports.add(1, { id: "a" });
  await clock.advance(1_000);
  await app.imports.retryAll();
  await clock.advance(1_000);
  assertEquals(seen, [["a", "1"], ["a", "1"]]);
});

Deno.test("onFailed gets the second failure of a step whose job was removed before a restart", async () => {
  using clock = testClock();
  const storage = memoryStorage();
  const cleanup = define.jobs("cleanup", (_: FailedJob) => {});
  const imports = define.jobs("imports", fail, { onFailed: () => cleanup });
  const nightly = define.workflow(
    "nightly",
    (step) => step.call("import", imports, ""),
  );
  for (const failures of [1, 2]) {
    await using node = createNode({
      cluster: "restarted",
      storage,
      transport: memory(),
      logger: new Log(),
    });
    const app = mount(node, { cleanup, imports, nightly });
    await node.start();
    if (failures === 1) await app.nightly.start(undefined, { id: "a" });
    else await app.nightly.retry("a", { restart: true });
    await clock.advance(5_000);
    assertEquals(await app.imports.removeAll("failed"), 1);
    assertEquals((await app.cleanup.counts()).done, failures);
  }
});

Deno.test("list and removeAll find the jobs whose tenant is their key", async () => {
  await using node = newNode();
  const files = define.jobs("files", () => {}, { fair: true });
  const app = mount(node, { files }, { work: false });
  await node.start();
  await app.files.add(undefined, { id: "a", key: "acme" });
  await app.files.add(undefined, { id: "b", key: "acme", group: "other" });
  const ids = (group: string): Promise<string[]> =>
    Array.fromAsync(app.files.list("waiting", { group }), ({ id }) => id);
  assertEquals(await ids("acme"), ["a"]);
  assertEquals(await app.files.removeAll("waiting", { group: "acme" }), 1);
  assertEquals([await ids("acme"), await ids("other")], [[], ["b"]]);
});

Deno.test("add refuses data that is too deep for the job of onFailed", async () => {
  await using node = newNode();
  const arrived = Promise.withResolvers<unknown>();
  const cleanup = define.jobs(
    "cleanup",
    ({ data }: FailedJob) => arrived.resolve(data),
  );
  const imports = define.jobs("imports", (_: unknown) => fail(""), {
    onFailed: () => cleanup,
  });
  const app = mount(node, { imports, cleanup });
  await node.start();
  let data = {};
  for (let depth = 1; depth < MAX_DEPTH - 1; depth++) data = { data };
  await assertRejects(() => app.imports.add({ data }), TypeError, "onFailed");
  await app.imports.add(data);
  assertEquals(await arrived.promise, data);
});

Deno.test("mistakes in these options throw before the node starts", async () => {
  const [missing, news] = [define.jobs("missing", fail), define.topic("news")];
  let queue: object;
  const mistakes: Record<string, object> = {
    "Standard Schema": { schema: {} },
    "() => queue": { onFailed: missing },
    'needs "missing"': { onFailed: () => missing },
    "definition of a queue": { onFailed: () => news },
    "would never end": { onFailed: () => queue },
    "such as { nightly": { schedules: { a: "@daily" } },
    "must be an object": { schedules: [{ cron: "@daily" }] },
    "five fields": { schedules: { a: { cron: "daily" } } },
    "no time": { schedules: { a: { cron: "0 0 30 2 *" } } },
    "timezone": { schedules: { a: { cron: "@daily", timezone: "UTC" } } },
    "its group must be": { schedules: { a: { cron: "@daily", group: "" } } },
    "its data is invalid": {
      schema: z.string(),
      schedules: { a: { cron: "@daily" } },
    },
  };
  for (const [text, options] of Object.entries(mistakes)) {
    await using node = newNode();
    assertThrows(
      () =>
        mount(node, {
          news,
          queue: queue = define.jobs("queue", fail, options),
        }),
      TypeError,
      text,
    );
  }
});

Deno.test("a queue stops while too many failures wait for a full queue, and loses none", async () => {
  using clock = testClock();
  const log = new Log();
  await using node = newNode(log);
  const cleanup = define.jobs("cleanup", (_: FailedJob) => {}, { maxJobs: 1 });
  const imports = define.jobs("imports", (_: Uint8Array) => fail(""), {
    onFailed: () => cleanup,
    concurrency: 1,
  });
  const app = mount(node, { imports, cleanup }, { work: [imports] });
  await node.start();
  await app.imports.addMany(Array(160).fill({ data: new Uint8Array(900_000) }));
  await clock.advance(5_000);
  assert((await app.imports.counts()).waiting > 0);
  assert(log.of("warn").some((line) => line.includes("no further job starts")));
  const seen = new Set<string>();
  app.cleanup.work(({ id }) => void seen.add(id));
  await clock.advance(600_000);
  assertEquals(seen.size, 160);
});

Deno.test("data that a schema refuses fails only its step, unlike a wrong schema", async () => {
  await using node = newNode();
  const schema = z.number().positive().transform((n) => n > 1 ? 100 * n : n);
  const pay = define.jobs("pay", () => {}, { schema });
  const orders = define.workflow(
    "orders",
    (step, n: number) =>
      step.call("pay", pay, n).catch(({ name }: Error) => name),
  );
  const app = mount(node, { pay, orders });
  await node.start();
  const run = async (n: number): Promise<unknown> =>
    await app.orders.result(await app.orders.start(n));
  assertEquals(await run(-1), "TypeError");
  await assertRejects(() => run(2), Error, "its own output");
});

Deno.test("add refuses data that its schema would refuse once it is stored", async () => {
  await using node = newNode();
  const user = z.object({ id: z.string(), note: z.unknown() });
  const schema = z.union([user, z.object({ email: z.string() })]);
  const app = mount(node, {
    either: define.jobs("either", () => {}, { schema }),
    plain: define.jobs("plain", () => {}, { schema: user }),
  });
  await node.start();
  const data = { id: "ada", note: undefined };
  await assertRejects(
    () => app.either.add(data),
    TypeError,
    "make it optional",
  );
  await app.either.result(await app.either.add({ ...data, note: null }));
  await app.plain.result(await app.plain.add(data));
});

Deno.test("a fair queue of onFailed gets a failure whose key is no valid group", async () => {
  using clock = testClock();
  await using node = newNode();
  const keys: string[] = [];
  const cleanup = define.jobs("cleanup", ({ key }: FailedJob) => {
    keys.push(key);
  }, { fair: true });
  const imports = define.jobs("imports", fail, { onFailed: () => cleanup });
  const app = mount(node, { imports, cleanup });
  await node.start();
  await app.imports.add("a.csv", { key: "acme\0orders" });
  await clock.advance(1_000);
  assertEquals(keys, ["acme\0orders"]);
});
