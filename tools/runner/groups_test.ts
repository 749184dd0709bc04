import { assertEquals, assertMatch } from "@std/assert";
import { RealFiles, writeGroups } from "./groups.ts";
import { Summary } from "./test_summary.ts";

/** Runs test files in groups, and returns the output as the runner reads it. */
async function run(
  sources: Readonly<Record<string, string>>,
  jobs: number,
): Promise<{ modules: number; summary: Summary; shown: string }> {
  const folder = await Deno.makeTempDir();
  try {
    for (const [file, source] of Object.entries(sources)) {
      await Deno.writeTextFile(`${folder}/${file}`, source);
    }
    const root = new URL(`file://${folder}/`);
    const paths = await writeGroups(root, Object.keys(sources), folder, 24);
    const preload = import.meta.resolve("./_time_limits.ts");
    const flags = ["-A", "--no-check", "--parallel", `--preload=${preload}`];
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["test", ...flags, ...paths],
      cwd: folder,
      env: { NO_COLOR: "1", DENO_JOBS: String(jobs) },
    }).output();
    const files = new RealFiles();
    const summary = new Summary();
    const shown = new TextDecoder().decode(stdout).split("\n")
      .map((line) => files.restore(line)).filter((line) => summary.shows(line));
    return { modules: paths.length, summary, shown: shown.join("\n") };
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

// Deno prints results in another form if it runs one module at a time.
for (const jobs of [1, 2]) {
  Deno.test(`failures and skips in a group name their files, with DENO_JOBS=${jobs}`, async () => {
    const { modules, summary, shown } = await run({
      "a_test.js": '\nDeno.test("fails", () => { throw new Error("no"); });',
      "b_test.js": 'throw new Error("broken");',
      "c_test.js": `Deno.test({ name: "skips", ignore: true, fn() {} });
        Deno.test(function passes() {});`,
      "d_test.js": `Deno.test("throws later", () => new Promise(() => {
        setTimeout(() => { throw new Error("uncaught"); });
      }));`,
      "e_test.js": 'Deno.test("is cancelled", () => {});',
    }, jobs);
    assertEquals(modules, 1);
    assertMatch(shown, /^\.\/a_test.js => fails \.\.\. FAILED/m);
    assertMatch(shown, /fails => \.\/a_test.js:2:/);
    assertMatch(shown, /^\.\/b_test.js => the file loads \.\.\. FAILED/m);
    assertMatch(shown, /^\.\/d_test.js \(uncaught error\)/m);
    assertEquals(summary.skips, [{ file: "c_test.js", name: "skips" }]);
    assertMatch(summary.result ?? "", /^FAILED \| 1 passed/);
  });
}

Deno.test("the hook of a file does not apply to other files", async () => {
  const { summary } = await run({
    "a_test.js": `Deno.test.beforeEach(() => { throw new Error("no"); });
      Deno.test("fails", () => {});`,
    "b_test.js": 'Deno.test("passes", () => {});',
  }, 2);
  assertMatch(summary.result ?? "", /^FAILED \| 1 passed \| 1 failed/);
});
