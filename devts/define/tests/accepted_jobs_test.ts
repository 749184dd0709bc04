/** A queue loses nothing that it has accepted, and its handler gets only what its own schema has passed. */
import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { type } from "arktype";
import * as v from "valibot";
import * as yup from "yup";
import { z } from "zod";
import type { Node, StandardSchema } from "@devts/node";
import { memoryStorage } from "@devts/node/storage";
import { JobError } from "../../jobs/mod.ts";
import {
  define,
  type FailedJob,
  mount,
  PermanentError,
  RetryLater,
} from "../mod.ts";
import { testDefined, unchecked, type World } from "./_world.ts";

const MINUTE = 60_000;

/** Returns a function that replaces the node of one storage with another. */
function deploys(world: World) {
  const [storage, cluster] = [memoryStorage(), crypto.randomUUID()];
  let node: Node | undefined;
  return async <F extends object>(features: F) => {
    await node?.close();
    node = world.newNode(storage, cluster);
    return (await world.start(features, 0, node)).app;
  };
}

/** Each trims `to`, and gives `seats` a default. */
const SCHEMAS: Readonly<Record<string, StandardSchema<unknown>>> = {
  Zod: z.object({ to: z.string().trim(), seats: z.int().default(1) }),
  Valibot: v.object({
    to: v.pipe(v.string(), v.trim()),
    seats: v.optional(v.number(), 1),
  }),
  ArkType: type({ to: "string.trim", seats: "number = 1" }),
  Yup: yup.object({
    to: yup.string().trim().required(),
    seats: yup.number().default(1),
  }),
};

for (const [library, schema] of Object.entries(SCHEMAS)) {
  testDefined(
    `a schema of ${library} checks the jobs of an earlier deploy, and a retry after a fix works`,
    async (world) => {
      const deploy = deploys(world);
      const seen: unknown[] = [];
      const billsOf = (options: object) => ({
        bills: define.jobs("bills", (data: unknown) => {
          seen.push(data);
        }, options),
      });
      const old = await deploy(billsOf({}));
      await old.bills.add({ to: " ada " }, { delay: MINUTE });
      await old.bills.add({ name: "bob" }, { id: "bad", delay: MINUTE });
      const { bills } = await deploy(billsOf({ schema }));
      await assertRejects(() => bills.add({}), TypeError, "data is invalid");
      await bills.add({ to: " eve ", seats: 2 });
      await world.clock.advance(10 * MINUTE);
      await assertRejects(() => bills.result("bad"), JobError, "is invalid");
      assertEquals((await bills.get("bad"))?.attempts, 1);
      const fixed = await deploy(billsOf({}));
      await fixed.bills.retryAll();
      await fixed.bills.result("bad");
      assertEquals(seen, [
        { to: "eve", seats: 2 },
        { to: "ada", seats: 1 },
        { name: "bob" },
      ]);
    },
  );
}

testDefined("an asynchronous test of Yup is refused", async ({ start }) => {
  const schema = yup.string().required().test(() => Promise.resolve(true));
  const names = define.jobs("names", (_: string) => {}, { schema });
  const { app } = await start({ names });
  await assertRejects(() => app.names.add("ada"), TypeError, "asynchronous");
});

testDefined(
  "a worker converts old data once, and accepts a required field that was undefined",
  async (world) => {
    const deploy = deploys(world);
    const seen: unknown[] = [];
    const payOf = (options: object) => ({
      pay: define.jobs("pay", (data: unknown) => void seen.push(data), options),
    });
    const old = await deploy(payOf({}));
    await old.pay.add({ price: 2, note: undefined }, { delay: MINUTE });
    const price = v.pipe(v.number(), v.transform((euros) => 100 * euros));
    await deploy(payOf({ schema: v.object({ price, note: v.unknown() }) }));
    await world.clock.advance(MINUTE);
    assertEquals(seen, [{ price: 200, note: undefined }]);
  },
);

testDefined(
  "a failure that the schema of onFailed refuses fails there, and names its queue and key",
  async (world) => {
    const deploy = deploys(world);
    const seen: unknown[] = [];
    const queuesOf = (options: object) => {
      const cleanup = define.jobs("cleanup", (job: FailedJob, { key }) => {
        seen.push({ ...job, error: job.error.split("\n")[0] }, key);
      }, { ...options, ratePerKey: { limit: 9, window: 1_000 } });
      const imports = define.jobs("imports", (_: string) => {
        throw new PermanentError("no");
      }, { onFailed: () => cleanup });
      return { cleanup, imports };
    };
    const old = await deploy(queuesOf({ schema: z.object({ data: z.int() }) }));
    await old.imports.add("a.csv", { id: "a", key: "ada", group: "acme" });
    await world.clock.advance(MINUTE);
    assertEquals([(await old.cleanup.counts()).failed, seen], [1, []]);
    await (await deploy(queuesOf({}))).cleanup.retryAll();
    await world.clock.advance(MINUTE);
    assertEquals(seen, [{
      queue: "imports",
      id: "a",
      key: "ada",
      group: "acme",
      data: "a.csv",
      error: "PermanentError: no",
    }, "acme"]);
  },
);

