/** What a depth leaves out counts as skipped, from the test file to the last lines of `.ci/run`. */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { isInGate } from "./gate.ts";
import { writeGroups } from "./groups.ts";
import { ROOT } from "../members.ts";
import { filesWithTests, partOf } from "./tiers.ts";

type Strings = Readonly<Record<string, string>>;
type Result = { readonly code: number; readonly output: string };

async function folderWith(
  files: Strings,
): Promise<{ path: string } & AsyncDisposable> {
  const path = await Deno.makeTempDir();
  for (const [file, text] of Object.entries(files)) {
    await Deno.writeTextFile(`${path}/${file}`, text, { mode: 0o755 });
  }
  return {
    path,
    [Symbol.asyncDispose]: () => Deno.remove(path, { recursive: true }),
  };
}

async function run(
  program: string,
  args: string[],
  env: Strings,
): Promise<Result> {
  const { code, stdout, stderr } = await new Deno.Command(program, {
    args,
    env,
    cwd: ROOT,
  }).output();
  return { code, output: await new Blob([stdout, stderr]).text() };
}

function runner(DEPTH: string, ...args: string[]): Promise<Result> {
  return run(Deno.execPath(), ["run", "-A", "tools/runner/test.ts", ...args], {
    DEPTH,
    CI: "true",
  });
}

/** Runs a group of two files. Each has three planted faults, the last of which is a step that quotes `code`. */
async function plant(depth: string, code = "true"): Promise<Result> {
  const test = `
    import { mutantTest } from "${ROOT}tests/harness/_mutant.ts";
    const folder = import.meta.resolve("./");
    const fault = (name, code) =>
      mutantTest(name, { folder, file: "rule.ts", code, fault: "false" }, ["rule.ts"], ({ holds }) => {
        if (holds !== false) throw new Error("not planted");
      });
    Deno.test(fault("first", "true"));
    Deno.test(fault("second", "true"));
    Deno.test("steps", (t) => t.step(fault("third", "${code}")));`;
  const tests = { "a_test.js": test, "b_test.js": test };
  await using folder = await folderWith({
    ...tests,
    "rule.ts": "export const holds = true;",
  });
  const root = new URL(`file://${folder.path}/`);
  const groups = await writeGroups(root, Object.keys(tests), folder.path, 2);
  return await runner(depth, "--no-check", ...groups);
}

for (
  const [depth, summary, skips] of [
    ["long", "6 passed (2 steps) | 0 failed (", "no test"],
    ["gate", "4 passed | 0 failed | 2 ignored (2 steps)", "4 tests that only"],
    [
      "search",
      "2 passed | 0 failed | 4 ignored (2 steps)",
      "6 tests that only",
    ],
  ] as const
) {
  Deno.test(`with DEPTH=${depth}, only the faults that are planted count as passed`, async () => {
    const { code, output } = await plant(depth);
    assertStringIncludes(output, `ok | ${summary}`);
    assertStringIncludes(output, `Skipped ${skips}`);
    assertEquals(code, 0, output);
  });
}

Deno.test("the gate fails if a skipped fault does not quote the source", async () => {
  const { code, output } = await plant("gate", "gone");
  assertStringIncludes(output, 'rule.ts has "gone" 0 times');
  assertEquals(code, 1);
});

Deno.test("the gate counts a file that it leaves out", async () => {
  const slow = partOf([...await filesWithTests(ROOT)], "1/1");
  const shard = `${
    slow.findIndex((file) => !isInGate(file)) + 1
  }/${slow.length}`;
  const { output } = await runner("gate", "--slow", `--part=${shard}`);
  assertMatch(output, /^Skipped 1 whole files /m);
});

/** Runs `.ci/run` with a script in place of each `deno task`. */
async function ci(
  stages: string[],
  task: string,
  env: Strings = {},
): Promise<Result> {
  await using folder = await folderWith({
    npx: `#!/bin/sh\n[ "$3" = task ] || exit 0\n${task}`,
    git: "#!/bin/sh\n",
  });
  const PATH = `${folder.path}:${Deno.env.get("PATH")}`;
  return await run("bash", [".ci/run", ...stages], { PATH, DEPTH: "", ...env });
}

Deno.test(".ci/run adds up passes and skips, also of a stage in the background", async () => {
  const { code, output } = await ci(
    ["simulated", "quick"],
    `echo "ok | 5 passed (7 steps) | 0 failed | 12 ignored (3 steps) (1m2s)"
    echo "ok | 1 passed | 0 failed | 0 ignored (1 step) (9ms)"
    echo "ok | 2 passed | 0 failed | 4 ignored (50s)"
    echo "Skipped 11 whole files that only DEPTH=long runs."`,
  );
  assertEquals(output.trimEnd().split("\n").slice(-2), [
    "Skipped with DEPTH=gate: 40 tests and steps, 22 whole files",
    "16 passed, 0 failed",
  ]);
  assertMatch(output, /^Stage quick took \d+ s, and \d+ s of CPU time$/m);
  assertMatch(output, /^Stage simulated took \d+ s .* \d+ s of CPU time$/m);
  assertEquals(code, 0);
});

Deno.test(".ci/run fails if the runner refuses a skip", async () => {
  const { code, output } = await ci(
    ["quick"],
    'echo "ok | 1 passed | 0 failed | 1 ignored (1s)"; exit 1',
  );
  assertMatch(output, /\n1 passed, 1 failed\n$/);
  assertEquals(code, 1);
});

Deno.test(".ci/run shows all output of a search", async () => {
  const { code, output } = await ci(
    ["search"],
    'echo "got $4 $5"; echo "FAILED | 8 passed | 2 failed"; exit 1',
    { MINUTES: "3" },
  );
  assertMatch(output, /^got search --minutes=3$/m);
  assertMatch(output, /\n8 passed, 2 failed\n$/);
  assertEquals(code, 1);
});

Deno.test("an unknown depth or duration is refused", async () => {
  for (
    const { code, output } of [
      await plant("deep"),
      await ci(["quick"], "", { DEPTH: "deep" }),
      await ci(["search"], "", { MINUTES: "deep" }),
    ]
  ) {
    assertMatch(output, /Cannot .*=deep: use /);
    assertEquals(code > 0, true);
  }
});
