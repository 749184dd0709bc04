/**
 * Fields can belong together, such as a team and the role in it. A request that keeps the role saves only the team, so
 * merging it with another request's team and role would create a pair that neither has saved.
 */
import {
  type Change,
  changesBetween,
  fieldsBetween,
  isObject,
  type Json,
  valueAt,
} from "./changes.ts";

const DAY = 86_400_000;
const ISO_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d/;
/** The fields of middleware that belong to no others: flash messages, those of Passport, and tokens against CSRF. */
const SEPARATE = /^(?:flash|messages)$|[cx]srf/i;

/** The changes of a save to apply, and the names of the fields for which it fails. */
export interface Merge {
  readonly kept: readonly Change[];
  readonly lost: readonly string[];
}

/**
 * Decides which changes of a save apply. If others have given one of its fields another value since `before`, and have changed
 * further fields, the earlier saves win. Only what a logout does is applied then. A field that they have changed too is
 * not lost: the result is the same as if this save had come first.
 *
 * @param now The time in ms since 1970.
 */
export function withoutOverlap(
  changes: readonly Change[],
  before: Json,
  stored: Json,
  now: number,
): Merge {
  const partsOf = (change: Change, from = before): Change[] =>
    "value" in change
      ? changesBetween(valueAt(from, change.path), change.value, change.path)
      : [change];
  // Middleware changes such fields in any request, and many applications renew a time in each.
  const isSeparate = (change: Change): boolean =>
    change.path[0] === "cookie" || SEPARATE.test(change.path.at(-1) ?? "") ||
    isHonoFlash(change, before) ||
    partsOf(change).every((part) => "value" in part && isTime(part.value, now));
  // A deletion pairs no values.
  const differs = (change: Change): boolean =>
    "value" in change && partsOf(change, stored).length > 0;
  const own = changes.filter((change) => !isSeparate(change));
  if (own.length === 0) return { kept: changes, lost: [] };
  const theirs = new Set(
    fieldsBetween(before, stored).filter((change) => !isSeparate(change)).map(
      fieldOf,
    ),
  );
  const isContested = own.some((one) =>
    theirs.has(fieldOf(one)) && differs(one)
  );
  if (!isContested || theirs.isSubsetOf(new Set(changes.map(fieldOf)))) {
    return { kept: changes, lost: [] };
  }
  const kept = changes.flatMap((change) =>
    own.includes(change) ? partsOf(change).filter(isRemoval) : change
  );
  const lost = own.filter((one) =>
    !theirs.has(fieldOf(one)) && !partsOf(one).every(isRemoval)
  );
  return { kept, lost: lost.map(({ path }) => path.at(-1) ?? "") };
}

function fieldOf({ path }: Change): string {
  return JSON.stringify(path);
}

function isHonoFlash(change: Change, before: Json): boolean {
  const entry = "value" in change ? change.value : valueAt(before, change.path);
  return change.path[0] === "_data" && isObject(entry) && entry.flash === true;
}

function isRemoval(change: Change): boolean {
  if ("isDeleted" in change) return true;
  const { value } = change;
  return value === null || value === false || value === "" ||
    Array.isArray(value) && value.length === 0;
}

/** A number counts if it is within a day of now, in ms or in seconds. */
function isTime(value: unknown, now: number): boolean {
  if (typeof value === "string") return ISO_TIME.test(value);
  if (typeof value !== "number") return value instanceof Date;
  return [value, value * 1_000].some((time) => Math.abs(time - now) < DAY);
}
