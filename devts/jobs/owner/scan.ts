/** The jobs that lists and bulk changes go through, a page at a time. A long queue reads them before the method runs. */
import type { BulkCursor, PageCursor, PageQuery } from "../messages.ts";
import type { JobFilter } from "../types.ts";
import type { Entry } from "./entry.ts";

/** Maximum number of jobs that one step of a bulk change touches. */
const BULK = 1_000;

/** Selects a page of jobs. */
export interface Scan extends PageCursor {
  readonly filter: JobFilter;
  /** The field of the order, and of `after`. */
  readonly by: "number" | "first";
  readonly isReversed: boolean;
  readonly limit: number;
  readonly matches: (entry: Entry) => boolean;
}

/** A page of jobs. In a long queue, it may be short or empty although more follow. */
export interface Scanned {
  readonly entries: readonly Entry[];
  /** `null` after the last page. */
  readonly next: PageCursor | null;
}

/** Returns the scan for a page of `list`. */
export function pageScan(query: PageQuery): Scan {
  const { filter, after, offset, limit, newestFirst } = query;
  return {
    ...scanOf(filter, after),
    offset,
    limit,
    isReversed: newestFirst,
  };
}

/** Returns the scan for a step of `retryAll`. */
export function retryScan(cursor: BulkCursor | null): Scan {
  return { ...bulkScan("failed", cursor), by: "first" };
}

/** Returns the scan for a step of a bulk change, which leaves out the jobs that came after its start. */
export function bulkScan(filter: JobFilter, cursor: BulkCursor | null): Scan {
  const { after = null, through = Infinity } = cursor ?? {};
  return {
    ...scanOf(filter, after),
    matches: ({ number }) => number <= through,
  };
}

/** Returns the scan for the jobs that follow a number. */
export function scanOf(
  filter: JobFilter,
  after: number | null,
  limit = BULK,
): Scan {
  return {
    filter,
    by: "number",
    isReversed: false,
    after,
    offset: 0,
    limit,
    matches: () => true,
  };
}

/** Returns a page of jobs that are all in memory. `list` iterates over those of the filter, as `JobList.from` does. */
export function scanMemory(
  { by, after, offset, limit, isReversed, matches }: Scan,
  list: (after: number | null, isReversed: boolean) => Generator<Entry>,
): Scanned {
  const all = by === "number" ? list(after, isReversed) : list(null, false)
    .filter(({ first }) => first > (after ?? 0)).toArray()
    .sort((a, b) => a.first - b.first).values();
  const entries = all.filter(matches).drop(offset).take(limit + 1).toArray();
  if (entries.length <= limit) return { entries, next: null };
  entries.pop();
  return { entries, next: { after: entries.at(-1)?.[by] ?? after, offset: 0 } };
}
