/** What `search.ts` and the test files that it runs tell each other. */

/** Start of the names of seeded tests during a search, so that a filter selects them. */
export const SEEDED = "[seeded] ";
/** Variable with the time at which the file should end, in ms since 1970. */
export const UNTIL = "SEARCH_UNTIL";
/** Variable with the number of the first test to run. It is above 1 after a failure. */
export const FIRST_TEST = "SEARCH_FIRST_TEST";

/** One seed of one test. */
export interface Trial {
  /** Number of the test among the seeded ones of its file, from 1. */
  readonly test: number;
  readonly name: string;
  /** `null` before its first seed. */
  readonly seed: number | null;
}

/** Returns the line that a test prints before a trial. The search thus knows the seed of a hang or a crash. */
export function lineOf({ test, seed, name }: Trial): string {
  return `[trial] ${test} ${seed ?? ""} ${name}`;
}

/** Reads such a line. Returns `null` for other output. */
export function trialOf(line: string): Trial | null {
  const [, test, seed, name = ""] = /\[trial\] (\d+) (\d*) (.*)/.exec(line) ??
    [];
  return test
    ? { test: Number(test), seed: seed ? Number(seed) : null, name }
    : null;
}
