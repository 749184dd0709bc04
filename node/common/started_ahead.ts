/** Number of tasks that start together. A database answers reads of the same moment in one statement. */
const GROUP = 32;

/**
 * Yields the numbers below `count` in order, each with the result of `start`. It starts a group of them when the loop
 * reaches the first, so that they wait at the same time.
 */
export function* startedAhead<T>(
  count: number,
  start: (n: number) => T,
): Generator<readonly [n: number, started: T]> {
  for (let first = 0; first < count; first += GROUP) {
    yield* Array.from(
      { length: Math.min(GROUP, count - first) },
      (_, at) => [first + at, start(first + at)] as const,
    );
  }
}