testDefined(
  "failed jobs fill a queue, and all that wait for room arrive after a retry",
  async ({ start, clock }) => {
    const seen: string[] = [];
    let isUp = false;
    const tasks = define.jobs("tasks", (what: string) => {
      if (!isUp) throw new PermanentError("down");
      seen.push(what);
    }, { maxJobs: 2, schedules: { a: { cron: "@hourly", data: "hourly" } } });
    const flow = define.workflow("flow", async (step) => {
      await step.do("publish", ({ publish }) => publish(tasks, "published"));
      await step.call("call", tasks, "called");
    });
    const { app } = await start({ tasks, flow });
    await app.tasks.addMany([{ data: "a" }, { data: "b" }]);
    await clock.advance(60 * MINUTE);
    await assertRejects(() => app.tasks.add("c"), JobError, "2 failed jobs");
    const run = await app.flow.start();
    await clock.advance(0);
    isUp = true;
    assertEquals(await app.tasks.retryAll(), 2);
    await clock.advance(2 * MINUTE);
    assertEquals((await app.flow.get(run))?.state, "done");
    assertEquals([...new Set(seen)].sort(), [
      "a",
      "b",
      "called",
      "hourly",
      "published",
    ]);
  },
);

testDefined(
  "other jobs do not take the room for which a scheduled one waits",
  async ({ start, clock }) => {
    const tasks = define.jobs("tasks", (_: string) => {}, { maxJobs: 1 });
    const { app } = await start({ tasks });
    await app.tasks.pause();
    const first = await app.tasks.add("first");
    await app.tasks.schedule("a", "* * * * *", { data: "scheduled" });
    await clock.advance(MINUTE);
    await Promise.allSettled([app.tasks.remove(first), app.tasks.add("late")]);
    await clock.advance(0);
    assertEquals(
      await Array.fromAsync(app.tasks.list("waiting"), ({ data }) => data),
      ["scheduled"],
    );
  },
);

testDefined("a group is always stored, and never empty", async ({ start }) => {
  const ratePerKey = { limit: 1, window: MINUTE };
  const { app: { plain, limited } } = await start({
    plain: define.jobs("plain", (_: void, { group }) => group),
    limited: define.jobs("limited", () => {}, { ratePerKey }),
  });
  const acme = { group: "acme" };
  assertEquals(await plain.result(await plain.add(undefined, acme)), "acme");
  assertEquals(await plain.removeAll("done", acme), 1);
  await assertRejects(() => plain.add(undefined, { group: "" }), TypeError);
  assertThrows(
    () => plain.list("done", unchecked({ group: undefined })),
    TypeError,
    "group",
  );
  await assertRejects(() => limited.add(undefined, acme), TypeError, "`key`");
  await assertRejects(() => limited.schedule("a", "@daily", acme), TypeError);
  await limited.add(undefined, { ...acme, key: "acme" });
  await limited.add();
});

testDefined(
  "too many declared schedules are refused, and those of schedule() displace none",
  async (world) => {
    const queueOf = (length: number) => ({
      bills: define.jobs("bills", () => {}, {
        schedules: Object.fromEntries(
          Array.from({ length }, (_, n) => [n, { cron: "@yearly" }]),
        ),
      }),
    });
    assertThrows(
      () => mount(world.newNode(), queueOf(1_001)),
      RangeError,
      "1001 schedules",
    );
    const deploy = deploys(world);
    await (await deploy(queueOf(0))).bills.schedule("own", "@yearly");
    const { bills } = await deploy(queueOf(1_000));
    assertEquals((await bills.schedules()).length, 1_001);
  },
);

testDefined(
  "a retried run waits for room for its cancelled job, as for a new one",
  async ({ start, clock, warnings }) => {
    let isDown = true;
    const mails = define.jobs("mails", () => {
      if (isDown) throw new RetryLater(60 * MINUTE);
    }, { maxJobs: 1 });
    const flow = define.workflow("flow", (step) => step.call("mail", mails));
    const { app } = await start({ flow, mails });
    const id = await app.flow.start();
    await clock.advance(1_000);
    for await (const job of app.mails.list("delayed")) {
      await app.mails.cancel(job.id);
    }
    await assertRejects(() => app.flow.result(id));
    isDown = false;
    await app.mails.add(undefined, { delay: MINUTE });
    await app.flow.retry(id);
    await clock.advance(5 * MINUTE);
    assertEquals((await app.flow.get(id))?.state, "done");
    // A refused item would hold back the cancels that follow it.
    assertEquals(warnings.filter((line) => line.includes("its outbox")), []);
  },
);
