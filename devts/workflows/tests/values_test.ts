/** The results and errors that libraries give to a step. */
import { assertEquals, assertRejects } from "@std/assert";
import { WorkflowError } from "../mod.ts";
import { Lab } from "./_lab.ts";

Deno.test("a result whose parts refer to each other fails its run at once", async () => {
  await using lab = new Lab();
  let reads = 0;
  const items = Array.from({ length: 5 }, () => ({
    get order(): unknown {
      // Ends a walk along all paths, which would take hours.
      if (++reads > 1_000) throw new Error("read too often");
      return order;
    },
  }));
  const order = { items };
  const flow = await lab.deploy((step) => step.do("load", () => order));
  const id = await flow.start();
  await assertRejects(() => flow.result(id), WorkflowError, "a cycle");
});

Deno.test("an object without a prototype is stored as a plain one is", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    const ends = [await step.do("mail", () => {})];
    return Object.groupBy(ends, () => "sent");
  });
  assertEquals(await flow.result(await flow.start()), { sent: [undefined] });
});
