import { assertEquals, assertThrows } from "@std/assert";
import { define } from "../../define/mod.ts";
import { jobs } from "../../jobs/mod.ts";
import { topic } from "../../topics/mod.ts";
import { workflow } from "../../workflows/mod.ts";
import { Lab } from "../../workflows/tests/_lab.ts";

const run = (): void => {};

Deno.test("the retry settings of other libraries compile, and leave the backoff exact", async () => {
  for (const jitter of [true, "full", 1, 100]) {
    const settings = { backoff: 500, jitter };
    await using lab = new Lab();
    const seen = new Set<string>();
    const failOnce = (name: string): void => {
      if (seen.has(name)) return void lab.seen.push(name);
      seen.add(name);
      throw new Error("again");
    };
    const flow = await lab.deploy(
      (step) => step.do("pay", () => failOnce("step")),
      settings,
    );
    const mails = lab.use("mails", jobs<string>(settings));
    const news = lab.use("news", topic<string>());
    mails.work(failOnce);
    news.consume("reader", failOnce, settings);
    await Promise.all([
      flow.start(),
      mails.add("job"),
      news.publish("message"),
    ]);
    await lab.clock.advance(510);
    assertEquals(lab.seen.toSorted(), ["job", "message", "step"]);
    assertEquals(
      lab.log.of("warn").filter((line) => line.includes("`jitter`")).length,
      3,
    );
  }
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
