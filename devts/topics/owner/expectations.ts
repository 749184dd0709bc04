/**
 * Checks the part of an `expect` that is older than the tail, in a compacted topic. It reads the messages from there
 * on, and moves the `expect` past those with other keys. The appender then checks the rest atomically.
 */
import { endOf, readRecords, recordsOf } from "../batch.ts";
import type { Expected, Part } from "../messages.ts";
import type { Log } from "./log.ts";

/** An `expect` that the tail refuses. */
const CHANGED: Expected = [-1, null];

/** Returns true if the tail cannot decide on a part yet. */
export function isBehind(log: Log, [, expect]: Part): boolean {
  if (expect === null || expect === CHANGED || !log.isCompacted) return false;
  const [from, before] = expect;
  return from < log.sealed ||
    from > 0 && log.bases.of(from, before) !== undefined;
}

/** Resolves to a part with a later `expect` that means the same. */
export async function advance(log: Log, part: Part): Promise<Part> {
  const [records, expect] = part;
  if (!expect || !isBehind(log, part)) return part;
  const [from, before] = expect;
  const keys = new Set(readRecords(records).map(({ key }) => key));
  const found = await log.readAfter(from, before, true);
  const isKnown = found !== null && found.gapEnd === undefined &&
    (before ?? found.before) === found.before;
  if (!isKnown) return [records, CHANGED];
  const last = found.batches.at(-1);
  // The cursor is at the end of a base, and has matched.
  if (!last) return [records, [from, null]];
  const isChanged = keys.has("") ||
    found.batches.some((batch) =>
      recordsOf(batch).some(({ key }, i) =>
        batch.first + i >= from && keys.has(key)
      )
    );
  return [records, isChanged ? CHANGED : [endOf(last), last.generation]];
}
