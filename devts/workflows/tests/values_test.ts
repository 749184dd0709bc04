/** The results and errors that libraries give to a step. */
import { assertEquals, assertRejects, assertStrictEquals } from "@std/assert";
import type { WorkFailure } from "@devts/devts";
import { WorkflowError } from "../mod.ts";
import { DAY, Lab } from "./_lab.ts";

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

/** Returns the name, message and code of an error and of its causes. */
function chainOf(error: unknown): unknown[][] {
  if (!(error instanceof Error)) return [];
  const code = "code" in error ? error.code : null;
  return [[error.name, error.message, code], ...chainOf(error.cause)];
}

Deno.test("an error keeps its causes, in the first execution, in replays and in result()", async () => {
  await using lab = new Lab();
  const cause = Object.assign(new RangeError("duplicate"), { code: "23505" });
  const insert = (): Promise<void> =>
    Promise.reject(new Error("Failed query", { cause }));
  const flow = await lab.deploy(async (step) => {
    try {
      await step.do("insert", { attempts: 1 }, insert);
    } catch (error) {
      lab.seen.push(chainOf(error));
      await step.sleep("pause", DAY);
      throw error;
    }
  });
  const id = await flow.start();
  await lab.clock.advance(DAY);
  const chain = [
    ["Error", "Failed query", null],
    ["RangeError", "duplicate", "23505"],
  ];
  assertEquals(lab.seen, [chain, chain]);
  const failure = await assertRejects(() => flow.result(id), WorkflowError);
  assertEquals(chainOf(failure.cause), chain);
});

Deno.test("a thrown object without a message shows its fields, but no nested ones", async () => {
  await using lab = new Lab();
  const thrown = { status: 402, headers: { authorization: "secret" } };
  const flow = await lab.deploy((step) =>
    step.do("pay", { attempts: 1 }, () => Promise.reject(thrown)).catch(String)
  );
  assertEquals(await flow.result(await flow.start()), 'Error: {"status":402}');
});

Deno.test("an error that is its own cause keeps four causes", async () => {
  await using lab = new Lab();
  const error = new Error("again");
  error.cause = error;
  const flow = await lab.deploy((step) =>
    step.do("loop", { attempts: 1 }, () => Promise.reject(error))
      .catch((stored: unknown) => chainOf(stored).length)
  );
  assertEquals(await flow.result(await flow.start()), 5);
});

Deno.test("the event `failure` has the error itself of a failed run, and tells of a blocked one", async () => {
  await using lab = new Lab();
  const error = new Error("no plan");
  const deploy = (name: string) =>
    lab.deploy(async (step, isBroken: boolean) => {
      if (isBroken) throw error;
      await step.sleep(name, DAY);
    });
  await (await deploy("old")).start(false, { id: "blocked" });
  await lab.clock.advance(1);
  const flow = await deploy("new");
  const failures: WorkFailure[] = [];
  lab.node?.onSystem("failure", (failure) => failures.push(failure));
  await flow.start(true, { id: "failed" });
  await lab.clock.advance(DAY);
  assertStrictEquals(failures[0]?.error, error);
  assertEquals(
    failures.map((
      { kind, feature, id, isLast },
    ) => [kind, feature, id, isLast]),
    [["run", "flow", "failed", true], ["run", "flow", "blocked", false]],
  );
});
