/** What a backup of a topic holds beyond its keys, and how it is restored into a running application. */
import type { Codec } from "@devts/protocol";
import { propertiesOf } from "@devts/node/internal";
import type { RestoreRules, Rows } from "@devts/node/objects/internal";
import { type Batch, RECEIPT } from "../../outbox/receipt.ts";
import { type Encoded, encodeRecords } from "../batch.ts";
import { HEAD } from "../messages.ts";
import { CONSUMER, padded, PENDING, REMOVED, RETENTION } from "./rows.ts";

/** The rules for the rows of a topic. */
export const RESTORE_RULES: RestoreRules = { key: HEAD, isEmpty, merge };

/** The application creates its consumers and stores its options at each start. */
function isEmpty(names: readonly string[]): boolean {
  return names.every((name) =>
    name.startsWith(CONSUMER) || name === RETENTION || name === REMOVED
  );
}

function merge(present: Rows, restored: Rows, codec: Codec): Rows {
  const rows = new Map(restored);
  // The outbox of the backup is that of another database.
  rows.delete(RECEIPT);
  // It must not stop the workers of a consumer that was created again since.
  rows.delete(REMOVED);
  for (const [name, bytes] of restored) {
    if (!name.startsWith(CONSUMER)) continue;
    // Its workers are gone, or have other messages by now.
    const row = propertiesOf(codec.decode(bytes));
    rows.set(name, codec.encode({ ...row, workers: [] }));
  }
  for (const name of [RECEIPT, REMOVED, RETENTION]) {
    const bytes = present.get(name);
    if (bytes) rows.set(name, bytes);
  }
  return rows;
}

/**
 * Returns the rows of a head with the messages of its outbox, which were read before them. Some may have moved
 * since. The restored head appends them first of all.
 */
export function withOutbox(
  stored: Rows,
  waiting: Batch<Encoded>,
  codec: Codec,
): Rows {
  const rows = new Map(stored);
  const receipt = rows.get(RECEIPT);
  const taken: unknown = receipt && codec.decode(receipt);
  const moved = new Set<unknown>(Array.isArray(taken) ? taken : []);
  let number =
    [...rows.keys()].filter((name) => name.startsWith(PENDING)).length;
  for (const [n, record] of waiting) {
    if (moved.has(n)) continue;
    rows.set(PENDING + padded(number++), codec.encode(encodeRecords([record])));
  }
  return rows;
}
