/**
 * Puts the starts that wait in the outbox into a backup, as if they had been moved. So the file also restores into a
 * storage without an outbox.
 */
import type { Scope } from "@devts/node";
import { alarmIn } from "@devts/node/internal";
import type { PendingKeys } from "@devts/node/objects/internal";
import type { Batch } from "../../outbox/receipt.ts";
import { firstHead, HEAD, INPUT, LANES, RUN } from "../rows.ts";
import type { Start } from "../run/context.ts";

/** `read` returns all starts in the outbox. Concurrent calls of the result share one call of it. */
export function pendingStarts(
  { codec, wallClock }: Scope,
  read: () => Promise<Batch<Start>>,
): () => Promise<PendingKeys> {
  const keysOf = (waiting: Batch<Start>): PendingKeys =>
    new Map(
      // Of several starts with one id, the first one counts.
      waiting.toReversed().map((
        [, { id, input, origin }],
      ) => [RUN + id, (entry) => {
        if (entry.rows.has(HEAD)) return entry;
        const now = wallClock();
        const rows = new Map(entry.rows)
          .set(INPUT, codec.encode(input))
          .set(HEAD, codec.encode(firstHead(origin, now)));
        return { key: entry.key, rows, alarm: alarmIn(LANES.running, now) };
      }]),
    );
  let reading: Promise<PendingKeys> | null = null;
  return () => reading ??= read().then(keysOf).finally(() => reading = null);
}
