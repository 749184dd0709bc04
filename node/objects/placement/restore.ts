/**
 * Epochs after a restore. A table from a backup has forgotten later owners, but their epochs live on: as
 * versions on disks with newer backups, and as tokens in other systems. So `minEpoch` lifts all new epochs
 * above those that a disk has promised, and by the time of day above those that no disk remembers.
 */
import type { ObjectTable } from "./table.ts";

/**
 * The range of the epochs that come from the time of day. They all have 8 digits in base 36, so that the names
 * of appended rows keep their order.
 */
const FIRST_EPOCH = 36 ** 7;
const MAX_TIME_UNITS = 34 * 36 ** 7;
/** Time per epoch, in ms. No partition gets new owners that fast for long. */
const TIME_UNIT = 10;

/** Returns an epoch above those that were used before a time of day. */
export function epochAt(time: number): number {
  const units = Math.max(0, Math.floor(time / TIME_UNIT));
  return FIRST_EPOCH + Math.min(units, MAX_TIME_UNITS);
}

/** Returns the highest epoch that a table has given or reserved. */
export function highestEpoch(
  { minEpoch = 0, partitions }: ObjectTable,
): number {
  return Math.max(minEpoch, ...partitions.map(({ epoch }) => epoch));
}

/** Returns a table whose future owners get epochs above `epoch`. It is the same one if that holds already. */
export function withMinEpoch(table: ObjectTable, epoch: number): ObjectTable {
  return epoch > (table.minEpoch ?? 0) ? { ...table, minEpoch: epoch } : table;
}
