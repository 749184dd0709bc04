import {
  assert,
  assertEquals,
  assertMatch,
  assertStringIncludes,
} from "@std/assert";
import { filesUnder, ROOT } from "../members.ts";
import { seededFiles } from "./search_files.ts";

/** A folder with a test file, and the tasks of this checkout. */
class Project implements AsyncDisposable {
  readonly #folder = Deno.makeTempDirSync();

  constructor(...lines: readonly string[]) {
    const tasks = {
      test: `deno run -A ${import.meta.resolve("./test.ts")}`,
      search: `deno run -A ${import.meta.resolve("./search.ts")}`,
    };
    Deno.writeTextFileSync(
      `${this.#folder}/deno.json`,
      JSON.stringify({ tasks }),
    );
    this.add("a_test.ts", ...lines);
  }

  add(file: string, ...lines: readonly string[]): void {
    const head =
      `import { testSeedLoop, testSeeds } from "${ROOT}tests/harness/seeds.ts";`;
    Deno.writeTextFileSync(
      `${this.#folder}/${file}`,
      [head, ...lines].join("\n"),
    );
  }

  async run(command: string): Promise<{ code: number; text: string }> {
    const { code, stdout } = await new Deno.Command("sh", {
      args: [
        "-c",
        `${command.replace("deno task", '"$0" task -q')} 2>&1`,
        Deno.execPath(),
      ],
      cwd: this.#folder,
      env: { NO_COLOR: "1" },
    }).output();
    return { code, text: new TextDecoder().decode(stdout).trim() };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return Deno.remove(this.#folder, { recursive: true });
  }
}

Deno.test("the search goes on after a failure and a hang, and prints commands that repeat them", async () => {
  await using project = new Project(
    `testSeeds("Ada's $sum", 1, (seed) => { if (seed === 13) throw new Error("unlucky"); });`,
    `testSeeds("spins", 1, (seed) => { while (seed === 12); });`,
    `testSeeds("exits", 1, (seed) => { if (seed === 11) Deno.exit(3); });`,
  );
  const { code, text } = await project.run(
    "deno task search --minutes=9 --from=10 --timeout=15",
  );
  assertMatch(text, /unlucky[^]*It hangs[^]* 9 {2}a_test.ts\n/);
  assertEquals(
    [code, text.split("\n").at(-1)],
    [1, "FAILED | 6 passed | 3 failed"],
  );
  const [first = "", ...others] = text.match(/(?<=^Repeat it: ).*/gm) ?? [];
  assertEquals(others, [
    "SEEDS=1 FROM=12 deno task test a_test.ts --filter 'spins'",
    "SEEDS=1 FROM=11 deno task test a_test.ts --filter 'exits'",
  ]);
  const again = await project.run(first);
  assertStringIncludes(again.text, "Error: unlucky");
  assertEquals(again.code, 1);
});

Deno.test("the search runs only seeded tests, with new seeds, until its time is over", async () => {
  await using project = new Project(
    `Deno.test("fixed", () => { throw new Error("it has run"); });`,
    `testSeeds("new", 1, (seed) => { if (seed === 1) throw new Error("old"); });`,
  );
  const { code, text } = await project.run("deno task search --minutes=0.05");
  assertMatch(text, /from seed \d+[^]*\nok \| [1-9]\d* passed \| 0 failed$/);
  assertEquals(code, 0);
});

Deno.test("the search fails for a file that does not load, and for wrong arguments", async () => {
  await using project = new Project(`testSeeds("a", 1, missing);`);
  for (
    const [args, error] of Object.entries({
      "--minutes=1": "missing is not defined",
      "--minutes=1 other": "Cannot search in other",
      "--minutes=soon": "Cannot search with --minutes=soon",
      "--minute=1": "Unknown option",
    })
  ) {
    const { code, text } = await project.run(`deno task search ${args}`);
    assertStringIncludes(text, error);
    assertEquals(code, 1);
  }
});

Deno.test("in CI, the search fails if the tests of a file are skipped", async () => {
  await using project = new Project(
    `testSeedLoop("a", 1, () => {}, { ignore: true });`,
  );
  project.add("b_test.ts", `testSeedLoop("b", 1, ([seed]) => {});`);
  for (const [ci, expected] of [["", 0], ["true", 1]]) {
    const { code, text } = await project.run(
      `CI=${ci} deno task search --minutes=9`,
    );
    assertStringIncludes(text, "a_test.ts got none: its tests were skipped");
    assertEquals(code, expected);
  }
});

/** Files that look like simulations, and why the search leaves them out. */
const LEFT_OUT: Readonly<Record<string, string>> = {
  "devts/backup/simulated_outages_test.ts": "fixed scenarios",
  "devts/documents/simulated_test.ts": "fixed scenarios",
  "devts/jobs/tests/simulated_cancels_test.ts": "fixed scenarios",
  "devts/testing/simulation/ambient_test.ts": "tests the simulator",
  "devts/testing/simulation/env_test.ts": "tests the simulator",
  "devts/testing/simulation/simulate_app_test.ts": "tests the simulator",
  "devts/topics/tests/compaction_rules_test.ts": "planted faults",
  "devts/topics/tests/rules_test.ts": "planted faults",
  "devts/workflows/tests/simulated_crashes_test.ts": "fixed scenarios",
  "devts/workflows/tests/simulated_crossings_test.ts": "fixed scenarios",
  "examples/tests/own_store_test.ts": "an example for users",
  "examples/tests/simulated_ledger_test.ts": "an example for users",
  "node/coordination/memory_test.ts": "tests a checker",
  "node/objects/invariants/rules_test.ts": "planted faults",
  "node/objects/outbox/simulated_crashes_test.ts": "fixed scenarios",
  "node/state/tests/expiry_test.ts": "a fixed script",
  "node/testing_test.ts": "tests the simulator",
  "node/tests/simulated_test.ts": "fixed scenarios",
  "routing/sim/simulate_test.ts": "tests the simulator",
  "tests/manual/simulated_guarantees_test.ts": "fixed scenarios",
  "tests/network/nats_test.ts": "real servers",
  "tests/simulation/simulated_ownership_faults_test.ts": "planted faults",
};

Deno.test("each simulation and property test takes part in the search", async () => {
  const seeded = await seededFiles(ROOT);
  const others: string[] = [];
  for await (const file of filesUnder(ROOT, "_test.ts")) {
    const path = file.href.slice(ROOT.href.length);
    const text = await Deno.readTextFile(file);
    assert(
      !/env\.get\("(?:SEEDS|FROM)"/.test(text),
      `${path} must use testSeeds()`,
    );
    const isRandom = path.includes("/simulated") ||
      /for \(\w+ seed\b|\bfc\.assert\(|\bsimulate(?:Store)?[(<]/.test(text);
    if (isRandom && !seeded.includes(path)) others.push(path);
  }
  assertEquals(
    others.sort(),
    Object.keys(LEFT_OUT),
    "register seeded tests with testSeeds()",
  );
});
