import { assertEquals, assertStringIncludes } from "@std/assert";
import { reportSkips, type Skip } from "./skips.ts";

const COMPLETE = { missing: [], hasRuntimes: false };
const RUNTIMES: Skip = {
  file: "tests/runtimes/runtimes_test.ts",
  name: "one cluster of all",
};

Deno.test("reportSkips() counts the skips that every machine has", () => {
  const suite = {
    file: "routing/hop_test.ts",
    name: "fifty nodes (skipped: it floods)",
  };
  assertEquals(reportSkips([suite, suite, RUNTIMES], COMPLETE), {
    lines: [
      "Skipped 2 tests that do not apply to their subject or to this runtime.",
      "Skipped 1 test in Node.js and Bun: CONTRIBUTING.md says how to run them.",
    ],
    unexpected: [],
  });
  assertEquals(reportSkips([], COMPLETE).lines, ["Skipped no test."]);
});

Deno.test("reportSkips() names any other skip, and what to install", () => {
  const skips = [
    {
      file: "examples/page_test.ts",
      name: "a page (skipped: there is no Chromium)",
    },
    { file: "devts/new_test.ts", name: "has no reason" },
    RUNTIMES,
  ];
  const { lines, unexpected } = reportSkips(skips, {
    missing: ["chromium"],
    hasRuntimes: true,
  });
  assertEquals(unexpected, skips);
  assertStringIncludes(
    lines.join("\n"),
    "  devts/new_test.ts: has no reason\n",
  );
  assertStringIncludes(lines.join("\n"), "apt-get install chromium");
});

Deno.test("a run that finds no test fails", async () => {
  const file = await Deno.makeTempFile({ suffix: "_test.ts" });
  try {
    const { code, stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", import.meta.resolve("./test.ts"), "--no-check", file],
    }).output();
    assertStringIncludes(new TextDecoder().decode(stdout), "found no test");
    assertEquals(code, 1);
  } finally {
    await Deno.remove(file);
  }
});

Deno.test("a skip that is not expected fails a run only in CI", async () => {
  const file = await Deno.makeTempFile({ suffix: "_test.ts" });
  try {
    await Deno.writeTextFile(
      file,
      'Deno.test({ name: "needs more", ignore: true, fn() {} });',
    );
    for (const [CI, expected] of [["", 0], ["true", 1]] as const) {
      const { code, stdout } = await new Deno.Command(Deno.execPath(), {
        args: [
          "run",
          "-A",
          import.meta.resolve("./test.ts"),
          "--no-check",
          file,
        ],
        env: { CI },
      }).output();
      const output = new TextDecoder().decode(stdout);
      assertStringIncludes(output, "needs more");
      assertEquals(code, expected, output);
    }
  } finally {
    await Deno.remove(file);
  }
});
