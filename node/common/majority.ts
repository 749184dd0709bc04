/** The arithmetic of quorums. Any two majorities of a group have a member in common. */

/** Returns the size of the smallest majority of a group with `total` members. */
export function majorityOf(total: number): number {
  return Math.floor(total / 2) + 1;
}

/** Returns true if `count` members are a majority of a group with `total` members. */
export function isMajority(count: number, total: number): boolean {
  return 2 * count > total;
}

/** Returns true if a majority of a group satisfies a condition. */
export function majorityHas<T>(
  group: readonly T[],
  has: (member: T) => boolean,
): boolean {
  let count = 0;
  for (const member of group) if (has(member)) count++;
  return isMajority(count, group.length);
}

/** Returns the highest number that a majority of the values reaches, or 0 if there are none. */
export function majorityValue(values: readonly number[]): number {
  return values.toSorted((a, b) => b - a)[majorityOf(values.length) - 1] ?? 0;
}
