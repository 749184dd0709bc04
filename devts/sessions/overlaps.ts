/**
 * Fields can belong together, such as a team and the role in it. A request that keeps the role saves only the team, so
 * merging it with another request's team and role would create a pair that neither has saved.
 */
import {
  type Change,
  changesBetween,
  fieldsBetween,
  type Json,
  valueAt,
} from "./changes.ts";

const DAY = 86_400_000;
const ISO_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d/;

/**
 * Returns the changes to apply to a stored session. If others have given one of their fields another value since
 * `before`, and have changed further fields, the earlier saves win. Only what a logout does is applied then.
 *
 * @param now The time in ms since 1970.
 */
export function withoutOverlap(
  changes: readonly Change[],
  before: Json,
  stored: Json,
  now: number,
): readonly Change[] {
  const partsOf = (change: Change, from = before): Change[] =>
    "value" in change
      ? changesBetween(valueAt(from, change.path), change.value, change.path)
      : [change];
  // Many applications renew a time in each request.
  const isRenewal = (change: Change): boolean =>
    change.path[0] === "cookie" ||
    partsOf(change).every((part) => "value" in part && isTime(part.value, now));
  const differs = (change: Change): boolean =>
    "value" in change
      ? partsOf(change, stored).length > 0
      : valueAt(stored, change.path) !== undefined;
  const own = changes.filter((change) => !isRenewal(change));
  if (own.length === 0) return changes;
  const theirs = new Set(
    fieldsBetween(before, stored).filter((change) => !isRenewal(change)).map(
      fieldOf,
    ),
  );
  const isContested = own.some((one) =>
    theirs.has(fieldOf(one)) && differs(one)
  );
  if (!isContested || theirs.isSubsetOf(new Set(changes.map(fieldOf)))) {
    return changes;
  }
  return changes.flatMap((change) =>
    own.includes(change) ? partsOf(change).filter(isRemoval) : change
  );
}

function fieldOf({ path }: Change): string {
  return JSON.stringify(path);
}

function isRemoval(change: Change): boolean {
  return "isDeleted" in change || change.value === null ||
    change.value === false;
}

/** A number counts if it is within a day of now, in ms or in seconds. */
function isTime(value: unknown, now: number): boolean {
  if (typeof value === "string") return ISO_TIME.test(value);
  if (typeof value !== "number") return value instanceof Date;
  return [value, value * 1_000].some((time) => Math.abs(time - now) < DAY);
}
