/**
 * The results of calls with an idempotency key, as a backup has them: rows beside the data of their key, under
 * reserved names, with the bytes that a replica stores. Other results are left out. Only the process that made such a
 * call can ask for its result, and only from the cluster that it has called.
 */
import { expiryOfKeyed } from "../owner/results/results.ts";
import { RESERVED } from "../built_in/reserved_rows.ts";
import { RESULT, type Row } from "../wire/replica.ts";
import type { Rows } from "./entries.ts";

const SAVED_RESULT = `${RESERVED}result/`;

/**
 * Yields the rows of a backup for the results among some stored rows of a key. The restore decides which have
 * expired. A key without data and without an alarm can have such results, too.
 */
export function* savedResults(
  stored: Iterable<Row>,
): Generator<[name: string, value: Uint8Array]> {
  for (const [name, value] of stored) {
    if (name[0] !== RESULT || value === null) continue;
    const isKept = expiryOfKeyed(value) !== null;
    if (isKept) yield [SAVED_RESULT + name.slice(1), value];
  }
}

/** Returns true if a row of a backup is a result, and no data. */
export function isSavedResult(name: string): boolean {
  return name.startsWith(SAVED_RESULT);
}

/** Returns the results among the rows of a backup. */
export function resultsIn(rows: Rows): Uint8Array[] {
  return [...rows].filter(([name]) => isSavedResult(name))
    .map(([, value]) => value);
}
