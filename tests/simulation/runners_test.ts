/**
 * Runs the applications of `apps/` in the test runners of the runtimes in the variable RUNTIMES: `RUNTIMES=node,bun`.
 * They use the npm package, so `deno task npm` and `npm ci --prefix tools/npm` have to come first.
 */
import { assert, assertMatch } from "@std/assert";
import { cp } from "node:fs/promises";
import { IS_GATE } from "../../tools/runner/_depth.ts";
import { npmProject } from "../harness/npm_project.ts";
import { CASES } from "./apps/mod.ts";

const COUNT = IS_GATE ? 2 : CASES.length;
const TESTS = `
  import { acceptsTwin, CASES, findsMistake } from "./apps/mod.ts";
  for (const one of CASES.slice(0, ${COUNT})) {
    test(one[0], async () => {
      await findsMistake(one);
      await acceptsTwin(one, 1, ${IS_GATE ? 2 : 5});
    });
  }`;
/** Only those of Node.js replace the immediates that a simulation needs. */
const FAKE_TIMERS = `
  import { rejects } from "node:assert";
  import { simulateApp } from "@devts/devts/testing";
  test("fake timers are refused", async ({ mock }) => {
    mock.timers.enable();
    const options = { setup() {}, run() {}, check() {} };
    await rejects(simulateApp(options), /under fake timers/);
  });`;

for (const runtime of Deno.env.get("RUNTIMES")?.split(",") ?? []) {
  Deno.test(`simulateApp works in the test runner of ${runtime}`, async () => {
    await using project = await npmProject();
    const isBun = runtime.endsWith("bun");
    await cp(new URL("apps", import.meta.url), `${project.path}/apps`, {
      recursive: true,
    });
    await Deno.writeTextFile(
      `${project.path}/apps.test.mjs`,
      `import { test } from "${isBun ? "bun" : "node"}:test";${TESTS}` +
        (isBun ? "" : FAKE_TIMERS),
    );
    const { success, stdout, stderr } = await new Deno.Command(runtime, {
      args: isBun
        ? ["test", "--timeout=600000"]
        : ["--test", "--test-reporter=tap"],
      cwd: project.path,
    }).output();
    const output = await new Blob([stdout, stderr]).text();
    assert(success, output);
    assertMatch(
      output,
      new RegExp(`^(?:# pass ${COUNT + 1}| ${COUNT} pass)$`, "m"),
    );
  });
}
