/** Checks the options of labels, and the results of the application's function. */
import type { OptionNames } from "../../behaviours/option_names.ts";
import { isThenable } from "../../common/callbacks.ts";
import { hashText } from "../../common/hash.ts";
import { isRecord } from "../../wire/parts.ts";
import { arrayOf, isCount, isString } from "../../common/shapes.ts";
import { markOf, MAX_NAMES } from "./marks.ts";
import {
  isLabelName,
  isLabelValue,
  type LabelRow,
  type LabelValues,
  MAX_LABELS,
  MAX_TIME,
  termOf,
  whyNoLabel,
} from "./row.ts";
import type { LabelOptions, LabelValue } from "./types.ts";
import { ANY_NAME, termsOfUnknown } from "./unknown.ts";

const MAX_INDEXES = 8;
/** Maximum number of labels in a combined index. */
export const MAX_COMBINED = 4;
const MAX_VERSIONS = 32;

/** The names of the options of labels. */
export const LABEL_OPTIONS: OptionNames<LabelOptions> = {
  labels: true,
  indexes: true,
  labelVersions: true,
};

/** How the keys of a feature get their labels. */
export interface LabelRules {
  readonly labels: LabelOptions["labels"];
  /** The combined indexes, each with sorted names. */
  readonly indexes: readonly (readonly string[])[];
  /** The versions of the labels and indexes: see `marks.ts`. */
  readonly mark: string;
  /** A hash of the code from which the labels derive. If it changes, the owners check all keys. */
  readonly code: number;
  /** Only keys with this prefix get labels. Results omit it. */
  readonly prefix: string;
  /** The labels that devts adds. If the application's function fails, `labels` returns these, and the cause as `$error`. */
  readonly builtIn: readonly string[];
  /** The name of the feature for users, if that of its scope differs. */
  readonly name?: string;
}

/**
 * Returns the rules of some options; `null` if they have no labels.
 *
 * @param code Further functions of the application that `labels` runs, and their names.
 * @throws {TypeError} If the options are malformed.
 */
export function labelRulesOf(
  options: { readonly [K in keyof LabelOptions]?: LabelOptions[K] | undefined },
  code: readonly unknown[] = [],
): LabelRules | null {
  const { labels, indexes = [], labelVersions = {} } = options;
  if ((labels ?? options.indexes ?? options.labelVersions) === undefined) {
    return null;
  }
  const what = "Cannot use labels: ";
  if (typeof labels !== "function") {
    throw new TypeError(`${what}pass a function as \`labels\``);
  }
  const isValid = arrayOf(arrayOf(isLabelName, MAX_COMBINED), MAX_INDEXES);
  if (!isValid(indexes) || indexes.some((names) => new Set(names).size < 2)) {
    throw new TypeError(
      `${what}\`indexes\` takes up to ${MAX_INDEXES} arrays of 2 to ${MAX_COMBINED} names, such as [["seller", "state"]]`,
    );
  }
  const versions = isRecord(labelVersions) &&
    Object.entries(labelVersions).map(([name, version = 0]) =>
      [name, version] as const
    );
  if (
    !versions || versions.length > MAX_VERSIONS ||
    versions.some(([name, version]) =>
      !isCount(version) || !isLabelName(name) && name !== "$time"
    )
  ) {
    throw new TypeError(
      `${what}\`labelVersions\` takes up to ${MAX_VERSIONS} names with whole numbers, such as { state: 1 }`,
    );
  }
  const combined = [
    ...new Set(indexes.map((names) => [...new Set(names)].sort().join())),
  ].sort();
  return {
    labels,
    indexes: combined.map((names) => names.split(",")),
    mark: markOf([
      ...versions,
      ...combined.map((names) => [names, 1] as const),
    ]),
    code: hashText([labels, ...code].map(sourceOf).join()),
    prefix: "",
    builtIn: [],
  };
}

function sourceOf(code: unknown): string {
  return typeof code === "function"
    ? Function.prototype.toString.call(code)
    : String(code);
}

/**
 * Returns the row for a result of the function; `null` if that has no labels. An invalid label is reported to `refused`
 * and replaced by `$error`, so that the others still find the key.
 *
 * @throws {TypeError | RangeError} If the whole result is invalid.
 */
export function rowOf(
  result: unknown,
  { indexes }: LabelRules,
  since: number,
  refused: (why: string) => void,
): LabelRow | null {
  if (!result) return null;
  if (isThenable(result)) {
    result.then(undefined, () => {});
    throw new TypeError("the function must not be async");
  }
  if (!isRecord(result)) {
    throw new TypeError("the function must return an object");
  }
  const given = Object.keys(result)
    .filter((name) => name !== "$time" && (result[name] ?? null) !== null);
  if (given.length === 0) return null;
  const tooMany = (): string =>
    `there are ${given.length} labels, and the limit is ${MAX_LABELS}`;
  if (given.length > MAX_NAMES) throw new RangeError(tooMany());
  const unknown = given.slice(MAX_LABELS).filter(isLabelName);
  const labels: Record<string, LabelValue> = {};
  const refuse = (why: string): void => {
    labels.$error = true;
    refused(why);
  };
  if (given.length > MAX_LABELS) refuse(tooMany());
  for (const name of given.slice(0, MAX_LABELS).sort()) {
    const value = result[name];
    const why = name === "$error" ? String(value) : whyNoLabel(name, value);
    if (why !== null) refuse(why);
    if (name === "$error") unknown.push(ANY_NAME);
    // No search can ask for an invalid name or a long string, so none misses the key because of them.
    if (!isLabelName(name)) continue;
    if (isLabelValue(value)) labels[name] = value;
    else if (!isString(value)) unknown.push(name);
  }
  const time = result.$time ?? since;
  const isTime = typeof time === "number" && time >= 0 && time <= MAX_TIME;
  if (!isTime) refuse("$time must be a time in ms since 1970");
  const terms = termsOf(labels, indexes, unknown);
  return { time: Math.floor(isTime ? time : since), labels, terms };
}

/** Returns the row of a key whose labels are all unknown. */
export function failedRow(builtIn: readonly string[], time: number): LabelRow {
  const labels = { $error: true };
  return { time, labels, terms: termsOf(labels, [], [ANY_NAME, ...builtIn]) };
}

function termsOf(
  labels: LabelValues,
  indexes: LabelRules["indexes"],
  unknown: readonly string[],
): string[] {
  return [...Object.keys(labels).map((name) => [name]), ...indexes]
    .filter((names) => names.every((name) => Object.hasOwn(labels, name)))
    .map((names) => termOf(names, labels))
    .concat(termsOfUnknown(unknown, labels));
}
