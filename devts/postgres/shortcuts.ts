/**
 * A **shortcut** is a typed statement for the usual case of an operation, which costs PostgreSQL less than `call`. If
 * anything is unusual, it **declines**, and the server sends the same operation to `call`. So only `call` has to explain a refusal.
 */
import type { Stamp } from "@devts/node/internal";
import type { SentChange } from "@devts/node/objects/internal";
import { codeOf } from "./failures.ts";
import { base64, escape } from "./results.ts";

/** Maximum number of changes in a shortcut. With many more, the joins of `write` are faster than its loop. */
const MAX_CHANGES = 32;
/** Length up to which the name of a row is also its slot. */
const MAX_SLOT = 500;
/** Separates the names of rows. No result of `escape` contains it. */
const SEPARATOR = "\x01,";

/** A call of the SQL function `shortcut`. */
export interface Shortcut {
  /** The arguments after the stamp. */
  readonly values: readonly string[];
  /** The result of the operation, if the function only returns the mark. */
  readonly result?: unknown;
}

/** A change of a key. A row that is `null` is deleted. */
export interface KeyChange
  extends Pick<SentChange, "key" | "term" | "from" | "head"> {
  readonly rows: ReadonlyMap<string, Uint8Array | null>;
}

/** The writer that a fence must name. */
export interface Holder {
  readonly feature: string;
  readonly holder: string;
}

/** Returns the column `due` of a key: its alarm, or -1 if it is deleted. */
export function dueOf({ alarm, size }: SentChange["head"]): number | undefined {
  return alarm > 0 ? alarm : size === 0 ? -1 : undefined;
}

/** Returns the shortcut for a `write`; `null` if a change needs the general function. */
export function commitShortcut(
  { feature, holder }: Holder,
  turn: number,
  changes: readonly KeyChange[],
): Shortcut | null {
  if (changes.length > MAX_CHANGES || !changes.every(isUpdate)) return null;
  const writer = `${quote(feature)},${quote(holder)},${turn}`;
  const values: string[] = [];
  // All statements lock fences in this order, so two cannot deadlock.
  const sorted = changes.toSorted((a, b) =>
    a.term.partition - b.term.partition
  );
  for (const { key, term, from, head, rows } of sorted) {
    const lists = listsOf(rows);
    if (lists === null) return null;
    const place = `${term.partition},${quote(escape(key))}`;
    const state = `${head.version},${from},${head.size},${dueOf(head) ?? ""}`;
    values.push(`(${writer},${place},${state},${lists})`);
  }
  const fences = changes.map(({ term }) => [term.partition, term.epoch, true]);
  return { values, result: [fences, []] };
}

/** Returns the shortcut for a statement that the writes of several features share; `null` unless each has one. */
export function sharedShortcut(
  all: readonly (Shortcut | null | undefined)[],
): Shortcut | null {
  const values: string[] = [];
  const result: unknown[] = [];
  for (const one of all) {
    if (!one) return null;
    values.push(...one.values);
    result.push(one.result);
  }
  return values.length > MAX_CHANGES ? null : { values, result };
}

/** Returns the expression and the values of the statement of a shortcut. */
export function statementOf(
  schema: string,
  op: string,
  { values }: Shortcut,
  { instance, run, receipt }: Stamp,
): [expression: string, values: string[]] {
  const { lane = "", n = 0, last = 0 } = receipt ?? {};
  const all = [
    op,
    `(${instance},${run},${quote(lane)},${n},${last})`,
    ...values,
  ];
  const parameters = all.map((_, i) => `$${i + 1}::text`);
  return [`"${schema}".shortcut(${parameters})`, all];
}

/** Returns true if the schema lacks the function, as after the restore of an older one, or the role may not call it. */
export function isUnavailable(error: unknown): boolean {
  return /^(?:42|3F)...$/.test(codeOf(error));
}

/** Returns true if a change continues a stored key, in the epoch of its owner. */
function isUpdate({ from, head, term }: KeyChange): boolean {
  return from !== null && from[0] > 0 && head.version[0] === term.epoch;
}

/** Returns the last three fields of a `key_change`; `null` if a name is too long. */
function listsOf(rows: KeyChange["rows"]): string | null {
  const slots: string[] = [];
  const bytes: string[] = [];
  const deleted: string[] = [];
  for (const [name, value] of rows) {
    const slot = escape(name);
    if (slot.length > MAX_SLOT) return null;
    (value ? slots : deleted).push(slot);
    // An empty string would be an empty array, and base64 ignores spaces.
    if (value) bytes.push(base64(value) || " ");
  }
  const list = (names: string[]): string => quote(names.join(SEPARATOR));
  return `${list(slots)},"${bytes}",${list(deleted)}`;
}

/** Returns a string as a field of a composite value. */
function quote(text: string): string {
  // Each commit quotes several strings, and `replace` is slow even if nothing matches.
  if (!text.includes('"') && !text.includes("\\")) return `"${text}"`;
  return `"${text.replace(/["\\]/g, "\\$&")}"`;
}
