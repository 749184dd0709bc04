/** Keeps the last errors of a job, for the dashboard. */
import type { FailedAttempt, JobRow } from "../rows.ts";

/** Maximum number of attempts that a job keeps, and the length of each error in characters. */
const MAX_FAILURES = 5;
const MAX_LENGTH = 200;
/** Upper bound for what one of them adds to a row, in bytes. */
export const FAILURE_SIZE = 3 * MAX_LENGTH + 50;

/** Returns the failures of a job with that of its current attempt. The oldest one makes room for it. */
export function failuresAfter(
  { failures = [], attempts }: JobRow,
  error: string,
  now: number,
): FailedAttempt[] {
  const [line = ""] = error.slice(0, MAX_LENGTH).split("\n");
  return [...failures.slice(1 - MAX_FAILURES), [
    attempts + 1,
    now,
    line.toWellFormed(),
  ]];
}
