/** Checks the options of `jobs()` and of its methods. */
import type { OptionNames } from "@devts/node/internal";
import { OBJECTS_OPTIONS } from "@devts/node/internal";
import type { JobState, QueueRules } from "./rows.ts";
import type {
  AddOptions,
  JobsOptions,
  ScheduleOptions,
  WorkOptions,
} from "./types.ts";

/** Maximum length of an id, a key and the name of a schedule, in characters. */
const MAX_TEXT = 200;
/** Maximum length of the open jobs, of those that are done, and of the failed ones, in bytes. */
const MAX_BYTES = 256 * 2 ** 20;
const TIMES = new Set(["backoff", "lease", "keep", "keepFailed"]);

/** The names of all options of `jobs()`. */
export const OPTIONS: OptionNames<JobsOptions> = {
  concurrency: true,
  perKey: true,
  attempts: true,
  backoff: true,
  lease: true,
  keep: true,
  keepFailed: true,
  maxJobs: true,
  ...OBJECTS_OPTIONS,
};

export const ADD_OPTIONS: OptionNames<AddOptions> = {
  id: true,
  delay: true,
  priority: true,
  key: true,
};

export const SCHEDULE_OPTIONS: OptionNames<ScheduleOptions<unknown>> = {
  data: true,
  timeZone: true,
  missed: true,
};

export const RESULT_OPTIONS = { signal: true };

export const WORK_OPTIONS: OptionNames<WorkOptions> = { concurrency: true };

/**
 * Returns the rules of a queue.
 *
 * @throws {RangeError} If a number is out of its range.
 */
export function rulesOf(options: JobsOptions): QueueRules {
  const { concurrency = Infinity, perKey = 1, attempts = 3 } = options;
  const { backoff = 1_000, lease = 30_000, maxJobs = 100_000 } = options;
  const { keep = 3_600_000, keepFailed = 604_800_000 } = options;
  const rules = {
    concurrency,
    perKey,
    attempts,
    backoff,
    lease,
    maxJobs,
    keep,
    keepFailed,
    maxBytes: MAX_BYTES,
  };
  for (const [name, value] of Object.entries(rules)) {
    // A result has to be there for those who wait for it.
    const least = name === "keep" || name === "keepFailed" ? 1_000 : 1;
    if (typeof value === "number" && value >= least) continue;
    throw new RangeError(
      `Cannot use jobs: ${name} must be a number${
        TIMES.has(name) ? " of ms" : ""
      } from ${least}, not ${JSON.stringify(value)}`,
    );
  }
  return rules;
}

const STATES: OptionNames<Record<JobState, unknown>> = {
  waiting: true,
  running: true,
  done: true,
  failed: true,
};

/** @throws {TypeError} If a program in JavaScript passes something else than a state. */
export function checkState(name: string, state: unknown): void {
  if (typeof state === "string" && Object.hasOwn(STATES, state)) return;
  const given = state === undefined ? "undefined" : JSON.stringify(state);
  throw new TypeError(
    `Cannot list the jobs of "${name}": the state is one of ${
      Object.keys(STATES).join(", ")
    }, not ${given}`,
  );
}

/** @throws {TypeError} If a text is missing or too long. */
export function checkText(what: string, text: string, min: number): void {
  if (
    typeof text === "string" && text.length >= min && text.length <= MAX_TEXT &&
    text.isWellFormed()
  ) return;
  throw new TypeError(
    `${what} must be a text of ${min} to ${MAX_TEXT} characters`,
  );
}

/** @throws {RangeError} If a value is no number, or too small. */
export function checkNumber(what: string, value: number, min: number): void {
  if (Number.isFinite(value) && value >= min) return;
  throw new RangeError(
    `${what} must be a number${min < 0 ? "" : ` from ${min}`}, not ${value}`,
  );
}
