/** Does nothing. Stands in for the cancellation of a timer that was not started. */
export function noop(): void {}

/** Returns an exponential backoff: `least`, doubled for each failure, but at most `most`. */
export function backoff(failures: number, least: number, most: number): number {
  return Math.min(most, least * 2 ** failures);
}
