/** Keeps the marks of labels true through each change of the table: see `../labels/README.md`. */
import { covers, type Mark } from "../labels/marks.ts";
import { isRestoring } from "./freeze.ts";
import type { ObjectTable, PartitionEntry } from "./table.ts";

export function markAt(table: ObjectTable | null, partition: number): Mark {
  return table?.labels?.marks[partition] ?? null;
}

/** Returns the table with other marks. It is the same one if none changes. */
export function withMarks(
  table: ObjectTable,
  change: (mark: Mark, entry: PartitionEntry, partition: number) => Mark,
): ObjectTable {
  const marks = table.partitions.map((entry, n) =>
    change(markAt(table, n), entry, n)
  );
  if (marks.every((mark, n) => mark === markAt(table, n))) return table;
  const labels = { changed: 0, names: [], ...table.labels, marks };
  return {
    ...table,
    labels: marks.some((mark) => mark !== null) ? labels : undefined,
  };
}

/** Completes a change of the table. It removes the marks of data that may go back in time, and sets `changed`. */
export function withCheckedMarks(
  table: ObjectTable,
  before: ObjectTable | null,
): ObjectTable {
  if (!table.labels) return table;
  const hasMoved = ({ copies }: PartitionEntry, n: number): boolean =>
    copies.join() !== before?.partitions[n]?.copies.join();
  // The files of several hosts may be backups from different times.
  const hasOldFiles = table.copies > 0 && table.hosts.length > 1 &&
    (table.minEpoch ?? 0) > (before?.minEpoch ?? 0);
  const isReplaced = hasOldFiles || isRestoring(table.freeze ?? null);
  const { labels } = withMarks(table, (mark, entry, n) => {
    // A claim replaces replicas only if a majority of them is lost.
    const hasLost = hasMoved(entry, n) &&
      entry.epoch !== before?.partitions[n]?.epoch;
    return isReplaced || hasLost ? null : mark;
  });
  const isChanged = table.partitions.some(hasMoved) ||
    labels?.marks.some((mark, n) => mark !== markAt(before, n));
  return {
    ...table,
    labels: labels && isChanged ? { ...labels, changed: table.number } : labels,
  };
}

/** Counts the partitions in which a search for some names could miss a key. A partition that never had an owner is empty. */
export function uncovered(
  table: ObjectTable,
  own: string,
  names: readonly string[],
): number {
  const covering = [...new Set(table.labels?.marks)].filter((mark) =>
    covers(mark, own, names)
  );
  return table.partitions
    .filter(({ epoch }, n) => epoch > 0 && !covering.includes(markAt(table, n)))
    .length;
}
