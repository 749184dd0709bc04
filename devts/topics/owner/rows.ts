/**
 * The rows of the head of a topic.
 *
 * | row                   | value                                          | file               |
 * | --------------------- | ---------------------------------------------- | ------------------ |
 * | `log`                 | the format, and the ends of the sealed log     | `segment_index.ts` |
 * | `index/PAGE`          | four numbers for each of 128 segments          | `segment_index.ts` |
 * | `bases`               | the current and the previous base              | `bases.ts`         |
 * | `chunks/BASE/PAGE`    | four numbers for each of 128 chunks            | `base.ts`          |
 * | `pins`                | the backups that are under way                 | `pins.ts`          |
 * | `tail/POSITION`       | a batch, and its call                          | `log.ts`           |
 * | `ids/POSITION`        | the recent ids of sealed batches               | `recent_ids.ts`    |
 * | `publisher/NAME`      | the results of a node's last call              | `last_calls.ts`    |
 * | `pending/NUMBER`      | records that a backup has found in the outbox  | `backup.ts`        |
 * | `retention`           | `maxAge`, `maxBytes` and `compact`             | `retention.ts`     |
 * | `consumer/NAME`       | its cursor, open messages and leases           | `group_rows.ts`    |
 * | `removed`             | the names of the last removed consumers        | `consumers.ts`     |
 * | `tries/NAME/POSITION` | the attempts of an open message                | `group_rows.ts`    |
 * | `parked/NAME/KEY`     | the skipped messages of a blocked key          | `group_rows.ts`    |
 * | `dead/NAME/POSITION`  | a dead letter                                  | `dead_letters.ts`  |
 * | `rounds/NAME`         | the rounds of dead letters from before a seek  | `dead_letters.ts`  |
 * | `past/NAME`           | the messages that it had handled at a rebuild  | `past.ts`          |
 * | `skipped/NAME/POS`    | a message that a seek has skipped half-way     | `skipped.ts`       |
 */
import type { KeyStore } from "@devts/node/objects/internal";

export const LOG = "log";
export const INDEX = "index/";
export const BASES = "bases";
export const CHUNKS = "chunks/";
export const PINS = "pins";
export const TAIL = "tail/";
export const IDS = "ids/";
export const PUBLISHER = "publisher/";
export const PENDING = "pending/";
export const RETENTION = "retention";
export const CONSUMER = "consumer/";
export const REMOVED = "removed";
export const TRIES = "tries/";
export const PARKED = "parked/";
export const DEAD = "dead/";
export const ROUNDS = "rounds/";
export const PAST = "past/";
export const SKIPPED = "skipped/";

/** The rows of the head. */
export type HeadStore = Pick<
  KeyStore,
  "get" | "set" | "delete" | "list" | "entries" | "names" | "bytesOf"
>;

/** Returns a number as a string that sorts like it. */
export function padded(n: number): string {
  return n.toString(16).padStart(12, "0");
}

/** Returns the number at the end of the name of a row. */
export function numberOf(row: string): number {
  return parseInt(row.slice(-12), 16);
}

/** Returns the start of the rows of one kind of a consumer. Its name may have slashes. */
export function prefixOf(kind: string, consumer: string): string {
  return `${kind}${consumer.length}:${consumer}/`;
}

/** Deletes the rows that begin with a prefix. */
export function deleteAll(store: HeadStore, prefix: string): void {
  for (const row of store.names(prefix, {})) store.delete(row);
}

/** Returns the index of the first item that passes a monotonic test, or the length. */
export function lowerBound<T>(
  items: readonly T[],
  test: (item: T) => boolean,
): number {
  let low = 0;
  for (let high = items.length; low < high;) {
    const middle = low + high >> 1;
    const item = items[middle];
    if (item !== undefined && test(item)) high = middle;
    else low = middle + 1;
  }
  return low;
}
