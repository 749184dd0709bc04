/**
 * If the function `labels` fails for a key, some of its labels are **unknown**, and a search for them could miss it.
 * Such a key has further terms, which name its unknown labels and repeat its known ones. A search only asks which of
 * these terms exist, so its cost does not grow with the number of such keys.
 */
import { type LabelValues, termOf } from "./row.ts";

/** Stands for the names of all labels that the application's function could return. */
export const ANY_NAME = "*";
/** The term of each key with unknown labels. */
export const HAS_UNKNOWN = "$unknown=";

function unknownTerm(name: string): string {
  return HAS_UNKNOWN + name;
}

function knownTerm(name: string, labels: LabelValues): string {
  return `$known=${termOf([name], labels)}`;
}

/** Returns the further terms of a key. The first one is {@linkcode HAS_UNKNOWN}. */
export function termsOfUnknown(
  unknown: readonly string[],
  known: LabelValues,
): string[] {
  return unknown.length === 0 ? [] : [
    HAS_UNKNOWN,
    ...unknown.map(unknownTerm),
    ...Object.keys(known).map((name) => knownTerm(name, known)),
  ];
}

/** Returns the terms that decide whether a search could miss a key. */
export function probesOf(where: LabelValues): string[] {
  return termsOfUnknown([ANY_NAME, ...Object.keys(where)], where);
}

/** Returns true if a search could miss a key. `hits` are its probes that exist, and `builtIn` the labels that devts adds. */
export function couldMiss(
  where: LabelValues,
  hits: readonly string[],
  builtIn: readonly string[],
): boolean {
  const isUnknown = (name: string): boolean =>
    hits.includes(unknownTerm(name)) ||
    hits.includes(unknownTerm(ANY_NAME)) && !builtIn.includes(name);
  const names = Object.keys(where).filter((name) => name !== "$error");
  return names.some(isUnknown) &&
    names.every((name) =>
      isUnknown(name) || hits.includes(knownTerm(name, where))
    );
}
