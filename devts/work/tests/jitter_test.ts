import { assert, assertEquals, assertThrows } from "@std/assert";
import { define, mount } from "../../define/mod.ts";
import { jobs } from "../../jobs/mod.ts";
import { topic } from "../../topics/mod.ts";
import { workflow } from "../../workflows/mod.ts";
import { Lab } from "../../workflows/tests/_lab.ts";

const COUNT = 40;
const NONE = { job: 0, message: 0, step: 0 };
const ALL = { job: COUNT, message: COUNT, step: COUNT };

const run = (): void => {};

/** Lets jobs, messages and steps fail once. Returns the numbers of their retries after each of some pauses in ms. */
async function retriesAfter(
  settings: { backoff: number; backoffJitter?: number },
  ...pauses: number[]
): Promise<Record<string, number>[]> {
  await using lab = new Lab();
  const retries = { job: 0, message: 0, step: 0 };
  const failOnce = (kind: keyof typeof retries, attempt: number): void => {
    if (attempt === 1) throw new Error("again");
    retries[kind]++;
  };
  const news = define.topic<null>("news");
  const app = await lab.restart((node) =>
    mount(node, {
      news,
      mails: define.jobs(
        "mails",
        (_: null, { attempt }) => failOnce("job", attempt),
        settings,
      ),
      reader: define.consumer(
        "reader",
        () => news,
        (_, { attempt }) => failOnce("message", attempt),
        settings,
      ),
      flow: define.workflow(
        "flow",
        (step) => step.do("pay", ({ attempt }) => failOnce("step", attempt)),
        settings,
      ),
    })
  );
  for (let n = 0; n < COUNT; n++) {
    await Promise.all([
      app.flow.start(),
      app.mails.add(null),
      app.news.publish(null),
    ]);
  }
  const counts: Record<string, number>[] = [];
  for (const pause of pauses) {
    await lab.clock.advance(pause);
    counts.push({ ...retries });
  }
  return counts;
}

Deno.test("by default, retries spread over half of their backoff", async () => {
  const [before, half = {}, after] = await retriesAfter(
    { backoff: 1_000 },
    990,
    260,
    260,
  );
  assertEquals([before, after], [NONE, ALL]);
  for (const [kind, count] of Object.entries(half)) {
    assert(count > 0 && count < COUNT, `${count} of the kind ${kind}`);
  }
});

Deno.test("backoffJitter: 0 leaves the backoff exact", async () => {
  const settings = { backoff: 1_000, backoffJitter: 0 };
  assertEquals(await retriesAfter(settings, 990, 20), [NONE, ALL]);
});

Deno.test("the `jitter` of other libraries is refused, as its unit differs", async () => {
  await using lab = new Lab();
  const settings = { backoff: 500, jitter: 100 };
  await lab.deploy(run);
  const news = lab.use("news", topic<string>());
  for (
    const make of [
      () => lab.use("mails", jobs(settings)),
      () => lab.use("orders", workflow(run, settings)),
      () => news.consume("reader", run, settings),
    ]
  ) assertThrows(make, TypeError, "`jitter`");
});

Deno.test("a definition accepts an object of a class with such settings", () => {
  class Policy {
    readonly backoff = 500;
    readonly jitter = 250;
    readonly jitterMs = 250;
  }
  assertEquals(define.workflow("orders", run, new Policy()).name, "orders");
});

Deno.test("backoffJitter must be a fraction", async () => {
  await using lab = new Lab();
  const settings = { backoffJitter: 100 };
  await lab.deploy(run);
  const news = lab.use("news", topic<string>());
  for (
    const make of [
      () => jobs(settings),
      () => workflow(run, settings),
      () => news.consume("reader", run, settings),
    ]
  ) assertThrows(make, RangeError, "backoffJitter");
});
