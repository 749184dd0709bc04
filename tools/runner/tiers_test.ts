import { assertEquals, assertThrows } from "@std/assert";
import { isInGate, KINDS, LONG } from "./gate.ts";
import { ROOT } from "../members.ts";
import {
  APART,
  filesWithTests,
  FIRST,
  partOf,
  quickRuns,
  SLOW,
  slowRuns,
} from "./tiers.ts";

const ALL = [...await filesWithTests(ROOT)];

Deno.test("each pattern and path of slow tests matches a file", () => {
  const stale = SLOW.filter((slow) => !ALL.some((file) => slow.test(file)));
  assertEquals(stale, []);
  assertEquals(
    [...FIRST, ...APART, ...LONG].filter((file) => !ALL.includes(file)),
    [],
  );
});

Deno.test("each file with tests is in exactly one run", () => {
  const runs = [...quickRuns(ALL), ...slowRuns(ALL)];
  assertEquals(runs.flatMap(({ files }) => files).sort(), ALL.toSorted());
});

Deno.test("the jobs of the hosted CI run each slow file exactly once", async () => {
  const workflow = new URL(".github/workflows/test.yml", ROOT);
  const parts = (await Deno.readTextFile(workflow))
    .match(/(?<=- slow:)\S+|(?<=- )(?:released|simulated)$/gm) ?? [];
  const filesOf = (all: readonly string[]): string[] =>
    slowRuns(all).flatMap(({ files }) => files);
  assertEquals(
    parts.flatMap((part) => filesOf(partOf(ALL, part))).sort(),
    filesOf(ALL).sort(),
  );
});

Deno.test("the hosted CI has a job for each stage in .ci/platforms", async () => {
  const workflow = await Deno.readTextFile(
    new URL(".github/workflows/test.yml", ROOT),
  );
  const stages = await Array.fromAsync(
    Deno.readDir(new URL(".ci/platforms/", ROOT)),
    ({ name }) => name.replace(/\.sh$/, ""),
  );
  assertEquals(
    stages.filter((stage) => !workflow.includes(`- ${stage}\n`)),
    [],
  );
});

Deno.test("the gate has a file of each kind, and names no missing file", () => {
  for (const [kind, { folder, gate }] of Object.entries(KINDS)) {
    const own = ALL.filter((file) => file.startsWith(folder) && isInGate(file));
    const missing = gate.filter((name) =>
      !own.some((file) => file.endsWith(`/${name}_test.ts`))
    );
    assertEquals([own.length > 0, missing], [true, []], kind);
  }
});

Deno.test("partOf() refuses a part that does not exist", () => {
  for (const part of ["", "0/4", "5/4", "1/0", "quick"]) {
    assertThrows(() => partOf(ALL, part), RangeError, 'such as "2/4"');
  }
});

Deno.test("filesWithTests() finds tests and programs, and skips other files", async () => {
  const root = await Deno.makeTempDir();
  try {
    await Deno.mkdir(`${root}/deep`);
    await Deno.mkdir(`${root}/dist`);
    const texts = {
      "a_test.ts": 'Deno.test("a", run);',
      "deep/b_test.ts": 'testStorage("b", make);',
      "deep/c.ts": "/**\n * ```ts\n * run();\n * ```\n */",
      "d.md": "```ts\nrun();\n```",
      "_support.ts": "export const run = () => {};",
      "testing.ts": 'Deno.test("a", run);',
      "ignored.md": "```ts ignore\nrun();\n```",
      "dist/d.md": "```ts\nrun();\n```",
    };
    for (const [file, text] of Object.entries(texts)) {
      await Deno.writeTextFile(`${root}/${file}`, text);
    }
    assertEquals(
      await filesWithTests(new URL(`file://${root}/`)),
      new Set(["a_test.ts", "deep/b_test.ts", "deep/c.ts", "d.md"]),
    );
  } finally {
    await Deno.remove(root, { recursive: true });
  }
});
