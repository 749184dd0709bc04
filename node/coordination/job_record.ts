/**
 * The record of a job is a number, with which nodes compare `due`: runs up to it are done. For
 * small runs, its fraction is the time at which a node last asked for the job. The fraction is
 * below 0.000001, so a record that is only `due` compares the same way.
 */

/** Record of a job that has begun, and of which no run is done. It is below each `due`. */
export const BEGUN: number = -Number.MAX_VALUE;
/** Runs below this number have a time in their records. */
const TIMED = 2 ** 20;
/** Fraction that stands for 1 ms. */
const MILLISECOND = 2 ** -62;
/** Times below this are plausible, in ms since 1970. */
const MAX_TIME = 1e13;
/** Numbers from here on are times in ms since 1970: this one is in 2001. */
const MIN_TIME = 1e12;

/** Returns true if a run is a time in ms since 1970: a number with 13 digits. */
export function isTime(run: number): boolean {
  return run >= MIN_TIME && run < MAX_TIME;
}

/** Returns the record of a run that is done. `now` is in ms since 1970. */
export function recordOf(run: number, now: number): number {
  const isTimed = Number.isInteger(run) && Math.abs(run) < TIMED;
  return isTimed ? run + now * MILLISECOND : run;
}

/** Returns the record for a job that was asked for again. */
export function renewed(record: number, now: number): number {
  return timeOf(record) === null || isTime(record)
    ? record
    : recordOf(Math.floor(record), now);
}

/**
 * Returns the time at which a node last asked for a job, or at which it was due. Returns 0 for a
 * small run without a fraction, and `null` if the record has no time.
 */
export function timeOf(record: number): number | null {
  if (isTime(record)) return record;
  if (Math.abs(record) >= TIMED) return null;
  const time = (record - Math.floor(record)) / MILLISECOND;
  return time < MAX_TIME ? time : null;
}
