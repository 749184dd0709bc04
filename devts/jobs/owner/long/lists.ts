/** Finds the jobs of a list in the indexes of a long queue. */
import type { PageCursor } from "../../messages.ts";
import { type Scan, scanOf } from "../scan.ts";
import type { JobFilter } from "../../types.ts";
import type { JobTable } from "../table.ts";
import {
  atRank,
  FIRST,
  listsOf,
  nameAt,
  positionOf,
  SINCE,
} from "../index_rows.ts";
import type { Reader } from "./reader.ts";

/** Number of pages that one call skips of an offset. Other calls wait meanwhile. */
const SKIPPED = 10;
/** Number of the first ready jobs among which one that was never delayed counts for `oldestWait`. */
const OLDEST = 100;

/** The ids of a page of jobs, which are in memory. */
export interface Found {
  readonly ids: readonly string[];
  readonly next: PageCursor | null;
}

/** A scan of the indexes. None has the running jobs, which are all in memory. */
export type IndexScan = Scan & {
  readonly filter: Exclude<JobFilter, "running">;
};

type Listed = readonly [number: number, id: string];

/** Reads a page of jobs. No job may move to another index meanwhile. */
export async function readList(
  scan: IndexScan,
  reader: Reader,
  jobs: JobTable,
  pageSize: number,
): Promise<Found> {
  let { after, offset } = scan;
  const found: Listed[] = [];
  let isEnd = false;
  // One more tells whether a page follows.
  while (!isEnd && found.length <= scan.limit) {
    const wanted = offset + scan.limit + 1 - found.length + jobs.counts.running;
    const limit = Math.min(wanted, SKIPPED * pageSize);
    const page = await readMerged(scan, after, limit, reader);
    const waiting = page.rows.filter(([, id]) => !jobs.workers.of(id));
    found.push(...waiting.slice(offset));
    offset = Math.max(0, offset - waiting.length);
    isEnd = page.end === null;
    after = page.end;
    if (offset > 0 && !isEnd) {
      return { ids: [], next: { after, offset } };
    }
  }
  const ids = found.slice(0, scan.limit).map(([, id]) => id);
  ids.length = await reader.loadJobs(ids);
  const [last = scan.after] = found[ids.length - 1] ?? [];
  const hasMore = ids.length < found.length;
  return { ids, next: hasMore ? { after: last, offset: 0 } : null };
}

/** Reads the ready jobs of which one has waited longest. */
export async function readOldest(
  reader: Reader,
  jobs: JobTable,
  pageSize: number,
): Promise<Found> {
  if (jobs.counts.ready === 0) return { ids: [], next: null };
  const limit = jobs.counts.running + 1;
  const { rows } = await reader.page({ prefix: SINCE, limit });
  const delayed = rows.map(([, id]) => id)
    .filter((id) => !jobs.workers.of(id)).slice(0, 1);
  await reader.loadJobs(delayed);
  const scan = { ...scanOf("ready", null, OLDEST), filter: "ready" } as const;
  const { ids } = await readList(scan, reader, jobs, pageSize);
  return { ids: [...delayed, ...ids], next: null };
}

/** Merges the next rows of the indexes of a scan, up to the number `end` to which all of them were read. */
async function readMerged(
  { filter, by, isReversed }: IndexScan,
  after: number | null,
  limit: number,
  reader: Reader,
): Promise<{ rows: Listed[]; end: number | null }> {
  const pages = await Promise.all(
    (by === "first" ? [FIRST] : listsOf(filter)).map((index) =>
      reader.page({
        prefix: atRank(index, 0),
        after: after === null ? null : nameAt(index, 0, after),
        limit,
        isReversed,
      })
    ),
  );
  const sign = isReversed ? -1 : 1;
  const [end = null] = pages
    .flatMap(({ next }) => next === null ? [] : positionOf(next)[1])
    .sort((a, b) => sign * (a - b));
  const rows = pages.flatMap(({ rows }) => rows)
    .map(([name, id]): Listed => [positionOf(name)[1], id])
    .filter(([number]) => end === null || sign * (number - end) <= 0)
    .sort(([a], [b]) => sign * (a - b));
  return { rows, end };
}
