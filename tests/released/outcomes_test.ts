import { assertEquals, assertRejects } from "@std/assert";
import { NO_MUTANT } from "./forwarding.ts";
import { type Outcome, problemsOf, runTests } from "./outcomes.ts";

/** Writes test files into a folder, and runs them. */
async function outcomesOf(
  files: Readonly<Record<string, string>>,
): Promise<Outcome[]> {
  const root = new URL(`file://${await Deno.makeTempDir()}/`);
  const config = JSON.stringify({ tasks: { test: "deno test" } });
  try {
    for (
      const [path, text] of Object.entries({ ...files, "deno.json": config })
    ) {
      await Deno.writeTextFile(new URL(path, root), text);
    }
    return await runTests(root, Object.keys(files));
  } finally {
    await Deno.remove(root, { recursive: true });
  }
}

Deno.test("runTests() reports steps, skips, cancelled tests and errors outside of tests", async () => {
  const outcomes = await outcomesOf({
    "a_test.ts": `Deno.test("a & b", async (t) => {
      await t.step("good", () => {});
      await t.step("bad", () => { throw new Error("1 < 2"); });
      await t.step({ name: "absent", ignore: true, fn() {} });
    });`,
    "b_test.ts": `Deno.test("b", () => new Promise(() => {
      setTimeout(() => { throw new Error("late"); });
    }));`,
  });
  assertEquals(
    outcomes.map(({ file, test, state, error }) =>
      [file, test, state, error.split("\n")[0]].join("|")
    ).sort(),
    [
      "a_test.ts|a & b > absent|skipped|",
      "a_test.ts|a & b > bad|failed|Error: 1 < 2",
      "a_test.ts|a & b > good|passed|",
      "b_test.ts|(uncaught error)|failed|error: Error: late",
      "b_test.ts|b|failed|Cancelled",
    ],
  );
});

Deno.test("runTests() rejects if no test can start", async () => {
  await assertRejects(
    () => outcomesOf({ "a_test.ts": 'import "./gone.ts";' }),
    Error,
    "gone.ts",
  );
});

Deno.test("an exception covers only its own failure, and only while it is needed", () => {
  const test = { file: "a_test.ts", test: "a" };
  const exception = {
    ...test,
    error: "is 2",
    corrected: "1 + 1 was 3",
    tried: "a sum",
  };
  const problems = (state: Outcome["state"], error = "") =>
    problemsOf([test.file], [{ ...test, state, error }], [exception]);
  const needless =
    'a_test.ts: a\nIt no longer fails with "is 2": remove its exception';
  assertEquals(problems("failed", "the sum is 2"), []);
  assertEquals(problems("skipped"), []);
  assertEquals(problems("passed"), [needless]);
  assertEquals(problems("failed", "hangs"), ["a_test.ts: a\nhangs", needless]);
  assertEquals(problemsOf([test.file], [], [exception]), [
    "a_test.ts has run no test",
    needless,
  ]);
});

Deno.test("a test may end at its planted fault, but not before", () => {
  const problems = (error: string): string[] =>
    problemsOf(
      [],
      [{ file: "a_test.ts", test: "a", state: "failed", error }],
      [],
    );
  assertEquals(problems(`Error: ${NO_MUTANT}`), []);
  assertEquals(problems("Error: 1 < 2"), ["a_test.ts: a\nError: 1 < 2"]);
});
