/** The bounds of a selection, which are the same for all replicas. */
import { compareText } from "../../storage/sorted_rows.ts";
import type { NameRange, Row } from "../wire/replica.ts";

/** Maximum number of names in a selection, and of rows in its result. */
export const MAX_SELECTED = 10_000;

/** The value of each row if only names are read. */
export const NO_BYTES: Uint8Array = new Uint8Array(0);

/** Returns true if a name is in the part of a range that is still to be read. */
export function isInRange(
  name: string,
  { from, to, after, isReversed }: NameRange,
): boolean {
  if (compareText(name, from) < 0 || compareText(name, to) >= 0) return false;
  if (after === undefined) return true;
  const order = compareText(name, after);
  return isReversed ? order < 0 : order > 0;
}

/** Collects rows up to the bounds of a selection. `add` returns false once they are reached. */
export function takeSelected(
  limit: number,
  maxBytes: number,
): { readonly rows: readonly Row[]; add(row: Row): boolean } {
  const rows: Row[] = [];
  let size = 0;
  return {
    rows,
    add(row) {
      size += row[1]?.length ?? 0;
      return rows.push(row) < limit && size < maxBytes;
    },
  };
}
