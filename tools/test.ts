// deno-lint-ignore-file no-console -- writes for a person

/**
 * `deno task test [ARGUMENT...]` runs `deno test`, and shows failures, progress and the summary
 * instead of a line for each test. `deno test -A FILE` shows every test of a file.
 *
 * @module
 */

import { filesUnder, ROOT } from "./members.ts";

const FLAGS = [
  "--doc",
  "--parallel",
  `--preload=${import.meta.resolve("./_time_limits.ts")}`,
  "--sanitize-ops",
  "--sanitize-resources",
];
/** Files with long waits. They start first, so that others run in the meantime. */
const FIRST = [
  "routing/nats/nats_test.ts",
  "transport/tls_test.ts",
  "transport/quic_test.ts",
  "transport/websocket_test.ts",
  "tests/upgrade_test.ts",
  "tests/released_examples_test.ts",
];
/** Number of files that run at the same time. Many tests wait, so it exceeds the processors. */
const JOBS = Deno.env.get("DENO_JOBS") ??
  2 * navigator.hardwareConcurrency;
/** Interval between two lines of progress, in ms. */
const PROGRESS = 15_000;
/** Number of last lines that are shown if `deno test` ends without a report of failures. */
const LAST = 40;

/** Matches a call that registers tests, such as `Deno.test` or `testStorage`. */
const TESTS = /^\s*(?:Deno\.test|test[A-Z]\w*)\b/m;
/** Matches the start of a program on a page or in a comment, which `--doc` runs. */
const PROGRAM = /^[ *]*```ts$/m;
/** Matches the file in a line of `deno test`, which has another form if files run one by one. */
const FILE = /^(?:running [1-9]\d* tests? from )?\.\/([^\s#]+)/;

/** Returns the paths of the files under a folder that have tests, or programs that run as tests. */
export async function filesWithTests(root: URL): Promise<Set<string>> {
  const files = new Set<string>();
  for await (const file of filesUnder(root, ".ts", ".md")) {
    const text = await Deno.readTextFile(file);
    const hasTests = file.pathname.endsWith("_test.ts") && TESTS.test(text);
    if (hasTests || PROGRAM.test(text)) {
      files.add(file.pathname.slice(root.pathname.length));
    }
  }
  return files;
}

/** Reduces the output of `deno test`. */
export class Summary {
  /** Number of tests that have passed so far. */
  passed = 0;
  readonly #last: string[] = [];
  readonly #files: ReadonlySet<string>;
  readonly #begun = new Set<string>();
  #isReport = false;

  /** @param files The paths of all files of the run, if they are known. */
  constructor(files: ReadonlySet<string> = new Set()) {
    this.#files = files;
  }

  /** Returns a line that says how far the run is. `.ci/run` finds it by its last words. */
  get progress(): string {
    const tests = `${this.passed} tests have passed so far`;
    if (this.#files.size === 0) return tests;
    return `${this.#begun.size} of ${this.#files.size} files have begun, ${tests}`;
  }

  /** Returns true if a line of the output is worth showing. */
  shows(line: string): boolean {
    this.#isReport ||= /^\s*ERRORS\s*$/.test(line);
    if (this.#isReport) return true;
    if (/ \.\.\. ok \(/.test(line)) this.passed++;
    const [, file = ""] = FILE.exec(line) ?? [];
    if (this.#files.has(file)) this.#begun.add(file);
    this.#last.push(line);
    if (this.#last.length > LAST) this.#last.shift();
    return / \.\.\. FAILED |^(ok|FAILED) \| |has been running for/.test(line);
  }

  /** Returns the last lines, if no report of failures was among them. */
  get last(): readonly string[] {
    return this.#isReport ? [] : this.#last;
  }
}

/** Runs the tests; resolves to the exit code. */
async function main(args: readonly string[]): Promise<number> {
  const isEverything = args.every((arg) => arg.startsWith("-"));
  const summary = new Summary(
    isEverything ? await filesWithTests(ROOT) : new Set(),
  );
  const files = isEverything ? [...FIRST, "."] : [];
  if (isEverything) {
    console.log(
      "Runs some thousand tests. Two processors need about twenty minutes.",
    );
  }
  const child = new Deno.Command(Deno.execPath(), {
    args: ["test", "-A", ...FLAGS, ...args, ...files],
    env: { NO_COLOR: "1", DENO_JOBS: String(JOBS) },
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const timer = setInterval(() => console.log(summary.progress), PROGRESS);
  const show = async (
    output: ReadableStream<Uint8Array<ArrayBuffer>>,
  ): Promise<void> => {
    let rest = "";
    const texts = output.pipeThrough(new TextDecoderStream());
    for await (const text of texts) {
      const lines = (rest + text).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) if (summary.shows(line)) console.log(line);
    }
    if (summary.shows(rest)) console.log(rest);
  };
  await Promise.all([show(child.stdout), show(child.stderr)]);
  clearInterval(timer);
  const { code } = await child.status;
  if (code !== 0) { for (const line of summary.last) console.log(line); }
  return code;
}

if (import.meta.main) Deno.exitCode = await main(Deno.args);
