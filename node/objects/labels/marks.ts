/**
 * The stored facts from which a search knows that it is complete. The table has a **mark** for each partition, which
 * states the version of each label that all its keys have. `README.md` explains the rules.
 *
 * A mark is a string such as `region:? seller,state:1 state:2`. A label that it omits has version 0, and `?` stands for
 * mixed versions. A combined index counts as a label with version 1. `null` promises nothing. The version
 * of `$code` is a hash of the code with which all keys were last checked.
 */

export type Mark = string | null;

/** The part of the table about labels. */
export interface TableLabels {
  /** The mark of each partition. */
  readonly marks: readonly Mark[];
  /** Number of the table in which a mark or the replicas of a partition last changed. */
  readonly changed: number;
  /** The names of the labels that owners have seen, for tools. */
  readonly names: readonly string[];
}

/** Maximum number of names in a mark, in a row, and in the list for tools. */
export const MAX_NAMES = 64;

/** Stands for all labels in {@linkcode covers}, as a change of any label can change `$error`. */
export const ALL_LABELS: readonly string[] = ["$error"];

const MIXED = "?";
const CODE = "$code";

export function markOf(
  versions: Iterable<readonly [string, string | number]>,
): string {
  return [...versions].filter(([, version]) => version !== 0)
    .map((pair) => pair.join(":")).sort().join(" ");
}

/** Returns the mark of an owner: its versions, and the hash of its code. */
export function withCode(mark: string, hash: number): string {
  return markOf([...versionsOf(mark), [CODE, `#${hash.toString(36)}`]]);
}

/** Returns true if a partition has an owner with other code, which has not checked all keys yet. */
export function isUnchecked(mark: Mark): boolean {
  return mark?.includes(`${CODE}:${MIXED}`) === true;
}

function versionsOf(mark: string): Map<string, string> {
  return new Map(
    mark.split(" ").filter(Boolean).map((pair) => {
      const [name = "", version = MIXED] = pair.split(":");
      return [name, version];
    }),
  );
}

/** Returns the names that have different versions in two marks. */
function differences(a: string, b: string): string[] {
  if (a === b) return [];
  const [left, right] = [versionsOf(a), versionsOf(b)];
  return [...new Set([...left.keys(), ...right.keys()])]
    .filter((name) => left.get(name) !== right.get(name));
}

/** Returns a mark that no longer promises anything about some names. */
export function withMixed(mark: Mark, names: readonly string[]): Mark {
  if (mark === null || names.length === 0) return mark;
  const versions = versionsOf(mark);
  for (const name of names) versions.set(name, MIXED);
  return versions.size > MAX_NAMES ? null : markOf(versions);
}

/** Returns what remains true of a mark once an owner writes labels with the versions `own`, or none. */
export function markUnder(mark: Mark, own: Mark): Mark {
  if (mark === null || own === null) return null;
  return withMixed(mark, differences(mark, own));
}

/** Returns true if a mark promises the versions of `own` for some names. */
export function covers(
  mark: Mark,
  own: string,
  names: readonly string[],
): boolean {
  if (mark === null) return false;
  // A searcher may have another build than the owners for good, so their code must not matter.
  const others = differences(mark, own).filter((name) => name !== CODE);
  if (names.includes("$error")) return others.length === 0;
  return !others.some((name) => names.includes(name));
}
