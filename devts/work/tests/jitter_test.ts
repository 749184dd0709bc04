import { assertEquals, assertThrows } from "@std/assert";
import { define } from "../../define/mod.ts";
import { jobs } from "../../jobs/mod.ts";
import { topic } from "../../topics/mod.ts";
import { Lab } from "../../workflows/tests/_lab.ts";

/** Retry settings of other libraries. */
const SHARED: readonly object[] = [true, "full", 100].map((jitter) => ({
  backoff: 500,
  jitter,
}));

Deno.test("a foreign value of jitter warns, and leaves the backoff exact", async () => {
  for (const settings of SHARED) {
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

Deno.test("a definition refuses a foreign value of jitter", () => {
  const run = (): void => {};
  for (const settings of SHARED) {
    for (
      const make of [
        () => define.jobs("mails", run, settings),
        () => define.workflow("orders", run, settings),
        () =>
          define.consumer("reader", () => define.topic("news"), run, settings),
      ]
    ) assertThrows(make, RangeError, "jitter");
  }
});
