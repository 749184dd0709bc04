/** What a run knows and reports of itself. */
import { assertEquals, assertRejects } from "@std/assert";
import { eventually } from "../../../node/tests/_support.ts";
import { WorkflowError } from "../mod.ts";
import { testRule } from "./_faults.ts";
import { HOUR, Lab } from "./_lab.ts";

testRule(
  "a run and its steps report progress, and a replay does not take it back",
  async (lab) => {
    const gate = Promise.withResolvers<void>();
    const flow = await lab.deploy(async (step) => {
      step.progress(`${step.runId} begins`);
      await step.waitFor("go");
      step.progress("loads");
      await step.do("load", async () => {
        for (let rows = 1; rows <= 1_000; rows++) step.progress({ rows });
        await gate.promise;
        step.progress("loaded");
      });
      await step.sleep("rest", HOUR);
      await step.sleep("rest", HOUR);
      step.progress(new Date(5));
    });
    const progress = async (): Promise<unknown> =>
      (await flow.get("r"))?.progress;
    await flow.start(undefined, { id: "r" });
    await lab.clock.advance(0);
    assertEquals(await progress(), "r begins");
    await flow.send("r", "go");
    await eventually(async () => typeof await progress() === "object");
    assertEquals(await progress(), { rows: 1_000 });
    gate.resolve();
    await lab.clock.advance(HOUR);
    assertEquals(await progress(), "loaded");
    await lab.clock.advance(HOUR);
    assertEquals(await progress(), new Date(5));
  },
  { file: "progress.ts", code: "turn > this.#replayed", fault: "true" },
);

Deno.test("progress that is too long fails the run", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy((step) => step.progress("x".repeat(20_000)));
  const id = await flow.start();
  await assertRejects(() => flow.result(id), WorkflowError, "report less");
});
