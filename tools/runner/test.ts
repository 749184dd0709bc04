// deno-lint-ignore-file no-console -- writes for a person

/**
 * Runs `deno test`, and shows failures, progress, the slowest files, the summary and skipped tests instead of
 * a line for each test.
 *
 * - `deno task test` runs the quick tests.
 * - `deno task test:slow` runs all others, and the programs on pages and in comments.
 * - `deno task test:slow --part=released` runs those of released versions, `--part=simulated` the simulations,
 *   and `--part=2/4` a quarter of the rest.
 * - `deno task test FILE...` runs these files.
 *
 * Other arguments go to `deno test`. With the variable `CI`, a test that this machine cannot run fails the run.
 * With `DEPTH=gate`, the files that `gate.ts` leaves out run only if they are named.
 *
 * @module
 */

import { IS_GATE } from "./_depth.ts";
import { FIXTURES } from "./_fixtures.ts";
import { CHOSEN_PORTS } from "./_ports.ts";
import { isInGate } from "./gate.ts";
import { RealFiles, writeGroups } from "./groups.ts";
import { ROOT, TEST_CONFIG } from "../members.ts";
import { reportSkips, type Skip, thisMachine } from "./skips.ts";
import { Summary } from "./test_summary.ts";
import {
  filesWithTests,
  partOf,
  quickRuns,
  type Run,
  slowRuns,
} from "./tiers.ts";

const FLAGS = [
  `--config=${TEST_CONFIG}`,
  "--parallel",
  `--preload=${import.meta.resolve("./_time_limits.ts")}`,
  `--preload=${import.meta.resolve("./_virtual_time.ts")}`,
  "--sanitize-ops",
  "--sanitize-resources",
];
/** Number of files that run at the same time. Many tests wait, so it exceeds the cores. */
const JOBS = Deno.env.get("DENO_JOBS") ??
  2 * navigator.hardwareConcurrency;
/** Number of files that a run names as its slowest. */
const SLOWEST = Number(Deno.env.get("SLOWEST") || 10);
/** Interval between two lines of progress, in ms. */
const PROGRESS = 15_000;

/** Runs `deno test` once. */
async function execute(
  { title, args, files, grouped }: Run,
  flags: readonly string[],
): Promise<{ readonly code: number; readonly skips: readonly Skip[] }> {
  if (title !== "") console.log(title);
  const summary = new Summary(new Set(files));
  const ports = await Deno.makeTempDir({ prefix: "devts_ports_" });
  const groups = await Deno.makeTempDir({ prefix: "devts_groups_" });
  const fixtures = await Deno.makeTempDir({ prefix: "devts_fixtures_" });
  // A filter must see the names of tests, to which a group adds the file.
  const paths = !grouped
    ? []
    : flags.some((flag) => flag.startsWith("--filter"))
    ? grouped.files
    : await writeGroups(ROOT, grouped.files, groups, grouped.size);
  const realFiles = new RealFiles();
  const child = new Deno.Command(Deno.execPath(), {
    args: ["test", "-A", ...FLAGS, ...flags, ...args, ...paths],
    env: {
      NO_COLOR: "1",
      DENO_JOBS: String(JOBS),
      [CHOSEN_PORTS]: ports,
      [FIXTURES]: fixtures,
    },
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const timer = setInterval(() => console.log(summary.progress), PROGRESS);
  const read = (given: string): void => {
    const line = realFiles.restore(given);
    if (summary.shows(line)) console.log(line);
  };
  const show = async (
    output: ReadableStream<Uint8Array<ArrayBuffer>>,
  ): Promise<void> => {
    let rest = "";
    const texts = output.pipeThrough(new TextDecoderStream());
    for await (const text of texts) {
      const lines = (rest + text).split("\n");
      rest = lines.pop() ?? "";
      lines.forEach(read);
    }
    read(rest);
  };
  await Promise.all([show(child.stdout), show(child.stderr)]);
  clearInterval(timer);
  const { code } = await child.status;
  await Deno.remove(ports, { recursive: true });
  await Deno.remove(groups, { recursive: true });
  await Deno.remove(fixtures, { recursive: true });
  if (code !== 0) { for (const line of summary.last) console.log(line); }
  for (const line of summary.slowest(SLOWEST)) console.log(line);
  if (summary.result !== null) console.log(summary.result);
  const isEmpty = summary.result?.startsWith("ok | 0 passed | 0 failed (");
  if (isEmpty) console.log("error: `deno test` has found no test.");
  return { code: isEmpty ? 1 : code, skips: summary.skips };
}

/** Runs the tests that the arguments ask for; resolves to the exit code. */
async function main(given: readonly string[]): Promise<number> {
  const flags = given.filter((arg) => !/^--(?:slow$|part=)/.test(arg));
  const part = given.find((arg) => arg.startsWith("--part="))?.split("=")[1];
  const hasFiles = flags.some((arg, i) =>
    !arg.startsWith("-") && flags[i - 1] !== "--filter"
  );
  const runsOf = given.includes("--slow") ? slowRuns : quickRuns;
  if (part !== undefined && (hasFiles || runsOf === quickRuns)) {
    throw new TypeError(
      "Cannot use --part: it selects among all slow tests; pass it to `deno task test:slow`, without files",
    );
  }
  const all = hasFiles ? [] : [...await filesWithTests(ROOT)];
  const chosen = part === undefined ? all : partOf(all, part);
  const { kept = [], long = [] } = Object.groupBy(
    chosen,
    (file) => !IS_GATE || isInGate(file) ? "kept" : "long",
  );
  const runs = hasFiles
    ? [{ title: "", args: ["--doc"], files: [] }]
    : runsOf(kept);
  const skips: Skip[] = [];
  let code = 0;
  for (const run of runs) {
    const result = await execute(run, flags);
    skips.push(...result.skips);
    code ||= result.code;
  }
  const { lines, unexpected } = reportSkips(skips, thisMachine());
  for (const line of lines) console.log(line);
  const { length } = runsOf(long).flatMap(({ files }) => files);
  // `.ci/run` adds up these lines.
  if (length > 0) {
    console.log(`Skipped ${length} whole files that only DEPTH=long runs.`);
  }
  if (!hasFiles && runsOf === quickRuns) {
    console.log("Skipped the slow tests. `deno task test:slow` runs them.");
  }
  if (!Deno.env.get("CI") || unexpected.length === 0) return code;
  console.log("The run fails, since CI must be able to run every test.");
  return code || 1;
}

// Because of its name, `deno test` imports this file, too.
if (import.meta.main) Deno.exitCode = await main(Deno.args);
