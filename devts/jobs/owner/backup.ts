/** How a backup saves the jobs that wait in the outbox, and how a restore adds them to a queue in any storage. */
import type { Scope } from "@devts/node";
import type { OutboxReader } from "@devts/node/internal";
import type { KeyStore, PendingData, Rows } from "@devts/node/objects/internal";
import type { Codec } from "@devts/protocol";
import {
  type Batch,
  RECEIPTS,
  watchReceipts,
} from "../../work/outbox/receipt.ts";
import { type NewJob, rowOf } from "../messages.ts";
import { JOB, keepsId, QUEUE_KEY } from "../rows.ts";
import { decodeJob } from "./entry.ts";
import { TOTALS, totalsOf } from "./index_rows.ts";

/** Name of the row with the highest number of a job. Only a restore reads it. */
const LAST = "last";

/** A job, with the time from which its delay counts, in ms since 1970. */
type Item = readonly [job: NewJob, now: number];

type JobRows = Pick<KeyStore, "bytesOf" | "setBytes">;

/** Returns the pending data of a queue. `keep` is the time for which a finished job keeps its id, in ms. */
export function pendingJobs(
  { codec, wallClock }: Pick<Scope, "codec" | "wallClock">,
  keep: number,
  pages: (snapshot?: OutboxReader) => AsyncIterable<Batch<NewJob>> | undefined,
): PendingData<Item> {
  return {
    key: QUEUE_KEY,
    async *read(snapshot) {
      for await (const page of pages(snapshot) ?? []) {
        yield page.map(([n, job]) => [n, QUEUE_KEY, [job, wallClock()]]);
      }
    },
    receipts: RECEIPTS,
    watch: watchReceipts,
    prepare(saved, some = saved) {
      const last = Math.max(
        storedLast(saved.get(LAST), codec),
        lastOf(some, codec),
      );
      saved.set(LAST, codec.encode(last));
    },
    needs: ([{ id }]) => JOB + id,
    add(store, items) {
      addJobs(store, items, codec, keep);
      return null;
    },
  };
}

/** Adds the saved jobs of an outbox to the rows of their queue. */
export function addJobs(
  store: JobRows,
  items: readonly Item[],
  codec: Codec,
  keep: number,
): void {
  let number = storedLast(store.bytesOf(LAST), codec);
  for (const [job, now] of items) {
    const bytes = store.bytesOf(JOB + job.id);
    const isTaken = keepsId(bytes && decodeJob(codec, bytes), now - keep);
    if (isTaken && !job.replace) continue;
    store.setBytes(JOB + job.id, codec.encode(rowOf(job, ++number, now)));
  }
  store.setBytes(LAST, codec.encode(number));
}

function storedLast(
  bytes: Uint8Array | null | undefined,
  codec: Codec,
): number {
  return bytes ? Number(codec.decode(bytes)) : 0;
}

/** Returns the highest number of a job, by all rows of a short queue or by the totals of a long one. */
function lastOf(rows: Rows, codec: Codec): number {
  let last = totalsOf(rows.get(TOTALS), codec)?.last ?? 0;
  for (const [name, bytes] of rows) {
    if (name.startsWith(JOB)) {
      last = Math.max(last, decodeJob(codec, bytes).number);
    }
  }
  return last;
}
