/** Reads the output of `deno test`, which has a line for each of some thousand tests. */
import type { Skip } from "./skips.ts";

/** Number of last lines that are shown if `deno test` ends without a report of failures. */
const LAST = 40;
/** Matches the file in a line of `deno test`, which has another form if files run one by one. */
const FILE = /^(?:running [1-9]\d* tests? from )?\.\/([^\s#]+)/;
/** Matches the name of a test or step that was skipped. */
const SKIPPED = /^(?:\S+ =>)?\s*(.+) \.\.\. ignored \(/;
/** Matches the duration in the result of a test. A step is indented, or has the name of its test and dots before its own. */
const DURATION =
  /^\S(?:(?! \.\.\. ).)* \.\.\. (?:ok|FAILED.*) \((?:(\d+)ms|(?:(\d+)m)?(\d+)s)\)$/;
/** Matches the line with the numbers of passed and failed tests. */
const RESULT = /^(?:ok|FAILED) \| /;

/** Reduces the output of `deno test`. */
export class Summary {
  /** Number of tests that have passed so far. */
  passed = 0;
  /** The last line with the numbers of passed and failed tests. Earlier ones are part of error messages. */
  result: string | null = null;
  readonly skips: Skip[] = [];
  readonly #last: string[] = [];
  readonly #files: ReadonlySet<string>;
  readonly #begun = new Set<string>();
  /** Sum of the durations of each file's tests, in ms. */
  readonly #times = new Map<string, number>();
  /** The file that the last lines are about. */
  #file = "";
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

  /** Returns true if a line of the output is worth showing at once. A long test starts such lines with "Progress: ". */
  shows(line: string): boolean {
    if (RESULT.test(line)) {
      this.result = line;
      return false;
    }
    this.#isReport ||= /^\s*ERRORS\s*$/.test(line);
    if (this.#isReport) return true;
    if (/ \.\.\. ok \(/.test(line)) this.passed++;
    const file = this.#file = FILE.exec(line)?.[1] ?? this.#file;
    if (this.#files.has(file)) this.#begun.add(file);
    const [isResult, ms = 0, minutes = 0, seconds = 0] = DURATION.exec(line) ??
      [];
    if (isResult) {
      const time = Number(ms) + 1_000 * Number(seconds) +
        60_000 * Number(minutes);
      this.#times.set(file, time + (this.#times.get(file) ?? 0));
    }
    const name = SKIPPED.exec(line)?.[1];
    if (name !== undefined) this.skips.push({ file, name });
    this.#last.push(line);
    if (this.#last.length > LAST) this.#last.shift();
    return / \.\.\. FAILED |has been running for|^Progress: /.test(line);
  }

  /** Returns a line for each of the slowest files, if the run has several files. */
  slowest(count: number): readonly string[] {
    if (this.#times.size < 2) return [];
    const lines = [...this.#times].sort(([, a], [, b]) => b - a)
      .slice(0, count)
      .map(([file, ms]) => `${(ms / 1_000).toFixed(1).padStart(7)} s  ${file}`);
    return ["The slowest files:", ...lines];
  }

  /** Returns the last lines, if no report of failures was among them. */
  get last(): readonly string[] {
    return this.#isReport ? [] : this.#last;
  }
}
