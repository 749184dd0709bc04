import { assertEquals } from "@std/assert";
import { isTest, isTesting } from "./import_graph.ts";
import { filesUnder, ROOT } from "../members.ts";
import { ALLOWED, tricksIn } from "./tricks.ts";

/** Matches the files that are not published, are generated, or are conformance suites. */
const SKIPPED =
  /^(?:bench|dist|examples|tests|tools)\/|\/suites\/|_bench\.ts$|\.generated\.ts$/;

Deno.test("the published code has exactly the tricks that tools/checks/tricks.ts lists", async () => {
  const found: string[] = [];
  for await (const file of filesUnder(ROOT, ".ts", ".tsx")) {
    const path = file.href.slice(ROOT.href.length);
    if (SKIPPED.test(path) || isTest(path) || isTesting(path)) continue;
    for (const [kind, count] of tricksIn(await Deno.readTextFile(file))) {
      found.push(`${path} ${kind} ${count}`);
    }
  }
  const allowed = ALLOWED.map(([path, kind, count]) =>
    `${path} ${kind} ${count}`
  );
  assertEquals(found.sort(), allowed.sort());
});

Deno.test("tricksIn() finds each kind of trick in code, and none in comments", () => {
  for (
    const [kind, code] of [
      ["patch", "Promise.race = ours;"],
      ["patch", "Object.assign(client, { release });"],
      ["stack", 'if (error.stack?.includes("pg")) retry();'],
      ["source", "const text = String(value.constructor);"],
      ["message", "if (/timeout/.test(error.message)) retry();"],
      ["microtasks", "while (isParked) await Promise.resolve();"],
    ] as const
  ) {
    assertEquals(tricksIn(code), [[kind, 1]]);
    assertEquals(tricksIn(`// ${code}`), []);
  }
});
