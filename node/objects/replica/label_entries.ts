/**
 * The layout of the index of labels on a disk, and its reads. It covers all replicas of the host. An entry is the empty
 * row `l` VALUES NAMES `/` POSITION. A position is the inverted time, followed by the result of `idOf`.
 */
import { keyScanOf } from "../../storage/key_scans.ts";
import type { RandomAccessTable } from "../../storage/random_reads.ts";
import { compareText } from "../../storage/sorted_rows.ts";
import { maxUtf8Length } from "../../wire/bytes.ts";
import { LABELS } from "../built_in/reserved_rows.ts";
import type { LabelQuery } from "../labels/label_index.ts";
import { MAX_NAMES } from "../labels/marks.ts";
import { decodeRow, positionAt, TIME_DIGITS } from "../labels/row.ts";
import type { HostPage } from "../labels/label_messages.ts";
import { DATA } from "../wire/replica.ts";
import { idOf, keyOfRow, partitionOfRow, rowPrefix } from "./rows.ts";

/** The start of all entries. */
export const ENTRIES = "l";
const ROW = DATA + LABELS;
/** Length of an id without its key. */
const PART = idOf(0, "").length;
/** Maximum number of entries that one step reads of a term. */
const MAX_STEP = 5_000;
const decoder = new TextDecoder();

/** Returns the name of the row with the labels of a key, for a result of `idOf`. */
export function labelKey(id: string): string {
  return rowPrefix(Number.parseInt(id, 16), id.slice(PART)) + ROW;
}

/** Returns true for a result of {@linkcode labelKey}. */
export function isLabelKey(name: string): boolean {
  return name.endsWith(ROW) && name[0] === "r" &&
    keyOfRow(name).prefix + ROW === name;
}

export function partitionAt(position: string): number {
  return Number.parseInt(position.slice(TIME_DIGITS, TIME_DIGITS + PART), 16);
}

export function keyAt(position: string): string {
  return position.slice(TIME_DIGITS + PART);
}

/** Returns the entries for a row of labels. */
export function entriesOf(
  name: string,
  value: Uint8Array | null | undefined,
): string[] {
  const row = decodeRow(value);
  if (!row) return [];
  const position = positionAt(row.time) +
    idOf(partitionOfRow(name), keyOfRow(name).key);
  return row.terms.map((term) => prefixOf(term) + position);
}

/** Runs a step of a search. The page ends early if it would exceed `room` bytes. */
export async function readMatches(
  table: RandomAccessTable,
  query: LabelQuery,
  room: number,
): Promise<HostPage> {
  const size = Math.min(query.size, MAX_STEP);
  const hits = await readHits(table, query.probes);
  room -= maxUtf8Length(JSON.stringify(hits));
  const ranges = await Promise.all(
    query.terms.map((term) =>
      readRange(table, prefixOf(term), query.after, size)
    ),
  );
  const sparsest = ranges.reduce(furthest);
  let found = sparsest.positions;
  for (const { prefix } of ranges.filter((range) => range !== sparsest)) {
    const entries = await table.get(found.map((position) => prefix + position));
    found = found.filter((_, i) => entries[i]);
  }
  const stored = await table.get(
    found.slice(0, query.rows).map((position) =>
      labelKey(position.slice(TIME_DIGITS))
    ),
  );
  const rows = stored.map((row) => row ? decoder.decode(row) : "");
  // JSON takes up to six bytes for a character of a key.
  const cut = found.findIndex((position, i) => {
    room -= 6 * (position.length - TIME_DIGITS) + 2 * (stored[i]?.length ?? 0);
    return i > 0 && (room < 0 || i === query.rows);
  });
  if (cut < 0) return { found, rows, end: sparsest.end, hits };
  return {
    found: found.slice(0, cut),
    rows: rows.slice(0, cut),
    end: found[cut - 1] ?? null,
    hits,
  };
}

async function readHits(
  table: RandomAccessTable,
  probes: readonly string[],
): Promise<string[]> {
  const hits: string[] = [];
  for (const term of probes) {
    const [entry] = await table.list(prefixOf(term), undefined, 1);
    if (entry) hits.push(term);
    if (hits.length === 0) break;
  }
  return hits;
}

/** Returns the names that have entries for some values, with one read for each. */
export async function readNames(
  table: RandomAccessTable,
  values: string,
): Promise<HostPage> {
  const prefix = ENTRIES + values;
  const found: string[] = [];
  for (let after = prefix; found.length <= MAX_NAMES;) {
    const [entry] = await table.list(prefix, after, 1);
    if (!entry) break;
    const [name = ""] = entry.key.slice(prefix.length).split("/");
    found.push(name);
    after = `${prefix}${name}/~`;
  }
  return { found, rows: [], end: null, hits: [] };
}

interface Range {
  readonly prefix: string;
  readonly positions: readonly string[];
  readonly end: string | null;
}

async function readRange(
  table: RandomAccessTable,
  prefix: string,
  after: string,
  size: number,
): Promise<Range> {
  const positions: string[] = [];
  for (;;) {
    const page = await keyScanOf(table)(
      prefix,
      prefix + (positions.at(-1) ?? after),
      size - positions.length,
    );
    if (page.length === 0) return { prefix, positions, end: null };
    for (const { key } of page) {
      const end = key.slice(prefix.length);
      if (positions.push(end) === size) return { prefix, positions, end };
    }
  }
}

function furthest(a: Range, b: Range): Range {
  if (a.end === null || b.end === null) return a.end === null ? a : b;
  return compareText(a.end, b.end) >= 0 ? a : b;
}

function prefixOf(term: string): string {
  const at = term.indexOf("=");
  return `${ENTRIES}${term.slice(at + 1)}${term.slice(0, at)}/`;
}
