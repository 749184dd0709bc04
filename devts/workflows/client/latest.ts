/**
 * Reads the runs with the latest alarms, across all partitions. A database does that in one statement. Other storages
 * read alarms only forwards, so the end of a lane is found by bisection.
 */
import { LANE, NEVER, startAfter } from "@devts/node/internal";
import { partitionOf } from "@devts/node/objects/internal";
import type { Range } from "../rows.ts";
import { comparePlaces, type Listed, type Place } from "../run/listing.ts";
import type { RunIndex } from "./run_index.ts";

/** Number of entries from which a range is split instead of read whole. */
const MAX_UNSPLIT = 100;

/** The place before all runs. */
export const TOP: Place = { time: NEVER, partition: 0, key: "-" };

/** An entry of the index at its place. */
interface Placed extends Place {
  readonly entry: Listed;
}

/**
 * Returns up to `limit` entries after a place, in their order. `ranges` begin with their lanes, and end at the time of
 * that place. `isPeeked` is that of {@linkcode RunIndex.summaries}.
 */
export async function readLatest(
  index: RunIndex,
  ranges: readonly Range[],
  after: Place,
  limit: number,
): Promise<{ readonly found: Placed[]; readonly isPeeked: boolean }> {
  const parts = await index.partitions();
  const partitions = Array.from({ length: parts }, (_, n) => n);

  function firstOf(entries: readonly Listed[]): Placed[] {
    const distinct = new Map(
      entries.map((one) => [`${one[1] % LANE} ${one[0]}`, one]),
    );
    return Array.from(distinct.values(), (entry) => {
      const [key, alarm] = entry;
      return {
        time: alarm % LANE,
        partition: partitionOf(key, parts),
        key,
        entry,
      };
    }).filter((one) => comparePlaces(one, after) > 0).sort(comparePlaces).slice(
      0,
      limit,
    );
  }

  async function askAll(
    some: readonly number[],
    read: (partition: number, range: Range) => Promise<readonly Listed[]>,
  ): Promise<Listed[]> {
    const pages = some.flatMap((partition) =>
      ranges.map((range) => read(partition, range))
    );
    return (await Promise.all(pages)).flat();
  }

  if (index.hasDatabase) {
    // Owners are asked first: a run whose outbox empties meanwhile is then in the database.
    const hidden = await askAll(
      partitions,
      (partition, [from, until]) =>
        index.read(partition, startAfter(from), until, {
          hiddenAfter: after,
          limit,
        }),
    );
    const stored = await index.peek({
      ranges,
      limit,
      parts,
      part: after.partition,
      after: after.key,
    });
    if (stored) {
      return { found: firstOf([...hidden, ...stored]), isPeeked: true };
    }
  }
  let found: Placed[] = [];
  // Each wave of partitions raises the bound for the next one, so that most of them read only a few entries.
  for (let size = 1; partitions.length > 0; size *= 4) {
    const earliest = (found[limit - 1]?.time ?? 0) + 1;
    if (earliest > after.time) break;
    const entries = await askAll(
      partitions.splice(0, size),
      async (partition, [lane, until]) => {
        // Separate reads would miss a run that moves between their ranges, so a few runs are read at once.
        const enough = Math.max(limit, MAX_UNSPLIT);
        const all = await index.readAll(
          partition,
          startAfter(lane + earliest),
          until,
          enough,
        );
        if (all.length < enough) return all;
        const key = partition === after.partition ? after.key : TOP.key;
        const tied = partition < after.partition
          ? []
          : await index.readAll(partition, [key, until], until, limit);
        return tied.concat(
          await lastIn(
            index,
            partition,
            [lane + earliest, until - 1],
            limit - tied.length,
          ),
        );
      },
    );
    found = firstOf([...found.map(({ entry }) => entry), ...entries]);
  }
  return { found, isPeeked: false };
}

/** Returns entries of a partition that include the `count` latest ones of a range. */
async function lastIn(
  index: RunIndex,
  partition: number,
  [from, until]: Range,
  count: number,
): Promise<Listed[]> {
  if (count <= 0 || from > until) return [];
  const enough = Math.max(count, MAX_UNSPLIT);
  const first = await index.readAll(partition, startAfter(from), until, enough);
  if (first.length < enough) return first;
  const lowest = first[0]?.[1] ?? from;
  const found: Listed[] = [];
  for (let end = until; end > lowest && found.length < count;) {
    const middle = Math.floor((lowest + end) / 2);
    found.push(
      ...await lastIn(
        index,
        partition,
        [middle + 1, end],
        count - found.length,
      ),
    );
    end = middle;
  }
  return found.length >= count
    ? found
    : found.concat(first.filter(([, alarm]) => alarm === lowest));
}
