/**
 * Puts the jobs that wait in the outbox into a backup of their queue, as if they had been moved. So the file also
 * restores into a storage without an outbox.
 */
import type { Codec } from "@devts/protocol";
import type { Rows } from "@devts/node/objects/internal";
import { type Batch, RECEIPT } from "../../outbox/receipt.ts";
import { type NewJob, rowOf } from "../messages.ts";
import { JOB } from "../rows.ts";
import { type Entry, readEntry } from "./entry.ts";
import { TOTALS, totalsOf } from "./long/index_rows.ts";

/** The dependencies of {@linkcode withOutbox}. */
export interface BackupContext {
  readonly codec: Codec;
  /** Time for which a finished job keeps its id, in ms. */
  readonly keep: number;
  /** The time of day, in ms since 1970. */
  readonly now: number;
}

/** Returns the rows of a queue with the jobs of its outbox, which were read before them. Some may have moved since. */
export function withOutbox(
  stored: Rows,
  waiting: Batch<NewJob>,
  { codec, keep, now }: BackupContext,
): Rows {
  if (waiting.length === 0) return stored;
  const rows = new Map(stored);
  const entryOf = (
    name: string,
  ): Pick<Entry, "number" | "ended"> | undefined => {
    const bytes = rows.get(name);
    return bytes && readEntry(codec, name.slice(JOB.length), bytes);
  };
  // Of a long queue, only the jobs with these ids are here.
  let number = totalsOf(rows.get(TOTALS), codec)?.last ?? 0;
  for (const name of rows.keys()) {
    if (name.startsWith(JOB)) {
      number = Math.max(number, entryOf(name)?.number ?? 0);
    }
  }
  const receipt = rows.get(RECEIPT);
  const taken: unknown = receipt && codec.decode(receipt);
  const moved = new Set<unknown>(Array.isArray(taken) ? taken : []);
  for (const [n, job] of waiting) {
    const ended = entryOf(JOB + job.id)?.ended;
    const isTaken = ended !== undefined && (ended === 0 || ended > now - keep);
    if (moved.has(n) || isTaken && !job.replace) continue;
    rows.set(
      JOB + job.id,
      codec.encode(rowOf(job, ++number, now)),
    );
  }
  return rows;
}
