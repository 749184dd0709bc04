/** Runs test files of a release with its own runner, and compares what happened with the exceptions. */
import type { Exception } from "./exceptions.ts";
import { NO_MUTANT } from "./forwarding.ts";

/** How a test or a step has ended. */
export interface Outcome {
  /** The file that has registered it, which can be a suite. */
  readonly file: string;
  /** The name of a step is `test > step`. */
  readonly test: string;
  readonly state: "passed" | "failed" | "skipped";
  /** The error of a failed test, with its stack. */
  readonly error: string;
}

const TEST_CASE =
  /<testcase name="([^"]*)" classname="(?:\.\/)?([^"]*)"[^>]*>(.*?)<\/testcase>/gs;
const FAILURE = /<(?:failure|error) message="([^"]*)"\/?>([^<]*)/;
/** Matches the failure of a test that only repeats those of its steps. */
const OF_STEPS = /^\d+ test steps? failed$/;
/** Matches an error outside of all tests, which only the output has. */
const UNCAUGHT = /^\.\/(\S+) \(uncaught error\)\n(error: .*?)\n\n/gms;
const ENTITIES: Readonly<Record<string, string>> = {
  amp: "&",
  apos: "'",
  gt: ">",
  lt: "<",
  quot: '"',
};

/** Runs `deno task test` on files of a folder. */
export async function runTests(
  root: URL,
  files: readonly string[],
): Promise<Outcome[]> {
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["task", "test", "--no-check", "--junit-path=report.xml", ...files],
    cwd: root,
    env: { NO_COLOR: "1" },
  }).output();
  const output = await new Blob([stdout, stderr]).text();
  const report = await Deno.readTextFile(new URL("report.xml", root))
    .catch(() => "");
  if (!report.includes("</testsuites>")) {
    throw new Error(`Cannot run the tests of the release:\n${output}`);
  }
  const uncaught = output.matchAll(UNCAUGHT).map((
    [, file = "", error = ""],
  ): Outcome => ({ file, test: "(uncaught error)", state: "failed", error }));
  return [...uncaught, ...outcomesIn(report)];
}

function* outcomesIn(report: string): Iterable<Outcome> {
  for (
    const [, name = "", file = "", body = ""] of report.matchAll(TEST_CASE)
  ) {
    const test = unescaped(name);
    const [failure, message = "", details] = FAILURE.exec(body) ?? [];
    if (failure === undefined) {
      const state = body.includes("<skipped") ? "skipped" : "passed";
      yield { file, test, state, error: "" };
    } else if (!OF_STEPS.test(message)) {
      const error = unescaped(details?.trim() || message);
      yield { file, test, state: "failed", error };
    }
  }
}

function unescaped(xml: string): string {
  return xml.replace(/&(\w+);/g, (all, name: string) => ENTITIES[name] ?? all);
}

/** Returns true if a test got as far as its planted fault, or is a step that only plants one. */
function failsAtPlantedFault({ test, error }: Outcome): boolean {
  return error.startsWith(`Error: ${NO_MUTANT}`) ||
    / > +finds a fault in: /.test(test);
}

/** Returns a message for each file without tests, each failure that is no exception, and each needless exception. */
export function problemsOf(
  files: readonly string[],
  outcomes: readonly Outcome[],
  exceptions: readonly Exception[],
): string[] {
  const covers = (exception: Exception, outcome: Outcome): boolean =>
    exception.file === outcome.file && exception.test === outcome.test &&
    (outcome.state === "skipped" ||
      outcome.state === "failed" && outcome.error.includes(exception.error));
  const empty = files
    .filter((file) => !outcomes.some((outcome) => outcome.file === file));
  const failed = outcomes.filter((outcome) =>
    outcome.state === "failed" &&
    !failsAtPlantedFault(outcome) &&
    !exceptions.some((exception) => covers(exception, outcome))
  );
  const needless = exceptions.filter((exception) =>
    !exception.isOccasional &&
    !outcomes.some((outcome) => covers(exception, outcome))
  );
  return [
    ...empty.map((file) => `${file} has run no test`),
    ...failed.map(({ file, test, error }) => `${file}: ${test}\n${error}`),
    ...needless.map(({ file, test, error }) =>
      `${file}: ${test}\nIt no longer fails with "${error}": remove its exception`
    ),
  ];
}
