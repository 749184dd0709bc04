/** Warns of migrations and schemas whose results are doubtful, but may be meant. */
import { warnOnce } from "../../../common/warnings.ts";
import type { Logger } from "../../../types.ts";
import type { RowFormat } from "../../built_in/defined_rules.ts";

/** Number of reads of a format whose migrations run twice. */
const MAX_COMPARED = 100;
const compared = new WeakMap<RowFormat, number>();

const DOUBTS = {
  empty:
    "a migration has returned undefined, so the stored value is not used; check that it has a `return`",
  random:
    "its migrations return another value at each read, and a read stores nothing; derive ids and times from the old value, or set them in a method",
  changed:
    "a read will return another value than was set, as the schema changes the stored form, which has no undefined properties",
};

/** Logs each doubt once for a class. `row` names the row and its object. */
export function warnOfRow(
  logger: Logger | undefined,
  row: string,
  doubt: keyof typeof DOUBTS,
): void {
  if (!logger) return;
  warnOnce({ logger }, `${doubt} row`, `the row ${row}: ${DOUBTS[doubt]}`);
}

/** Returns true if the migrations of a format give another result when `isSameAgain` repeats them. It takes samples. */
export function seemsRandom(
  format: RowFormat,
  isSameAgain: () => boolean,
): boolean {
  const count = compared.get(format) ?? 0;
  if (count >= MAX_COMPARED) return false;
  compared.set(format, count + 1);
  try {
    return !isSameAgain();
  } catch {
    return true;
  }
}
