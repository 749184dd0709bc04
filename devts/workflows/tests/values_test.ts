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

Deno.test("a thrown object keeps its name, message and code, also if it is no Error", async () => {
  await using lab = new Lab();
  const thrown = { name: "ApiError", message: "duplicate key", code: "23505" };
  const flow = await lab.deploy(async (step): Promise<unknown> => {
    const insert = (): Promise<unknown> => Promise.reject(thrown);
    return await step.do("insert", { attempts: 1 }, insert).catch(
      ({ name, message, code }: typeof thrown) => ({ name, message, code }),
    );
  });
  assertEquals(await flow.result(await flow.start()), thrown);
});
