/** One pass of compaction. It folds the oldest segments into a new base, and changes no row of the head. */
import type { Segments } from "@devts/node/objects/internal";
import { type Batch, type Encoded, endOf, recordsOf } from "../batch.ts";
import { type Base, chunkKey } from "./base.ts";
import { BaseWriter } from "./base_writer.ts";
import type { Log } from "./log.ts";

/** Memory for the keys of the folded segments, in multiples of `maxLength`: about 500,000 short keys. */
const MAX_KEYS = 48;
/** Memory of an entry of a map without its key, in bytes. */
const ENTRY = 64;

/** The dependencies of a pass. */
export interface PassContext {
  readonly log: Log;
  readonly segments: Segments;
  readonly maxLength: number;
  isDeletion(record: Encoded): boolean;
  /** Lets other work of the process run. */
  yieldTurn(): Promise<void>;
}

/** The segments that a pass may fold: those that end at or before a position, and a time in ms since 1970. */
export interface Limits {
  readonly position: number;
  readonly time: number;
}

/** The result of a pass. */
export interface Folded {
  readonly base: Base;
  /** `true` if there were too many keys for all segments. */
  readonly isPartial: boolean;
}

/** Resolves once the chunks of a new base are committed. The limits must admit the oldest segment. */
export async function runPass(
  context: PassContext,
  limits: Limits,
  generation: number,
): Promise<Folded> {
  const { log, segments, isDeletion } = context;
  const { latest, end, isPartial } = await latestOf(context, limits);
  const row = { first: log.bases.current?.next ?? 0, generation };
  const writer = new BaseWriter(row, segments, log.segmentBytes);
  for await (const batches of pagesOf(context, log.start, end)) {
    for (const batch of batches) {
      recordsOf(batch).forEach((record, i) => {
        const position = batch.first + i;
        const isLatest = (latest.get(record.key) ?? position) === position;
        if (!isLatest || record.key === "" || isDeletion(record)) return;
        writer.add(position, batch.time, record);
      });
    }
    await writer.flush();
  }
  const base = await writer.finish(end);
  await deleteFrom(segments, chunkKey, base.next);
  return { base, isPartial };
}

/** Deletes the keys from a number on, which a crash or a restore has left. The last goes first, so a crash leaves no hole. */
export async function deleteFrom(
  segments: Segments,
  keyOf: (number: number) => string,
  first: number,
): Promise<void> {
  let end = first;
  while (await segments.get(keyOf(end))) end++;
  while (end > first) await segments.delete(keyOf(--end));
}

/** Chooses the segments. Resolves to their end, and to the last position of each of their keys. */
async function latestOf(
  context: PassContext,
  limits: Limits,
): Promise<{ latest: Map<string, number>; end: number; isPartial: boolean }> {
  const { log, maxLength } = context;
  const latest = new Map<string, number>();
  let room = MAX_KEYS * maxLength;
  for (let end = log.completeFrom;;) {
    const next = log.segmentAt(end);
    const isDue = next !== undefined && next.end <= limits.position &&
      next.time <= limits.time;
    if (!isDue || room < 0) return { latest, end, isPartial: isDue };
    for await (const batches of pagesOf(context, end, next.end)) {
      for (const batch of batches) {
        recordsOf(batch).forEach(({ key }, i) => {
          if (!latest.has(key)) room -= ENTRY + 2 * key.length;
          latest.set(key, batch.first + i);
        });
      }
    }
    end = next.end;
  }
}

/** @throws {Error} If messages are lost. They may have been the latest of their keys, or deletions. */
async function* pagesOf(
  { log, yieldTurn }: PassContext,
  from: number,
  end: number,
): AsyncGenerator<readonly Batch[]> {
  while (from < end) {
    const found = await log.read(from, true);
    const last = found?.batches.at(-1);
    if (!found || !last) {
      throw new Error(
        `the messages at position ${from} are lost. Restore a backup`,
      );
    }
    yield found.batches;
    from = endOf(last);
    await yieldTurn();
  }
}
