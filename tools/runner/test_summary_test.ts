import { assertEquals, assertMatch } from "@std/assert";
import { ROOT } from "../members.ts";
import { Summary } from "./test_summary.ts";

/** Returns the lines that are shown. */
function shown(summary: Summary, output: string): string[] {
  return output.split("\n").filter((line) => summary.shows(line));
}

Deno.test("Summary keeps only the result of a successful run, and counts the tests", () => {
  const summary = new Summary();
  const lines = shown(
    summary,
    "./a_test.ts => adds ... ok (3ms)\nstore: 1\nb ... ok (1s)\n\nok | 2 passed | 0 failed (1s)",
  );
  assertEquals(lines, []);
  assertEquals(summary.result, "ok | 2 passed | 0 failed (1s)");
  assertEquals(summary.passed, 2);
});

Deno.test("Summary shows the progress that a long test reports", () => {
  assertEquals(shown(new Summary(), "noise\nProgress: 3 orders"), [
    "Progress: 3 orders",
  ]);
});

Deno.test("Summary does not report the result of a run that a failed test quotes", () => {
  const summary = new Summary();
  const own = "FAILED | 7 passed | 1 failed (9s)";
  const output = [" ERRORS ", "FAILED | 0 passed | 4 failed (2s)", own];
  assertEquals(shown(summary, output.join("\n")), [" ERRORS "]);
  assertEquals(summary.result, own);
});

Deno.test("Summary shows failures, and everything from their report on", () => {
  const report = [
    " ERRORS ",
    "",
    "adds => ./a_test.ts:1:6",
    "error: 2 is not 3",
  ];
  const output = ["adds ... FAILED (3ms)", "noise", ...report];
  const summary = new Summary();
  assertEquals(shown(summary, output.join("\n")), [
    "adds ... FAILED (3ms)",
    ...report,
  ]);
  assertEquals(summary.last, []);
});

Deno.test("Summary keeps the last lines of a run that ends without a report", () => {
  const summary = new Summary();
  assertEquals(shown(summary, "Check a_test.ts\nerror: Module not found"), []);
  assertEquals(summary.last, ["Check a_test.ts", "error: Module not found"]);
});

Deno.test("Summary counts each file that has begun once", () => {
  const summary = new Summary(
    new Set(["a_test.ts", "b/b_test.ts", "c.md", "d.ts"]),
  );
  shown(
    summary,
    [
      "Check d.ts",
      "./a_test.ts => adds ... ok (3ms)",
      "./a_test.ts => subtracts ... ok (3ms)",
      "./c.md#5-25.ts => file:///c.md#5-25.ts ... ok (1s)",
      "running 0 tests from ./d.ts",
      "running 1 test from ./b/b_test.ts",
    ].join("\n"),
  );
  assertEquals(
    summary.progress,
    "3 of 4 files have begun, 3 tests have passed so far",
  );
  assertEquals(new Summary().progress, "0 tests have passed so far");
});

/** Returns the summary of a run in which the tests of file `n` take `n` seconds. */
function ofFiles(count: number): Summary {
  const summary = new Summary();
  for (let n = 1; n <= count; n++) {
    summary.shows(`./${n}_test.ts => adds ... ok (${n}s)`);
  }
  return summary;
}

Deno.test("Summary names the slowest files, and counts the time of a step once", () => {
  assertEquals(ofFiles(1).slowest(10), []);
  const summary = ofFiles(10);
  shown(
    summary,
    [
      "./a_test.ts => adds ... a step ... ok (59s)",
      "./a_test.ts => adds ... ok (1m2s)",
      "./a_test.ts => fails ... FAILED (due to 1 failed step) (500ms)",
      "running 1 test from ./b_test.ts",
      "  a step ... ok (20s)",
      "adds ... ok (30s)",
    ].join("\n"),
  );
  const slowest = summary.slowest(10);
  assertEquals(slowest.slice(1, 4), [
    "   62.5 s  a_test.ts",
    "   30.0 s  b_test.ts",
    "   10.0 s  10_test.ts",
  ]);
  assertEquals(slowest.slice(10), ["    3.0 s  3_test.ts"]);
});

Deno.test(".ci/run shows the lines of progress, and the slowest files", async () => {
  const script = await Deno.readTextFile(new URL(".ci/run", ROOT));
  const [, pattern = "no pattern"] = /grep .* -E '(.*)'/.exec(script) ?? [];
  const { progress } = new Summary(new Set(["a.md"]));
  for (const line of [progress, ...ofFiles(11).slowest(10)]) {
    assertMatch(line, new RegExp(pattern));
  }
});

Deno.test("Summary notes skipped tests and steps with their files, in both forms of the output", () => {
  const summary = new Summary();
  shown(
    summary,
    [
      "./a_test.ts => a => b ... ignored (0ms)",
      "./a_test.ts => runs ... ok (3ms)",
      "running 2 tests from ./b_test.ts",
      "whole ... ignored (0ms)",
      "  a step ... ignored (0ms)",
    ].join("\n"),
  );
  assertEquals(summary.skips, [
    { file: "a_test.ts", name: "a => b" },
    { file: "b_test.ts", name: "whole" },
    { file: "b_test.ts", name: "a step" },
  ]);
});
