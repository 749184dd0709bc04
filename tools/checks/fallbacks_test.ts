/** Code for an earlier release is deleted in time: see `node/behaviours/releases.ts`. */
import { assertEquals } from "@std/assert";
import { isAtLeast, RELEASE } from "@devts/node/internal";
import { isTest } from "./import_graph.ts";
import { filesUnder, parseConfig, ROOT } from "../members.ts";
import { lineAt } from "./scan.ts";

/** Returns the lines of the comments whose code a release must no longer have. */
function overdueIn(source: string, release: string): number[] {
  return [...source.matchAll(/Delete[\s*/]+in[\s*/]+(\d+)\.(\d+)/g)]
    .filter(([, major, minor]) =>
      isAtLeast(release, `${Number(major)}.${Number(minor)}.0`)
    )
    .map(({ index }) => lineAt(source, index));
}

Deno.test("nodes announce the version of the package", async () => {
  const config = await Deno.readTextFile(new URL("deno.json", ROOT));
  assertEquals(RELEASE, parseConfig(config).version);
});

Deno.test("a fallback is overdue from the release that its comment names", () => {
  const source = "// Delete in 0.8.0: a\n/** Delete in\n * 0.10.0: b */";
  assertEquals(overdueIn(source, "0.7.9"), []);
  assertEquals(overdueIn(source, "0.8.0"), [1]);
  assertEquals(overdueIn(source, "1.0.0"), [1, 2]);
});

Deno.test("no fallback for an earlier release is overdue", async () => {
  const places: string[] = [];
  for await (const file of filesUnder(ROOT, ".ts", ".tsx")) {
    const path = file.href.slice(ROOT.href.length);
    if (isTest(path)) continue;
    const lines = overdueIn(await Deno.readTextFile(file), RELEASE);
    places.push(...lines.map((line) => `${path}:${line}`));
  }
  assertEquals(places, []);
});
