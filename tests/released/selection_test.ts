import { assertEquals } from "@std/assert";
import type { Tree } from "./forwarding.ts";
import { isUnchanged } from "./selection.ts";

const TEST = 'import { start } from "./_start.ts";\n\ntest(start);\n';
const SOURCES = {
  "node/a_test.ts": TEST,
  "node/_start.ts":
    'import { a } from "./a.ts";\nimport { b } from "./_b.ts";\n',
  "node/_b.ts": "export const b = {};\n",
  "node/a.ts": "export const a = 1;\n",
};

function treeWith(changes: Readonly<Record<string, string>>): Tree {
  const sources = new Map(Object.entries({ ...SOURCES, ...changes }));
  return { root: new URL("file:///"), sources, entries: new Map(), config: {} };
}

Deno.test("isUnchanged() sees changes of a test and of its support, but ignores added tests and the product", () => {
  for (
    const [file, source, expected] of [
      ["node/a.ts", "export const a = 2;\n", true],
      ["node/a_test.ts", `${TEST}\ntest(more);\n`, true],
      ["node/a_test.ts", TEST.replace("(start)", "(other)"), false],
      ["node/_b.ts", "export const b = { safe: true };\n", false],
    ] as const
  ) {
    const ours = treeWith({ [file]: source });
    assertEquals(
      isUnchanged("node/a_test.ts", treeWith({}), ours),
      expected,
      source,
    );
  }
});
