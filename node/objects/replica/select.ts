/** Reads some rows of a key from the table of a host. */
import type { BackwardList } from "../../storage/backward_lists.ts";
import type { RandomAccessTable } from "../../storage/random_reads.ts";
import { compareText } from "../../storage/sorted_rows.ts";
import type { StoredRow } from "../../storage/types.ts";
import { NO_BYTES, takeSelected } from "./selection.ts";
import type { NameRange, Selected, Selection } from "../wire/replica.ts";

/** Number of rows in the first read by names. Their length is unknown until then. */
const FIRST_NAMES = 16;
/** The same for a range whose end the table does not know. */
const FIRST_ROWS = 32;
/** Factor by which each further read may have more rows. */
const GROWTH = 8;

/** Returns the selected rows among those whose keys begin with `prefix`. */
export async function selectFrom(
  table: RandomAccessTable,
  listBackwards: BackwardList,
  prefix: string,
  selection: Selection,
): Promise<Selected> {
  const isNamesOnly = "from" in selection && selection.isNamesOnly;
  const limit = "from" in selection ? selection.limit : Infinity;
  const pages = "names" in selection
    ? byNames(table, prefix, selection.names)
    : selection.isReversed
    ? backwards(listBackwards, prefix, selection)
    : forwards(table, prefix, selection);
  const taken = takeSelected(limit, selection.maxBytes);
  for await (const page of pages) {
    for (const { key, value } of page) {
      const copy = isNamesOnly ? NO_BYTES : value?.slice() ?? null;
      if (!taken.add([key.slice(prefix.length), copy])) {
        return { rows: taken.rows, isComplete: false };
      }
    }
  }
  return { rows: taken.rows, isComplete: true };
}

async function* byNames(
  table: RandomAccessTable,
  prefix: string,
  names: readonly string[],
): AsyncGenerator<readonly StoredRow[]> {
  let at = 0;
  for (let count = FIRST_NAMES; at < names.length; count *= GROWTH) {
    const keys = names.slice(at, at += count).map((name) => prefix + name);
    const values = await table.get(keys);
    yield keys.map((key, i) => ({ key, value: values[i] ?? null }));
  }
}

async function* forwards(
  table: RandomAccessTable,
  prefix: string,
  range: NameRange,
): AsyncGenerator<readonly StoredRow[]> {
  if (range.after === undefined) {
    const key = prefix + range.from;
    const [value] = await table.get([key]);
    if (value) yield [{ key, value }];
  }
  const end = prefix + range.to;
  const shared = sharedBy(range);
  // The range may be a few rows in front of a million, and a table reads a whole page.
  let count = shared === range.from && shared.endsWith("/")
    ? range.limit
    : FIRST_ROWS;
  for (let after = prefix + (range.after ?? range.from);; count *= GROWTH) {
    const page = await table.list(
      prefix + shared,
      after,
      Math.min(count, range.limit),
    );
    const rows = page.filter(({ key }) => compareText(key, end) < 0);
    yield rows;
    const last = rows.at(-1);
    if (!last || rows.length < page.length) return;
    after = last.key;
  }
}

async function* backwards(
  list: BackwardList,
  prefix: string,
  range: NameRange,
): AsyncGenerator<readonly StoredRow[]> {
  const start = prefix + range.from;
  for (let before = prefix + (range.after ?? range.to);;) {
    const page = await list(prefix + sharedBy(range), before, range.limit);
    const rows = page.filter(({ key }) => compareText(key, start) >= 0);
    yield rows;
    const last = rows.at(-1);
    if (!last || rows.length < page.length) return;
    before = last.key;
  }
}

/** Returns a prefix of all names in a range, so that a table reads few rows beyond it. */
function sharedBy({ from, to }: NameRange): string {
  if (from.endsWith("/") && to === `${from.slice(0, -1)}0`) return from;
  return from[0] === to[0] ? from.slice(0, 1) : "";
}
