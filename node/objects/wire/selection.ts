/** Reads of some rows of a key. Only the single replica of a partition answers them, so they never travel. */
import { compareText } from "../../storage/sorted_rows.ts";
import type { Row } from "./replica.ts";

/** Maximum number of names in a selection, and of rows in its result. */
export const MAX_SELECTED = 10_000;

/** The value of each row if only names are read. */
export const NO_BYTES: Uint8Array = new Uint8Array(0);

/**
 * The names from one up to, but without, another, in the order of their UTF-8. Names that share their first 500
 * characters may have another order among themselves.
 */
export interface NameRange {
  readonly from: string;
  readonly to: string;
  /** A name in the range. Reading continues after it, in its direction. */
  readonly after?: string | undefined;
  /** Maximum number of rows. */
  readonly limit: number;
  readonly isReversed?: boolean | undefined;
  readonly isNamesOnly?: boolean | undefined;
}

/** Rows by their names, or by a range. The result ends with the row whose value brings it to `maxBytes`. */
export type Selection =
  & ({ readonly names: readonly string[] } | NameRange)
  & { readonly maxBytes: number };

/** The first rows of a selection: at least one, unless there are none. */
export interface Selected {
  /** For names, each has a row, whose value is `null` if it is missing. */
  readonly rows: readonly Row[];
  /** `false` if more rows may follow. */
  readonly isComplete: boolean;
}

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
