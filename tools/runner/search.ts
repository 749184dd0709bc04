// deno-lint-ignore-file no-console -- writes for a person

/**
 * Tries new seeds in all seeded tests, as other runs repeat the same few: `deno task search --minutes=60 [PATH...]`.
 *
 * - `PATH` narrows the search to a file or a folder.
 * - `--jobs` is the number of files that run at the same time, by default that of the cores.
 * - `--from` is the first seed. By default, it is derived from the date and time.
 * - `--timeout` is the time after which a seed counts as hanging, by default 300 s.
 *
 * Each file gets its share of the remaining time, and divides it among its tests. Once a file has started, each of its
 * tests gets at least one seed, so a short search takes longer than asked. A test ends at its first failure.
 *
 * @module
 */
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import type { Trial } from "./search_protocol.ts";
import { seededFiles } from "./search_files.ts";
import { killAll, type Plan, runSeeds } from "./search_process.ts";
import { SIMULATED } from "./tiers.ts";

/** Seeds stay below 2³¹, as generators take 32 bits. */
const MAX_FROM = 1e9;

/** The seeds of a file. */
interface Result {
  passed: number;
  /** The command that repeats each failure. */
  readonly failures: string[];
}

/** Returns the shares of a file. A seed of a whole cluster takes far longer than one of a parser or a data structure. */
function sharesOf(file: string): number {
  return SIMULATED.test(file) || /^(?:tests|examples)\//.test(file) ? 8 : 1;
}

function commandOf(
  { file, from }: Pick<Plan, "file" | "from">,
  trial: Trial | null,
): string {
  const filter = trial
    ? ` --filter '${trial.name.replaceAll("'", `'\\''`)}'`
    : "";
  return `SEEDS=1 FROM=${trial?.seed ?? from} deno task test ${file}${filter}`;
}

/** Searches in a file. After a failure, a new process continues with the next test. */
async function searchIn(plan: Omit<Plan, "firstTest">): Promise<Result> {
  const result: Result = { passed: 0, failures: [] };
  for (let firstTest = 1;;) {
    const { passed, last, error } = await runSeeds({ ...plan, firstTest });
    result.passed += passed;
    if (error === null) return result;
    const command = commandOf(plan, last);
    result.failures.push(command);
    console.log(
      `\nFailure in ${plan.file}:\n${error}\nRepeat it: ${command}\n`,
    );
    if (last === null) return result;
    firstTest = last.test + 1;
  }
}

async function filesIn(paths: readonly string[]): Promise<string[]> {
  const root = pathToFileURL("./");
  const all = await seededFiles(root);
  const chosen = paths.flatMap((path) => {
    const start = pathToFileURL(`${path}/`).href;
    const files = all.filter((file) => `${root}${file}/`.startsWith(start));
    if (files.length > 0) return files;
    throw new TypeError(`Cannot search in ${path}: it has no seeded tests`);
  });
  return [...new Set(chosen)];
}

function numberOf(
  option: string,
  text: string | undefined,
  isValid = Number.isSafeInteger,
): number {
  const value = Number(text);
  if (value > 0 && isValid(value)) return value;
  throw new TypeError(
    `Cannot search with --${option}=${
      text ?? ""
    }: pass a number such as --${option}=10`,
  );
}

/** Prints the summary, and returns the exit code. */
function report(
  files: readonly string[],
  results: ReadonlyMap<string, Result>,
): number {
  console.log("\nSeeds of each file, summed over its tests:");
  for (const file of files) {
    const { passed = 0, failures = [] } = results.get(file) ?? {};
    const seeds = passed + failures.length;
    const why = results.has(file) ? "its tests were skipped" : "time was over";
    const note = seeds === 0 ? ` got none: ${why}` : "";
    console.log(`${String(seeds).padStart(8)}  ${file}${note}`);
  }
  const passed = results.values().reduce((sum, one) => sum + one.passed, 0);
  const failures = [...results.values()].flatMap((one) => one.failures);
  if (failures.length > 0) {
    console.log(`\nRepeat the failures:\n${failures.join("\n")}`);
  }
  const lacksTests = Boolean(Deno.env.get("CI")) &&
    results.values().some((one) => one.passed + one.failures.length === 0);
  if (lacksTests) {
    console.log("\nThe search fails, since CI must be able to run every file.");
  }
  const isOk = passed > 0 && failures.length === 0 && !lacksTests;
  console.log(
    `\n${
      isOk ? "ok" : "FAILED"
    } | ${passed} passed | ${failures.length} failed`,
  );
  return isOk ? 0 : 1;
}

async function main(args: string[]): Promise<number> {
  const now = 1 + Math.floor(Date.now() / 1_000) % MAX_FROM;
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      minutes: { type: "string" },
      jobs: { type: "string", default: String(navigator.hardwareConcurrency) },
      from: { type: "string", default: String(now) },
      timeout: { type: "string", default: "300" },
    },
  });
  const minutes = numberOf("minutes", values.minutes, Number.isFinite);
  const jobs = numberOf("jobs", values.jobs);
  const from = numberOf("from", values.from);
  const timeout = numberOf("timeout", values.timeout);
  const files = await filesIn(positionals.length > 0 ? positionals : ["."]);
  console.log(
    `Searches in ${files.length} files for ${minutes} min, from seed ${from}.`,
  );

  // Short searches do not always leave out the same files. Small shares come last, where they even out the jobs.
  const first = from % files.length;
  const waiting = [...files.slice(first), ...files.slice(0, first)].sort((
    a,
    b,
  ) => sharesOf(b) - sharesOf(a));
  const results = new Map<string, Result>();
  const end = Date.now() + 60_000 * minutes;
  /** The time at which each job expects to be free. */
  const ends = Array.from({ length: jobs }, () => 0);
  await Promise.all(ends.map(async (_, job) => {
    for (let now = Date.now(); now < end; now = Date.now()) {
      const shares = waiting.reduce((sum, file) => sum + sharesOf(file), 0);
      const file = waiting.shift();
      if (file === undefined) return;
      ends[job] = now;
      const left = ends.reduce((sum, at) => sum + end - Math.max(at, now), 0);
      const until = ends[job] = Math.min(
        end,
        now + left * sharesOf(file) / shares,
      );
      const seconds = Math.round((until - now) / 1_000);
      console.log(
        `[${
          files.length - waiting.length
        }/${files.length}] ${file}, for ${seconds} s`,
      );
      results.set(file, await searchIn({ file, from, until, timeout }));
    }
  }));
  return report(files, results);
}

if (import.meta.main) {
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, () => {
      killAll();
      Deno.exit(1);
    });
  }
  Deno.exitCode = await main(Deno.args);
}
