/**
 * The row with the labels of a key. It is JSON with any codec, because storages read it. It lists its own index
 * entries, so a storage needs no declarations. Each is a **term**, such as `seller,state=["s1","open"]`.
 */
import { isRecord } from "../../wire/parts.ts";
import {
  isCount,
  isString,
  isStrings,
  orMissing,
  shape,
} from "../../common/shapes.ts";
import type { LabelValue } from "./types.ts";

/** Maximum number of labels of a key, and of a search. */
export const MAX_LABELS = 16;
/** Maximum length of a value, in characters. */
const MAX_VALUE = 256;
/** The latest `$time`, in ms since 1970. */
export const MAX_TIME: number = 2 ** 48 - 1;
/** Number of characters with which a position states its time. */
export const TIME_DIGITS = 12;

const NAME = /^[A-Za-z]\w{0,49}$/;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

export type LabelValues = Readonly<Record<string, LabelValue>>;

export interface LabelRow {
  readonly time: number;
  readonly labels: LabelValues;
  readonly terms: readonly string[];
}

/** PostgreSQL refuses U+0000 and lone surrogates in JSON. So `labels` has U+FFFD for them, and `exact` has the original as JSON. */
const isStoredRow = shape<LabelRow & { readonly exact?: string }>({
  time: (time) => isCount(time) && time <= MAX_TIME,
  labels: isLabelValues,
  terms: isStrings,
  exact: orMissing(isString),
});

export function isLabelName(name: unknown): name is string {
  return isString(name) && NAME.test(name);
}

export function isLabelValue(value: unknown): value is LabelValue {
  if (isString(value)) return value.length <= MAX_VALUE;
  return typeof value === "boolean" || Number.isFinite(value);
}

export function isLabelValues(value: unknown): value is LabelValues {
  return isRecord(value) && Object.values(value).every(isLabelValue);
}

/** Says why a name and a value are no label; `null` if they are one. */
export function whyNoLabel(name: string, value: unknown): string | null {
  if (!NAME.test(name)) {
    return `the name ${
      JSON.stringify(name.slice(0, 60))
    } must be a letter and up to 49 further letters, digits or _`;
  }
  if (isLabelValue(value)) return null;
  return `"${name}" must be a finite number, a boolean, or a string of at most ${MAX_VALUE} characters`;
}

/** Returns the part of a term after its names. */
export function termValues(values: readonly unknown[]): string {
  return JSON.stringify(values.map(String));
}

/** Returns the term of some labels. The names must be sorted. */
export function termOf(names: readonly string[], labels: LabelValues): string {
  return `${names.join()}=${termValues(names.map((name) => labels[name]))}`;
}

/** Returns the start of the positions of a time. Newer entries have lower positions. */
export function positionAt(time: number): string {
  return (MAX_TIME - time).toString(16).padStart(TIME_DIGITS, "0");
}

/** Returns true if a row has entries for all these terms at a position. */
export function hasEntries(
  row: LabelRow,
  terms: readonly string[],
  position: string,
): boolean {
  return position.startsWith(positionAt(row.time)) &&
    terms.every((term) => row.terms.includes(term));
}

export function encodeRow({ time, labels, terms }: LabelRow): Uint8Array {
  const isUnsafe = (value: LabelValue): value is string =>
    isString(value) && (!value.isWellFormed() || value.includes("\0"));
  if (!Object.values(labels).some(isUnsafe)) {
    return encoder.encode(JSON.stringify({ time, labels, terms }));
  }
  const safe = Object.fromEntries(
    Object.entries(labels).map(([name, value]) => [
      name,
      isUnsafe(value) ? value.toWellFormed().replaceAll("\0", "\uFFFD") : value,
    ]),
  );
  const exact = JSON.stringify(labels);
  return encoder.encode(JSON.stringify({ time, labels: safe, terms, exact }));
}

/** Returns `null` if the row is missing or malformed. */
export function decodeRow(
  stored: Uint8Array | string | null | undefined,
): LabelRow | null {
  if (!stored) return null;
  try {
    const row: unknown = JSON.parse(
      isString(stored) ? stored : decoder.decode(stored),
    );
    if (!isStoredRow(row)) return null;
    if (row.exact === undefined) return row;
    const labels: unknown = JSON.parse(row.exact);
    return isLabelValues(labels) ? { ...row, labels } : null;
  } catch {
    return null;
  }
}
